//! Runs a user's Rust code, whether nodes or async services, in the sandbox.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;

use elara_explore::testing::save_fatal_run;
use elara_run::RunError;
use elara_run::systems::{HostRecord, HostResult, PlannedRun, Simulate};
use elara_sandbox::{EscapeSite, Sandbox, Usage};

/// What the runs of some code have shown so far, by its types.
static HISTORIES: Mutex<BTreeMap<Vec<TypeId>, History>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct History {
    /// Whether a run that counts has built a `HashMap`, or has drawn random bytes.
    is_warm: bool,
    /// The escapes of the first run that has had any, which may start a thread for all later ones.
    first_escapes: Vec<EscapeSite>,
    latest_escapes: Vec<EscapeSite>,
}

fn with_history<R>(types: &[TypeId], use_it: impl FnOnce(&mut History) -> R) -> R {
    let mut histories = HISTORIES.lock().expect("nothing panics while it has the lock");
    use_it(histories.entry(types.to_vec()).or_default())
}

/// The code of a cluster.
#[doc(hidden)]
pub struct SandboxedCode<'a> {
    /// The types that identify it within this process.
    pub types: Vec<TypeId>,
    /// The real files and folders that it may read.
    pub fixtures: &'a [PathBuf],
    /// Calls its argument, with whatever else the code needs on the thread of a run.
    pub around: &'a (dyn Fn(&mut dyn FnMut()) + Sync),
}

impl SandboxedCode<'_> {
    /// Makes a run in the sandbox, as [`System::around_run`](crate::system::System) does.
    ///
    /// A lazy static may build a `HashMap` or draw random bytes, which changes those of its node in
    /// that run alone. So the first run of this code that uses either is made twice.
    ///
    /// # Errors
    /// That of `run`; or if this machine cannot start a thread.
    pub fn run(&self, planned: &PlannedRun<'_>, run: Simulate<'_>) -> HostResult {
        // The self-test starts threads, which confined code may not do.
        _ = elara_sandbox::is_available();

        let is_warm = with_history(&self.types, |history| history.is_warm);
        let has_drawn = self.enclose(planned, run)?;
        if !is_warm && has_drawn {
            // A run that measures is too short to reach all statics.
            with_history(&self.types, |history| history.is_warm |= !planned.is_measuring);
            self.enclose(planned, run)?;
        }
        Ok(HostRecord::default())
    }

    /// Makes the run once. Returns whether it has built a `HashMap`, or has drawn random bytes.
    fn enclose(&self, planned: &PlannedRun<'_>, run: Simulate<'_>) -> Result<bool, RunError> {
        let sandbox = Sandbox {
            seed: planned.seed,
            node_names: planned.config.node_names(),
            fixtures: self.fixtures,
            last_words: &|| save_fatal_run(planned),
        };

        let mut result = Ok(());
        let usage = sandbox.enclose(|| (self.around)(&mut || result = run())).map_err(|error| {
            RunError::of_machine(format!("cannot start the thread of a run: {error}"))
        })?;

        let Usage { has_drawn, escapes } = usage;
        with_history(&self.types, |history| {
            if history.first_escapes.is_empty() {
                history.first_escapes = escapes;
            } else {
                history.latest_escapes = escapes;
            }
        });
        result.map(|()| has_drawn)
    }
}

/// The likely reasons why runs of the code with these types differ: the functions that have used
/// the real machine, and then what the sandbox never controls.
#[doc(hidden)]
#[must_use]
pub fn leaks(types: &[TypeId]) -> Vec<String> {
    let mut leaks = Vec::new();
    with_history(types, |history| {
        for site in history.latest_escapes.iter().chain(&history.first_escapes) {
            let leak = format!("code that {}, {}", site.escape, site.place());
            if !leaks.contains(&leak) {
                leaks.push(leak);
            }
        }
    });

    leaks.extend(elara_sandbox::leaks().into_iter().map(String::from));
    leaks
}
