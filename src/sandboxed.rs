//! Runs a user's Rust code, whether nodes or async services, in the sandbox.

use std::any::TypeId;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Mutex;

use elara_explore::testing::save_fatal_run;
use elara_run::RunError;
use elara_run::systems::{HostRecord, HostResult, PlannedRun, Simulate};
use elara_sandbox::{EscapeSite, Sandbox, Usage};

thread_local! {
    /// The escapes of the latest run that this thread has waited for.
    static LATEST_ESCAPES: RefCell<Vec<EscapeSite>> = const { RefCell::new(Vec::new()) };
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
        static WARMED_UP: Mutex<BTreeSet<Vec<TypeId>>> = Mutex::new(BTreeSet::new());
        let warmed_up = || WARMED_UP.lock().expect("nothing panics while it has the lock");

        // The self-test starts threads, which confined code may not do.
        _ = elara_sandbox::is_available();

        let is_warm = planned.is_measuring || warmed_up().contains(&self.types);
        let mut usage = self.enclose(planned, run)?;
        if !is_warm && usage.has_drawn {
            warmed_up().insert(self.types.clone());
            usage = self.enclose(planned, run)?;
        }

        LATEST_ESCAPES.set(usage.escapes);
        Ok(HostRecord::default())
    }

    fn enclose(&self, planned: &PlannedRun<'_>, run: Simulate<'_>) -> Result<Usage, RunError> {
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
        result.map(|()| usage)
    }
}

/// The likely reasons why this thread's latest runs differ: the functions that have used the real
/// machine, and then what the sandbox never controls.
#[doc(hidden)]
#[must_use]
pub fn leaks() -> Vec<String> {
    let mut leaks = Vec::new();
    for site in LATEST_ESCAPES.take() {
        let leak = format!("code that {}, {}", site.escape, site.place());
        if !leaks.contains(&leak) {
            leaks.push(leak);
        }
    }

    leaks.extend(elara_sandbox::leaks().into_iter().map(String::from));
    leaks
}
