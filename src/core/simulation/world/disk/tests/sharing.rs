//! Clones of a disk share their bytes, and none sees the changes of another.

use std::collections::BTreeSet;

use elara_base::primitives::digest::Digest;
use proptest::prelude::*;

use super::{DiskBench, ext4};
use crate::world::disk::extent::EXTENT_BYTES;
use crate::world::disk::sectors::Sector;
use crate::world::disk::sparse::SparseBytes;

#[test]
fn a_clone_copies_and_digests_only_the_extents_that_were_written() {
    let mut first = DiskBench::new(ext4());
    first.durable("untouched", b"data");
    let store = first.durable("store", &vec![1; 1 << 20]);
    first.write(store, 5 << 20, &vec![2; 1 << 20]).unwrap();
    first.sync(store).unwrap();
    first.disk.begin_handler();
    let digest = first.disk.digest();

    for losses in [&[][..], &["writes store"]] {
        let mut state = DiskBench { disk: first.disk.clone(), now: first.now };
        assert_eq!(state.disk.buffers.unsynced().sectors.len(), 0, "spare buffers are not copied");
        state.write(store, 100_000, b"before the hole").unwrap();
        state.write(store, 6_000_000, b"behind it").unwrap();
        state.lose(losses);

        let costs = state.disk.tree.files().map(|(_, file)| file.bytes().costly_extents());
        assert_eq!(costs.collect::<Vec<_>>(), [0, 2]);
        assert_eq!(state.disk.digest() != digest, losses.is_empty());
    }
}

/// Many are at the ends of sectors and extents.
fn offset() -> impl Strategy<Value = usize> {
    let near = prop::sample::select(&[0, 1, 511, 512, EXTENT_BYTES - 512, EXTENT_BYTES - 1][..]);
    (0..4_usize, prop_oneof![near, 0..EXTENT_BYTES]).prop_map(|(n, at)| n * EXTENT_BYTES + at)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(64, 2_000)))]

    #[test]
    fn extents_act_as_a_vector_and_edits_are_undone_exactly(
        edits in prop::collection::vec(
            (offset(), prop_oneof![Just(0), 1..600_usize, 1..70_000_usize]),
            1..10,
        ),
    ) {
        let mut bytes = SparseBytes::default();
        let mut plain = Vec::new();
        let mut stored = BTreeSet::new();
        let mut saved = Vec::new();
        let mut past = Vec::new();

        for (byte, (offset, count)) in (1..).zip(edits) {
            // Only some versions have a clone, so that others are changed in place.
            let old_digest = Digest::of(&bytes);
            let old_plain = plain.clone();
            let clone = (byte % 3 == 0).then(|| bytes.clone());

            let edit = if count == 0 {
                plain.resize(offset, 0);
                stored.retain(|sector: &Sector| sector.start() < offset);
                bytes.set_len(offset)
            } else {
                plain.resize(plain.len().max(offset + count), 0);
                plain[offset..][..count].fill(byte);
                stored.extend(Sector::covering(offset..offset + count));
                bytes.write(offset, &vec![byte; count], &mut saved)
            };

            prop_assert!(bytes.to_vec() == plain);
            prop_assert!(bytes.stored_from(Sector(0)).eq(stored.iter().copied()));
            prop_assert_eq!(
                bytes.data_len() + bytes.holes().map(|hole| hole.len()).sum::<usize>(),
                plain.len()
            );
            prop_assert_eq!(Digest::of(&bytes) == old_digest, plain == old_plain);
            past.push((edit, old_digest, old_plain, clone));
        }

        for (edit, digest, plain, clone) in past.into_iter().rev() {
            prop_assert!(clone.is_none_or(|clone| clone.to_vec() == plain));
            bytes.undo(edit, &mut saved);
            prop_assert_eq!(Digest::of(&bytes), digest);
        }
    }
}
