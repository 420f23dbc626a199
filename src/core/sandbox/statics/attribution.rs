//! Finds out whether the nodes have changed a static, or the test, or another test.
//!
//! The run is repeated in a copy of this process, which has no other thread. So whatever changes
//! there during a turn of a node is the node's doing. The test itself does not run again.
//!
//! A static may have got its value before the run, so that the nodes no longer change it. The
//! verdict must not depend on which test came first, so there are several [`Treatment`]s.
//!
//! A copy may find a lock taken by a thread that it lacks. It is then killed, and made again.

use std::cell::RefCell;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use elara_base::node::turn::{Actor, Switch, Turns};

use super::pause::while_paused;
use super::{BYTES_PER_TURN_MAX, Baseline, Changes, Findings, Suspect, all, own_count, suspect};
use crate::overrides::memory::copy::{self, InCopy, SharedWords};
use crate::overrides::memory::{self, Place};

/// For each attempt to make a copy that does not get stuck, how long it waits for the other runs to
/// pause.
const ATTEMPTS: [Duration; 3] =
    [Duration::from_millis(20), Duration::from_millis(200), Duration::from_secs(1)];

/// The waits before further copies of an unaltered run, if it has not ended. A thread outside the
/// runs can hold a lock for seconds, as it does while it prints a backtrace.
const RETRY_DELAYS: [Duration; 4] = [
    Duration::from_millis(100),
    Duration::from_secs(1),
    Duration::from_secs(3),
    Duration::from_secs(10),
];

const POLL_PERIOD: Duration = Duration::from_millis(1);
/// A copy is stuck if it makes no progress for this many polls, or sleeps in this many of them.
const POLLS_MAX: u32 = 20_000;
const SLEEPING_POLLS_MAX: u32 = 200;

/// After a finding, the seeds up to this one show further statics, so that one message has them
/// all. They end early if they exceed both this real time and this number of switches.
const SEEDS_MAX: u64 = 32;
const SEEDS_TIME_MAX: Duration = Duration::from_secs(1);
const SEEDS_SWITCHES_MAX: u64 = 20_000;

/// Linux maps nothing at this address.
const UNMAPPED: usize = 0x800;
const WORD: usize = size_of::<usize>();
/// Only this many bytes of a static are searched for pointers, and of a text for other bytes.
const SEARCHED_BYTES_MAX: usize = 4096;

// The words that a copy shares with its parent. One flag follows for each watched static.
const SWITCHES: usize = 0;
const IS_NODE_ACTING: usize = 1;
const IS_COMPLETE: usize = 2;
const FLAGS: usize = 3;

/// It is set only in a copy.
static EXPERIMENT: OnceLock<Experiment> = OnceLock::new();

thread_local! {
    /// The watched statics that no node has changed yet, each with the index of its flag.
    static WATCHED: RefCell<Vec<(usize, Baseline)>> = const { RefCell::new(Vec::new()) };
}

/// The change that a forked copy makes to some statics before the run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Treatment {
    /// Nothing. This shows the statics that the nodes change in each run, such as a counter.
    None,
    /// Those that have changed during the run get their first values again. This shows those that
    /// the nodes have initialised.
    Undo,
    /// The same for those that other code has set. This shows those that the nodes would
    /// initialise.
    Reset,
    /// Their pointers to the heap become invalid, so the copy dies if the nodes follow one. They
    /// may change that memory while the static stays the same.
    Poison,
}

struct Experiment {
    proof: InCopy,
    treatment: Treatment,
    watched: Vec<usize>,
    words: SharedWords,
}

/// The result of one copy.
#[derive(Default)]
struct Outcome {
    changed: Vec<usize>,
    /// The length of its run; `None` if that has not ended.
    switches: Option<u64>,
    has_died_in_node: bool,
}

/// The undeclared statics in which the nodes keep state. `run` repeats the run of these `changes`,
/// and `run_seed` makes that of another seed. Both are called only in a copy.
pub fn attribute(
    changes: &Changes,
    is_declared: &dyn Fn(&str) -> bool,
    run: &mut dyn FnMut(),
    run_seed: &mut dyn FnMut(u64),
) -> Findings {
    let mut experiments = Experiments::of(&changes.suspects, changes.switches, run);
    if experiments.changed.is_empty() && experiments.followed.is_empty() {
        return Findings::default();
    }

    let mut others: Vec<_> = (0..own_count()).filter(|id| !is_declared(&all()[*id].name)).collect();
    let found = [&experiments.changed, &experiments.followed, &experiments.needed];
    others.retain(|id| !found.iter().any(|ids| ids.contains(id)));
    if !others.is_empty() {
        #[expect(clippy::disallowed_types, reason = "it limits only the length of a message")]
        let start = std::time::Instant::now();
        let is_affordable = |seed: &u64| {
            start.elapsed() < SEEDS_TIME_MAX || seed * changes.switches < SEEDS_SWITCHES_MAX
        };
        let seeds = || (1..=SEEDS_MAX).take_while(is_affordable);
        let outcome = in_copy(Treatment::Reset, &others, &mut || seeds().for_each(&mut *run_seed));
        experiments.changed.extend(outcome.changed);
    }
    Findings { changed: names_of(&experiments.changed), followed: names_of(&experiments.followed) }
}

/// The statics of the user and of published crates in which the nodes keep state, whether they are
/// declared or not. Those that change in each run come first.
pub fn changed_in_any_crate(changes: &Changes, run: &mut dyn FnMut()) -> Vec<&'static str> {
    // A thread-local begins anew in each run.
    let differs = |place: Place| !place.is_thread_local() && !place.has_first_value();
    let mut ids: Vec<_> = (0..all().len()).filter(|id| differs(all()[*id].place)).collect();
    let in_each_run = in_copy(Treatment::None, &ids, run).changed;

    ids.retain(|id| !in_each_run.contains(id));
    let suspects: Vec<_> = ids.into_iter().map(|id| suspect(id, false)).collect();
    let experiments = Experiments::of(&suspects, changes.switches, run);
    names_of(&[in_each_run, experiments.changed, experiments.followed].concat())
}

/// LLVM may have split one static into several.
fn names_of(ids: &[usize]) -> Vec<&'static str> {
    let mut names = Vec::new();
    for name in ids.iter().map(|id| all()[*id].name.as_str()) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// The experiments with one run, and their results so far.
struct Experiments<'a> {
    run: &'a mut dyn FnMut(),
    /// The length of the real run.
    switches: u64,
    changed: Vec<usize>,
    followed: Vec<usize>,
    /// The nodes act otherwise without the present values of these.
    needed: Vec<usize>,
}

impl<'a> Experiments<'a> {
    fn of(suspects: &[Suspect], switches: u64, run: &'a mut dyn FnMut()) -> Self {
        let mut experiments =
            Self { run, switches, changed: Vec::new(), followed: Vec::new(), needed: Vec::new() };
        let mut open: Vec<_> = suspects.iter().map(|suspect| suspect.id).collect();
        let in_run = suspects.iter().filter(|suspect| suspect.has_changed_in_run);
        let in_run: Vec<_> = in_run.map(|suspect| suspect.id).collect();

        if !in_run.is_empty() {
            let mut outcome = in_copy(Treatment::None, &in_run, experiments.run);
            for delay in RETRY_DELAYS {
                if outcome.switches.is_some() || !outcome.changed.is_empty() {
                    break;
                }
                thread::sleep(delay);
                outcome = in_copy(Treatment::None, &in_run, experiments.run);
            }
            if outcome.switches.is_none() {
                // Without any evidence, nothing can clear the nodes.
                experiments.changed =
                    if outcome.changed.is_empty() { in_run } else { outcome.changed };
                return experiments;
            }
            experiments.changed = outcome.changed;
        }

        open.retain(|id| !experiments.changed.contains(id) && !all()[*id].place.is_thread_local());
        let (recent, earlier): (Vec<_>, Vec<_>) = open.iter().partition(|id| in_run.contains(id));
        experiments.reset(Treatment::Undo, &recent);
        // The nodes read these, and some thread has changed them meanwhile.
        experiments.changed.append(&mut experiments.needed);
        experiments.reset(Treatment::Reset, &earlier);

        open.retain(|id| !experiments.changed.contains(id) && !heap_pointers(*id).is_empty());
        experiments.poison(&open);
        experiments
    }

    /// If a reset alters the run, it may keep the nodes from reaching the other statics. Each half
    /// is then tried alone. A copy can also get stuck by chance, so the last step must repeat.
    fn reset(&mut self, treatment: Treatment, ids: &[usize]) {
        if ids.is_empty() {
            return;
        }
        let outcome = in_copy(treatment, ids, self.run);
        let is_altered = outcome.changed.len() < ids.len()
            && outcome.switches != Some(self.switches)
            && in_copy(treatment, &[], self.run).switches == Some(self.switches);

        match ids {
            _ if !is_altered => self.changed.extend(outcome.changed),
            [id] => {
                let again = in_copy(treatment, ids, self.run);
                if again.switches == Some(self.switches) {
                    self.changed.extend(again.changed);
                } else {
                    self.needed.push(*id);
                }
            }
            _ => ids.chunks(ids.len().div_ceil(2)).for_each(|half| self.reset(treatment, half)),
        }
    }

    fn poison(&mut self, ids: &[usize]) {
        if ids.is_empty() {
            return;
        }
        let outcome = in_copy(Treatment::Poison, ids, self.run);
        if outcome.switches.is_some()
            || in_copy(Treatment::Poison, &[], self.run).switches.is_none()
        {
            return;
        }

        match ids {
            [id] => self.followed.extend(outcome.has_died_in_node.then_some(id)),
            _ => ids.chunks(ids.len().div_ceil(2)).for_each(|half| self.poison(half)),
        }
    }
}

/// The offsets of the words in a static that point to the heap. A pointer to a text is left out: a
/// string or a path cannot hide a lock or an atomic.
fn heap_pointers(id: usize) -> Vec<usize> {
    let Ok(process) = File::open("/proc/self/mem") else { return Vec::new() };
    let read = |address: usize, length: usize| {
        let mut bytes = vec![0; length.min(SEARCHED_BYTES_MAX)];
        process.read_exact_at(&mut bytes, address as u64).ok().map(|()| bytes)
    };
    let is_text = |bytes: Vec<u8>| {
        let is_control = |letter: char| letter.is_control() && !letter.is_whitespace();
        String::from_utf8(bytes).is_ok_and(|text| !text.is_empty() && !text.contains(is_control))
    };

    let bytes = all()[id].place.read();
    let (words, _) = bytes[..bytes.len().min(SEARCHED_BYTES_MAX)].as_chunks::<WORD>();
    let words: Vec<_> = words.iter().map(|word| usize::from_ne_bytes(*word)).collect();

    let mut offsets = Vec::new();
    for (index, &address) in words.iter().enumerate() {
        let is_on_heap = !memory::is_in_file(address) && read(address, 1).is_some();
        // The length of a string follows its pointer.
        let text = || words.get(index + 1).and_then(|length| read(address, *length));
        if is_on_heap && !text().is_some_and(is_text) {
            offsets.push(index * WORD);
        }
    }
    offsets
}

/// Calls `run` in a copy of this process, which treats and watches these statics.
fn in_copy(treatment: Treatment, ids: &[usize], run: &mut dyn FnMut()) -> Outcome {
    let mut outcome = Outcome::default();
    for wait_max in ATTEMPTS {
        let Ok(words) = SharedWords::new(FLAGS + ids.len()) else { break };
        let main = |proof: InCopy| {
            for id in ids {
                treat(*id, treatment, proof);
            }
            let experiment =
                Experiment { proof, treatment, watched: ids.to_vec(), words: words.clone() };
            let experiment = EXPERIMENT.get_or_init(|| experiment);
            run();
            experiment.words[IS_COMPLETE].store(1, Ordering::Relaxed);
        };
        let Ok(child) = while_paused(wait_max, || copy::start(main)) else { continue };
        let has_ended = wait_for(child, &words[SWITCHES]);

        let is_set = |index: usize| words[index].load(Ordering::Relaxed) != 0;
        let changed = (FLAGS..).zip(ids).filter(|(flag, _)| is_set(*flag));
        outcome = Outcome {
            changed: changed.map(|(_, id)| *id).collect(),
            switches: is_set(IS_COMPLETE).then(|| words[SWITCHES].load(Ordering::Relaxed)),
            has_died_in_node: has_ended && is_set(IS_NODE_ACTING),
        };
        if has_ended {
            break;
        }
    }
    outcome
}

fn treat(id: usize, treatment: Treatment, proof: InCopy) {
    let place = all()[id].place;
    match treatment {
        Treatment::None => {}
        Treatment::Undo | Treatment::Reset => place.reset(proof),
        Treatment::Poison => {
            for offset in heap_pointers(id) {
                place.write(offset, &UNMAPPED.to_ne_bytes(), proof);
            }
        }
    }
}

/// Returns whether the copy has ended by itself. Otherwise it is stuck, and is killed.
fn wait_for(mut child: copy::Child, progress: &AtomicU64) -> bool {
    let mut seen = 0;
    let mut polls = 0;
    let mut sleeping_polls = 0;
    while !child.has_ended() {
        thread::sleep(POLL_PERIOD);
        let now = progress.load(Ordering::Relaxed);
        if now == seen {
            polls += 1;
            sleeping_polls += u32::from(is_asleep(child.id()));
        } else {
            (seen, polls, sleeping_polls) = (now, 0, 0);
        }
        if polls >= POLLS_MAX || sleeping_polls >= SLEEPING_POLLS_MAX {
            return false;
        }
    }
    true
}

/// Whether all threads of a process wait. On a busy machine, the time alone would not tell.
fn is_asleep(process: i32) -> bool {
    let Ok(threads) = fs::read_dir(format!("/proc/{process}/task")) else { return false };
    threads.flatten().all(|thread| {
        let status = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        status.rsplit_once(") ").is_some_and(|(_, fields)| fields.starts_with('S'))
    })
}

/// Whether this process is a copy, in which a run only shows what the nodes change. The other runs
/// of the program do not go on here.
#[must_use]
pub fn is_copy() -> bool {
    EXPERIMENT.get().is_some()
}

/// Whether this is a copy in which some statics lack the values that the test has given them. Its
/// nodes must not reach the real machine.
#[must_use]
pub fn is_altered_copy() -> bool {
    let treatment = EXPERIMENT.get().map(|experiment| experiment.treatment);
    matches!(treatment, Some(Treatment::Reset | Treatment::Poison))
}

/// Ends this process at once if it is a copy, which must not report or save a failure.
pub fn end_copy() {
    if let Some(experiment) = EXPERIMENT.get() {
        experiment.proof.exit();
    }
}

fn experiment() -> &'static Experiment {
    EXPERIMENT.get().expect("this is a copy")
}

/// Begins to watch, on the new thread of a run in a copy.
pub(super) fn begin(turns: &Turns<'_>) {
    let Experiment { watched, words, .. } = experiment();
    let open = (FLAGS..).zip(watched).filter(|(flag, _)| words[*flag].load(Ordering::Relaxed) == 0);
    WATCHED.set(open.map(|(flag, id)| (flag, Baseline::of(*id))).collect());
    turns.observe(look_at_each_switch);
}

fn look_at_each_switch(switch: Switch) -> u64 {
    let words = &experiment().words;
    words[SWITCHES].store(switch.number, Ordering::Relaxed);
    words[IS_NODE_ACTING].store((switch.to == Actor::Node).into(), Ordering::Relaxed);
    look(switch.from, BYTES_PER_TURN_MAX);
    0
}

/// A large static is compared only now, so any change of it counts as the nodes'.
pub(super) fn end() {
    WATCHED.with_borrow_mut(|all| all.retain(|(_, it)| it.place.size() > BYTES_PER_TURN_MAX));
    look(Actor::Node, usize::MAX);
}

/// Attributes all changes since the last call to `actor`.
fn look(actor: Actor, size_max: usize) {
    let Experiment { proof, watched, words, .. } = experiment();
    WATCHED.with_borrow_mut(|open| {
        let count = open.len();
        open.retain_mut(|(flag, baseline)| {
            if baseline.place.size() > size_max || !baseline.has_changed() {
                return true;
            }
            if actor == Actor::Test {
                *baseline = Baseline::of(baseline.id);
                return true;
            }
            words[*flag].store(1, Ordering::Relaxed);
            false
        });

        // The rest of the run cannot add anything, and may hang on such a static.
        let is_set = |flag: &AtomicU64| flag.load(Ordering::Relaxed) != 0;
        if open.len() < count && words[FLAGS..][..watched.len()].iter().all(is_set) {
            words[IS_COMPLETE].store(1, Ordering::Relaxed);
            proof.exit();
        }
    });
}
