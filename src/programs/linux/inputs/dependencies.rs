//! All that a piece of work has learnt about its surroundings, so that its result can be reused.
//!
//! The look-ups and listings are kept in their order, with one digest of their results. Another run
//! repeats them through its own view. If the digest is the same, the work would do the same there,
//! and the run's inputs are now what they would be after it.
//!
//! The place of the machine in its cluster counts only if a program could see it: its address, its
//! number, and the other hosts. The kernel calls [`note_placement_seen`] wherever it shows those.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::hash::Hash;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use elara_base::primitives::digest::Digest;

use crate::inputs::{RunInputs, in_run};

const LOOK_UP: u8 = b'?';
const LISTING: u8 = b'*';
const PLACEMENT: u8 = b'@';

thread_local!(static RECORDING: RefCell<Option<Recording>> = const { RefCell::new(None) });

#[derive(Default)]
struct Recording {
    questions: Vec<u8>,
    asked: BTreeSet<Vec<u8>>,
    answers: Digest,
    placement: u64,
}

/// What some work has asked, and what it was told.
pub(super) struct Dependencies {
    /// For each question: its kind, its path, and a zero.
    pub questions: Vec<u8>,
    pub answers: u64,
}

impl Dependencies {
    /// Executes `work`, whose machine has a `placement` with this digest.
    pub fn of<T>(placement: u64, work: impl FnOnce() -> T) -> (T, Self) {
        RECORDING.set(Some(Recording { placement, ..Recording::default() }));
        let result = work();
        let Recording { questions, answers, .. } = RECORDING.take().expect("it was set above");
        (result, Self { questions, answers: answers.value() })
    }

    /// The inputs that the current run would have after the work. `None` if the work would get
    /// another answer in this run, or with this placement.
    pub fn inputs_after(&self, placement: u64) -> Option<RunInputs> {
        let mut inputs = in_run(|run| run.clone())?;
        let mut answers = Digest::default();

        for question in self.questions.split(|&byte| byte == 0) {
            let Some((&kind, path)) = question.split_first() else { continue };
            let path = Path::new(OsStr::from_bytes(path));
            match kind {
                LOOK_UP => inputs.look_up(path).hash(&mut answers),
                LISTING => listing_answer(&inputs.list(path)).hash(&mut answers),
                _ => placement.hash(&mut answers),
            }
        }
        (answers.value() == self.answers).then_some(inputs)
    }
}

fn listing_answer(names: &[super::ListedName]) -> Vec<(&[u8], u8)> {
    names.iter().map(|(name, kind)| (name.as_slice(), *kind as u8)).collect()
}

fn note<T: Hash>(kind: u8, path: &Path, answer: impl FnOnce(&Recording) -> T) {
    RECORDING.with_borrow_mut(|recording| {
        let Some(recording) = recording else { return };
        let question = [&[kind], path.as_os_str().as_bytes(), &[0]].concat();
        if recording.asked.insert(question.clone()) {
            recording.questions.extend(question);
            answer(recording).hash(&mut recording.answers);
        }
    });
}

pub(super) fn note_look_up(path: &Path, file: &super::RealFile) {
    note(LOOK_UP, path, |_| file);
}

pub(super) fn note_listing(path: &Path, names: &[super::ListedName]) {
    note(LISTING, path, |_| listing_answer(names));
}

/// Notes that a program can see its machine's address or number, or the other hosts.
pub(crate) fn note_placement_seen() {
    note(PLACEMENT, Path::new(""), |recording| recording.placement);
}

/// Whether the work of [`cached`](super::cached) has so far depended on the address or the number
/// of its machine, or on the other hosts.
#[must_use]
pub fn was_placement_seen() -> bool {
    RECORDING.with_borrow(|recording| {
        recording.as_ref().is_some_and(|recording| recording.asked.contains(&[PLACEMENT, 0][..]))
    })
}
