//! Names in directories: pending, durable, and after a power failure.

use proptest::prelude::*;

use super::*;

fn create(tree: &mut FileTree, path: &str) -> InodeId {
    let location = tree.locate(path).unwrap();
    tree.create_file(location)
}

fn create_directory(tree: &mut FileTree, path: &str) -> InodeId {
    let location = tree.locate(path).unwrap();
    tree.create_directory(location)
}

fn rename(tree: &mut FileTree, from: &str, to: &str) {
    let change = tree.plan_rename(from, to).unwrap().unwrap();
    tree.apply(change);
}

fn remove(tree: &mut FileTree, path: &str) {
    let change = tree.plan_remove(path).unwrap();
    tree.apply(change);
}

/// The root's names after a power failure. `survival` decides which pending changes survive.
fn survivors(tree: &mut FileTree, survival: &[bool]) -> Vec<String> {
    let mut survival = survival.iter();
    tree.lose_cache(|_| *survival.next().expect("a fate for each pending change"));
    assert!(survival.next().is_none(), "a pending change for each fate");
    tree.list(ROOT)
}

#[test]
fn an_unsynced_rename_may_be_lost() {
    for (survives, expected) in [(true, "b"), (false, "a")] {
        let mut tree = FileTree::default();
        create(&mut tree, "a");
        tree.sync(ROOT);
        rename(&mut tree, "a", "b");
        assert_eq!(survivors(&mut tree, &[survives]), [expected]);
    }
}

#[test]
fn a_lost_rename_restores_the_replaced_file() {
    let mut tree = FileTree::default();
    let old = create(&mut tree, "current");
    tree.sync(ROOT);
    create(&mut tree, "next");
    rename(&mut tree, "next", "current");

    assert_eq!(survivors(&mut tree, &[true, false]), ["current", "next"]);
    let location = tree.locate("current").unwrap();
    assert_eq!(tree.look_up(location), Some(old));
}

#[test]
fn a_file_never_has_two_names_after_a_power_failure() {
    let mut tree = FileTree::default();
    create(&mut tree, "a");
    tree.sync(ROOT);
    rename(&mut tree, "a", "b");
    rename(&mut tree, "b", "c");

    assert_eq!(survivors(&mut tree, &[false, true]), ["c"]);
}

#[test]
fn the_files_of_a_lost_directory_are_lost() {
    let mut tree = FileTree::default();
    let directory = create_directory(&mut tree, "d");
    create(&mut tree, "d/f");
    tree.sync(directory);

    assert!(survivors(&mut tree, &[false]).is_empty());
    tree.collect_garbage([].into_iter());
    assert_eq!(tree.free.len(), 2);
}

#[test]
fn a_directory_sync_includes_only_the_changes_that_it_depends_on() {
    let mut tree = FileTree::default();
    let directory = create_directory(&mut tree, "d");
    create(&mut tree, "moved");
    create(&mut tree, "other");
    rename(&mut tree, "moved", "d/moved");
    tree.sync(directory);

    // The creations of `d` and `other` are pending. That of `moved` is durable: otherwise the file
    // could reappear under its old name.
    assert_eq!(survivors(&mut tree, &[true, false]), ["d"]);
    assert_eq!(tree.list(directory), ["moved"]);
}

#[test]
fn undoing_a_sync_makes_its_changes_pending_again() {
    let mut tree = FileTree::default();
    create(&mut tree, "a");
    remove(&mut tree, "a");
    create(&mut tree, "b");

    let sync = tree.sync(ROOT);
    tree.undo_sync(sync);
    assert_eq!(survivors(&mut tree, &[true, false, false]), ["a"]);
}

#[test]
fn undoing_changes_restores_the_names() {
    let mut tree = FileTree::default();
    create(&mut tree, "a");
    create(&mut tree, "b");
    rename(&mut tree, "a", "b");
    remove(&mut tree, "b");

    tree.undo();
    tree.undo();
    assert_eq!(tree.list(ROOT), ["a", "b"]);
}

#[test]
fn inodes_with_a_platter_name_are_not_freed() {
    let mut tree = FileTree::default();
    create(&mut tree, "durable");
    tree.sync(ROOT);
    create(&mut tree, "volatile");
    remove(&mut tree, "durable");
    remove(&mut tree, "volatile");

    tree.collect_garbage([].into_iter());
    assert!(tree.free.is_empty(), "pending changes may still be lost");

    tree.sync(ROOT);
    tree.collect_garbage([].into_iter());
    assert_eq!(tree.free.len(), 2);
}

#[test]
fn renames_of_directories_survive_in_order() {
    let mut tree = FileTree::default();
    let outer = create_directory(&mut tree, "a");
    create_directory(&mut tree, "a/b");
    tree.sync(ROOT);
    tree.sync(outer);

    rename(&mut tree, "a/b", "b");
    rename(&mut tree, "a", "b/a");
    assert_eq!(survivors(&mut tree, &[false, true]), ["a"]);
    assert_eq!(tree.list(outer), ["b"]);
}

#[test]
fn a_synced_rename_of_a_directory_includes_the_earlier_ones() {
    let mut tree = FileTree::default();
    let outer = create_directory(&mut tree, "a");
    let inner = create_directory(&mut tree, "a/b");
    tree.sync(ROOT);
    tree.sync(outer);

    rename(&mut tree, "a/b", "b");
    rename(&mut tree, "a", "b/a");
    tree.sync(inner);
    assert_eq!(survivors(&mut tree, &[]), ["b"]);
}

proptest! {
    #[test]
    fn the_kept_numbers_of_names_are_those_of_a_full_count(
        steps in prop::collection::vec((0..10, 0..5_usize, 0..5_usize), 0..40),
    ) {
        let paths = ["a", "b", "c", "a/b", "b/c"];
        let mut tree = FileTree::default();
        for (step, one, other) in steps {
            let path = paths[one];
            let other = paths[other];
            let file = tree.locate(other).ok().and_then(|location| tree.look_up(location));
            match (step, tree.locate_unused(path), file.filter(|it| !tree.is_directory(*it))) {
                (0, Ok(location), _) => _ = tree.create_file(location),
                (1, Ok(location), _) => _ = tree.create_directory(location),
                (2, Ok(location), Some(file)) => tree.create_link(location, file),
                (3, ..) => _ = tree.plan_rename(other, path).map(|it| it.map(|it| tree.apply(it))),
                (4, ..) => {
                    _ = tree.plan_exchange(other, path).map(|it| it.map(|it| tree.apply(it)));
                }
                (5, ..) => _ = tree.plan_remove(path).map(|change| tree.apply(change)),
                (6, ..) if !tree.pending().is_empty() => tree.undo(),
                (7, ..) => tree.lose_cache(|change| change.subject().0 as usize % 3 != one),
                (8, ..) => tree.collect_garbage([].into_iter()),
                _ => {}
            }

            let kept = tree.name_counts.clone();
            tree.count_names();
            prop_assert_eq!(&kept, &tree.name_counts);
        }
    }
}
