//! Looks for the losses with which the model leaves a given state, and names their shapes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use elara_base::node::unsynced::{Loss, LostPart, PendingChange, PendingFile, SECTOR, Unsynced};

use super::model::{Model, State};

/// The ways in which real ext4 has left a state, or one file of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shape {
    NoChange,
    SomeChanges,
    AllChanges,
    NoData,
    Prefix,
    ZerosAtTheEnd,
    OldData,
    Hole,
    AllData,
    /// The known limit of the model: it has only the synced and the cached version of a sector.
    VersionBetween,
}

/// The shapes of the state, or `None` if the model cannot leave it.
pub fn shapes_of(model: &mut Model, real: &State) -> Option<BTreeSet<Shape>> {
    let unsynced = model.unsynced();
    let found =
        (0..=unsynced.changes.len()).rev().map(|kept| with_changes(model, &unsynced, kept, real));
    found.flatten().min_by_key(|shapes| shapes.contains(&Shape::VersionBetween))
}

/// The shapes of the state if exactly the first `kept` changes survive. Then each file is
/// independent of the others.
fn with_changes(
    model: &Model,
    unsynced: &Unsynced,
    kept: usize,
    real: &State,
) -> Option<BTreeSet<Shape>> {
    let journal: Vec<Loss> =
        unsynced.changes.get(kept).map(PendingChange::loss).into_iter().collect();
    let mut crashed = model.losing(&journal);
    if !crashed.state().keys().eq(real.keys()) {
        return None;
    }

    let mut shapes = BTreeSet::from_iter(match kept {
        _ if unsynced.changes.is_empty() => None,
        0 => Some(Shape::NoChange),
        _ if journal.is_empty() => Some(Shape::AllChanges),
        _ => Some(Shape::SomeChanges),
    });

    // Find the losses of each file.
    let mut losses = journal.clone();
    let mut expected = real.clone();
    let mut by_inode = BTreeMap::new();
    let is_file = |path: &str| !path.ends_with('/') && !path.contains('@');
    for (path, content) in real.iter().filter(|(path, _)| is_file(path)) {
        // Hard links must have the same content.
        let inode = crashed.inode(path);
        if by_inode.insert(inode, content).is_some_and(|other| other != content) {
            return None;
        }

        if let Some(file) = unsynced.files.iter().find(|file| file.inode == inode)
            && let Some(parts) =
                (FileSearch { model, unsynced, journal: &journal, file, path }).parts(content)
        {
            shapes.insert(shape(file, &parts, content));
            losses.extend(parts.into_iter().map(|part| file.loss(part)));
        } else if crashed.read(path) != *content {
            if !is_mixed_from(&model.versions[&inode], content) {
                return None;
            }
            shapes.insert(Shape::VersionBetween);
            expected.remove(path);
        }
    }

    let mut left = model.losing(&losses).state();
    left.retain(|path, _| expected.contains_key(path));
    assert!(left == expected, "the losses of files are independent of each other");
    Some(shapes)
}

struct FileSearch<'a> {
    model: &'a Model,
    unsynced: &'a Unsynced,
    journal: &'a [Loss],
    file: &'a PendingFile,
    /// The file's path after the failure.
    path: &'a str,
}

impl FileSearch<'_> {
    /// The fewest parts whose loss leaves this content. They begin and end only where drawn losses
    /// do.
    fn parts(&self, real: &[u8]) -> Option<Vec<LostPart>> {
        let sectors = self.file.dirty.iter().flat_map(|run| run.clone().step_by(SECTOR as usize));
        let mut cuts: Vec<u64> =
            sectors.map(|offset| self.unsynced.boundary(self.file, offset)).collect();
        cuts.push(self.file.len);
        cuts.sort_unstable();
        cuts.dedup();

        // The file loses no tail, or all that is unsynced, or the tail after its real length.
        let mut tails = vec![None, Some(LostPart::Tail(0))];
        let real_len = real.len() as u64;
        let is_possible_end = cuts.contains(&real_len)
            || self.file.lengths.contains(&real_len)
            || self.file.durable_len == real_len;
        if is_possible_end {
            tails.push(Some(LostPart::Tail(real_len)));
        }

        // Holes must explain the differences that remain.
        let candidates = tails.into_iter().map(|tail| {
            let left = self.content(tail.as_slice());
            let holes = differing(&cuts, &left, real).into_iter().map(LostPart::Bytes);
            holes.chain(tail).collect::<Vec<_>>()
        });
        let hole_count = |parts: &[LostPart]| {
            parts.iter().filter(|part| matches!(part, LostPart::Bytes(_))).count()
        };
        candidates
            .filter(|parts| self.content(parts) == real)
            .min_by_key(|parts| (hole_count(parts), parts.len()))
    }

    /// The content of the file after a power failure that loses these parts.
    fn content(&self, parts: &[LostPart]) -> Vec<u8> {
        let data = parts.iter().map(|part| self.file.loss(part.clone()));
        let losses: Vec<Loss> = self.journal.iter().cloned().chain(data).collect();
        self.model.losing(&losses).read(self.path)
    }
}

/// The runs between the cuts in which two contents differ.
fn differing(cuts: &[u64], left: &[u8], real: &[u8]) -> Vec<Range<u64>> {
    let mut runs: Vec<Range<u64>> = Vec::new();
    for piece in cuts.windows(2) {
        let [start, end] =
            [piece[0], piece[1]].map(|cut| (cut as usize).min(left.len()).min(real.len()));
        if left[start..end] != real[start..end] {
            match runs.last_mut() {
                Some(last) if last.end == piece[0] => last.end = piece[1],
                _ => runs.push(piece[0]..piece[1]),
            }
        }
    }
    runs
}

fn shape(file: &PendingFile, parts: &[LostPart], content: &[u8]) -> Shape {
    let lost = |part: &LostPart| match part {
        LostPart::Bytes(bytes) => Some(bytes.start as usize..content.len().min(bytes.end as usize)),
        _ => None,
    };
    let holes: Vec<_> = parts.iter().filter_map(lost).collect();

    match (parts, &holes[..]) {
        ([], _) => Shape::AllData,
        ([LostPart::Tail(end)], _) if !file.loses(&LostPart::Bytes(0..*end)) => Shape::NoData,
        (_, []) => Shape::Prefix,
        (_, [hole]) if hole.end == content.len() && content.ends_with(&[0]) => Shape::ZerosAtTheEnd,
        _ if holes.iter().any(|hole| content[hole.clone()].contains(&0)) => Shape::Hole,
        _ => Shape::OldData,
    }
}

/// Whether each sector is that of some version, and the length is within theirs. A version
/// continues with zeros.
fn is_mixed_from(versions: &[Vec<u8>], content: &[u8]) -> bool {
    let has_sector = |(sector, start): (&[u8], usize)| {
        versions.iter().any(|version| {
            sector
                .iter()
                .zip(start..)
                .all(|(byte, offset)| byte == version.get(offset).unwrap_or(&0))
        })
    };

    let mut sectors = content.chunks(SECTOR as usize).zip((0..).step_by(SECTOR as usize));
    versions.iter().any(|version| version.len() <= content.len())
        && versions.iter().any(|version| version.len() >= content.len())
        && sectors.all(has_sector)
}
