//! Sequences of operations as text, which `real.py` and the simulated disk both perform:
//! hand-picked ones, and random ones.
//!
//! ```text
//!   create F   mkdir D   rename A B   link A B   remove F   truncate F LENGTH   allocate F LENGTH
//!   write F OFFSET LENGTH            fills the range with the number of the operation, from 1
//!   write-dsync F OFFSET LENGTH      the same with O_DSYNC
//!   rewrite F 0 LENGTH               the same with O_TRUNC
//!   write-sync F OFFSET LENGTH       the same with O_SYNC
//!   tick                             waits for 20 ms
//!   chmod F   set-time F   set-xattr F      set that attribute to the number of the operation;
//!                                           F may be a directory
//!   fsync F   fdatasync F   fsync-directory D   syncfs   wait SECONDS
//!   write-back F OFFSET LENGTH       sync_file_range
//!   commit                           the fsync of an unrelated new file
//!   fail   commit-and-fail           the last operation: the disk is cut off,
//!                                    at once or after a commit of the journal
//! ```
//!
//! `write-back`, `commit` and `commit-and-fail` promise nothing, so the model ignores them. They
//! make real ext4 do at a chosen moment what it may do at any.

use std::collections::BTreeMap;

use elara_base::primitives::random::{Purpose, Stream};

const FILES: [&str; 5] = ["a", "b", "d/a", "d/b", "e/a"];

/// Sizes within a sector, across sectors, of whole blocks, and across blocks.
const SIZES: [u64; 7] = [100, 700, 4096, 5000, 8192, 13_000, 20_480];

/// One operation.
pub struct Operation<'a> {
    pub name: &'a str,
    pub paths: Vec<&'a str>,
    pub sizes: Vec<u64>,
}

pub fn parse(sequence: &str) -> impl Iterator<Item = Operation<'_>> {
    sequence.split("; ").map(|text| {
        let mut words = text.split(' ');
        let name = words.next().expect("a name");
        let paths = words.clone().filter(|word| word.parse::<u64>().is_err());
        let paths = paths.map(|path| if path == "." { "" } else { path }).collect();
        Operation { name, paths, sizes: words.filter_map(|word| word.parse().ok()).collect() }
    })
}

/// The hand-picked sequences, and this many random ones.
pub fn sequences(random: u64) -> Vec<String> {
    let chosen = include_str!("chosen.txt").lines();
    let chosen = chosen.filter(|line| !line.is_empty() && !line.starts_with('#'));
    chosen.map(str::to_owned).chain((0..random).map(random_sequence)).collect()
}

/// A few durable files, some operations on them, and the failure.
fn random_sequence(seed: u64) -> String {
    let mut generator = Generator {
        stream: Stream::new(seed, Purpose::Disk, 0, 0),
        names: BTreeMap::new(),
        lengths: Vec::new(),
        directories: vec![""],
        operations: Vec::new(),
    };

    for _ in 0..=generator.stream.below(2) {
        generator.create();
    }
    if generator.stream.below(4) > 0 {
        generator.operations.push("syncfs".to_owned());
    }

    for _ in 0..2 + generator.stream.below(9) {
        generator.step();
    }

    let end = generator.pick(&["fail", "commit; fail", "commit-and-fail"]);
    format!("{}; {end}", generator.operations.join("; "))
}

/// Draws operations. It tracks the names and lengths of files, so that every operation succeeds.
struct Generator {
    stream: Stream,
    /// The index in `lengths` of each name's file.
    names: BTreeMap<&'static str, usize>,
    lengths: Vec<u64>,
    directories: Vec<&'static str>,
    operations: Vec<String>,
}

impl Generator {
    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        *self.stream.pick(items).expect("there is a choice")
    }

    /// Any path, whose directory exists afterwards.
    fn path(&mut self) -> &'static str {
        let path = self.pick(&FILES);
        let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
        if !self.directories.contains(&directory) {
            self.directories.push(directory);
            self.operations.push(format!("mkdir {directory}"));
        }
        path
    }

    fn create(&mut self) {
        let path = self.path();
        let size = self.pick(&SIZES);
        if !self.names.contains_key(path) {
            self.names.insert(path, self.lengths.len());
            self.lengths.push(size);
            self.operations.push(format!("create {path}; write {path} 0 {size}"));
        }
    }

    fn step(&mut self) {
        let names: Vec<&str> = self.names.keys().copied().collect();
        let Some(&path) = self.stream.pick(&names) else { return self.create() };

        let operation = match self.stream.below(25) {
            0..2 => return self.create(),
            2..9 => self.edit(path),
            9..12 => self.change_name(path),
            12..14 => format!("{} {path}", self.pick(&["fsync", "fdatasync"])),
            14 => {
                let directory = self.pick(&self.directories.clone());
                format!("fsync-directory {}", if directory.is_empty() { "." } else { directory })
            }
            15 => "commit".to_owned(),
            16..18 => format!("{} {path}", self.pick(&["chmod", "set-time", "set-xattr"])),
            18 => "tick".to_owned(),
            19..21 => format!("tick; {}; fsync {path}", self.edit(path)),
            _ => {
                let blocks = self.lengths[self.names[path]] / 4096 + 1;
                format!("write-back {path} {} 4096", self.stream.below(blocks) * 4096)
            }
        };
        self.operations.push(operation);
    }

    fn edit(&mut self, path: &str) -> String {
        let file = self.names[path];
        let size = self.pick(&SIZES);
        let old = self.lengths[file];
        let within = self.stream.below(old / 100 + 1) * 100;
        let offset = self.pick(&[old, old, old, 0, within, within, old + 5000]);

        let (operation, length) = match self.stream.below(12) {
            0 => (format!("truncate {path} {within}"), within),
            1 => (format!("truncate {path} {}", old + size), old + size),
            2 => (format!("allocate {path} {}", old + size), old + size),
            3 => (format!("rewrite {path} 0 {size}"), size),
            4 => (format!("write-dsync {path} {offset} {size}"), old.max(offset + size)),
            5 => (format!("write-sync {path} {offset} {size}"), old.max(offset + size)),
            _ => (format!("write {path} {offset} {size}"), old.max(offset + size)),
        };
        self.lengths[file] = length;
        operation
    }

    fn change_name(&mut self, path: &str) -> String {
        let file = self.names[path];
        let target = self.path();

        match (self.names.get(target).copied(), self.stream.below(4)) {
            (None, 0) => {
                self.names.insert(target, file);
                format!("link {path} {target}")
            }
            // A rename between two names of one file would do nothing.
            (replaced, choice) if replaced == Some(file) || choice == 1 => {
                self.names.remove(path);
                format!("remove {path}")
            }
            _ => {
                self.names.remove(path);
                self.names.insert(target, file);
                format!("rename {path} {target}")
            }
        }
    }
}
