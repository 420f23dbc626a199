//! The part of a cluster's definition that Rust nodes and async services share, and the methods of
//! both builders.

use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock, PoisonError};

use elara_base::system::{
    Ablation, Assumption, Description, HostProfile, NodeKind, OptionKind, OptionSchema,
    OwnWorkload, SessionSupport,
};
use elara_checkers::invariant::{Invariant, StateFormat};
use elara_checkers::registry::PROGRESS;
use elara_checkers::{Checker, When};
use elara_scenario::name_hint;
use elara_workloads::{WORKLOADS, Workload};
use serde_json::{Value, json};

/// A kind of fault that a cluster may have to survive.
///
/// Rust nodes get [`Partition`](Self::Partition), [`Link`](Self::Link) and [`Pause`](Self::Pause)
/// by default, which is the asynchronous model. Async services also get [`Crash`](Self::Crash),
/// [`PowerFailure`](Self::PowerFailure) and [`SlowDisk`](Self::SlowDisk).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// The network is partitioned for a while, in any shape. TCP connections are also reset.
    Partition,
    /// One-way and partial cuts around the nodes that the cluster needs last for ever. Raft needs
    /// pre-vote and check-quorum for that. It takes effect only together with `may_lose`.
    LastingCut,
    /// Links lose, duplicate, delay and reorder messages.
    Link,
    /// A process is suspended, so its timers are late.
    Pause,
    /// A process dies and restarts. Only its disk survives.
    Crash,
    /// Machines lose power and restart, also all at once. Unsynced data may be lost or torn.
    PowerFailure,
    /// Processes are asked to stop and are restarted, also one after the other in a new version.
    Shutdown,
    /// Wall clocks jump, and all clocks drift.
    ClockSkew,
    /// Disks become up to 256 times slower.
    SlowDisk,
    /// Disks return errors, are full, or stall.
    DiskError,
    /// The disks of a minority silently change synced data.
    DiskCorruption,
    /// The disks of a minority are replaced by empty ones.
    DiskLoss,
    /// The disks of a minority are replaced by older copies.
    DiskRollback,
    /// An administrator changes the members, with the client operation `reconfigure`.
    Reconfigure,
}

impl Fault {
    /// The names of its faults in a swarm.
    const fn swarm_kinds(self, host: HostProfile) -> &'static [&'static str] {
        match self {
            Self::Partition if host.has_tcp => &["partition", "reset-connections"],
            Self::Partition => &["partition"],
            Self::LastingCut => &[],
            Self::Link => &["link"],
            Self::Pause if host.has_tcp => &["pause", "freeze"],
            Self::Pause => &["pause"],
            Self::Crash => &["crash"],
            Self::PowerFailure => &["power-failure"],
            Self::Shutdown => &["stop", "upgrade"],
            Self::ClockSkew => &["clock-step", "clock-drift"],
            Self::SlowDisk => &["slower"],
            Self::DiskError => &["sync-failure", "read-error", "write-error", "full", "stalled"],
            Self::DiskCorruption => &["bit-rot", "misdirected-write", "latent-sectors", "damage"],
            Self::DiskLoss => &["wipe"],
            Self::DiskRollback => &["restore"],
            Self::Reconfigure => &["reconfigure"],
        }
    }
}

/// The plain data of a definition. Its `Debug` text identifies it.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Statements {
    pub name: &'static str,
    pub kinds: Vec<NodeKind>,
    pub survives: Vec<Fault>,
    pub fault_points: Vec<&'static str>,
    pub options: Vec<OptionSchema>,
    /// The name of each safeguard, and what goes wrong without it.
    pub safeguards: Vec<(&'static str, &'static str)>,
    pub promises: Option<Vec<&'static str>>,
    pub workload: Option<&'static Workload>,
    pub sessions: SessionSupport,
    pub needs_ordered_links: bool,
    pub generation_name: Option<&'static str>,
}

/// Builds a checker for each run.
type CheckerFactory = dyn Fn() -> Box<dyn Checker> + Send + Sync;

/// All that a builder knows, except the code of the nodes.
#[derive(Default)]
#[doc(hidden)]
pub struct Definition {
    statements: Statements,
    invariants: Vec<Invariant>,
    checkers: Vec<Box<CheckerFactory>>,
    pub state_format: StateFormat,
    /// The changes of the default scenario.
    pub changes: Vec<String>,
    /// The safeguards that these changes turn off.
    without: Vec<String>,
    /// If set, the definition is *sealed*: further changes would be ignored, so `edit` panics with
    /// this message.
    pub sealed_because: Option<&'static str>,
    description: OnceLock<&'static Description>,
}

impl Definition {
    #[must_use]
    pub fn new(name: &'static str, survives: &[Fault]) -> Self {
        let statements = Statements { name, survives: survives.to_vec(), ..Statements::default() };
        Self { statements, ..Self::default() }
    }

    #[must_use]
    pub const fn statements(&self) -> &Statements {
        &self.statements
    }

    /// Begins a change, after which the description is derived again.
    #[track_caller]
    pub fn edit(&mut self) -> &mut Statements {
        if let Some(reason) = self.sealed_because {
            panic!("{reason}");
        }
        self.description.take();
        &mut self.statements
    }

    /// Adds a kind of node.
    #[track_caller]
    pub fn add_kind(&mut self, kind: NodeKind) {
        if let Err(problem) = check_kind(&kind, &self.statements.kinds) {
            panic!("the cluster {} makes no sense: {problem}", self.statements.name);
        }
        self.edit().kinds.push(kind);
    }

    /// Changes the only kind of node. The code of the nodes is not affected, so this also works on
    /// a sealed definition.
    #[track_caller]
    pub fn edit_kind(&mut self, change: impl FnOnce(&mut NodeKind)) {
        let mut kind = self.statements.kinds.pop().expect("a cluster has a kind of node");
        change(&mut kind);

        let sealed_because = self.sealed_because.take();
        self.add_kind(kind);
        self.sealed_because = sealed_because;
    }

    /// Adds a setting that seeds vary.
    #[track_caller]
    pub fn add_option(&mut self, name: &'static str, kind: OptionKind) {
        self.check_is_new(name);
        let is_empty = matches!(kind, OptionKind::Limit(0) | OptionKind::Choice([]));
        assert!(!is_empty, "`{name}` has no value; a limit is at least 1, and a choice has a word");

        let about = "a setting that the seeds of a swarm vary";
        self.edit().options.push(OptionSchema { name, kind, about, exceeds: &[] });
    }

    #[track_caller]
    pub fn add_safeguard(&mut self, name: &'static str, without_it: &'static str) {
        self.check_is_new(name);
        self.edit().safeguards.push((name, without_it));
    }

    /// Turns a safeguard off in the default scenario. The new change lists all safeguards that are
    /// off, because it replaces any earlier value of `without`.
    #[track_caller]
    pub fn turn_off(&mut self, name: &str) {
        let names = || self.statements.safeguards.iter().map(|(name, _)| *name);
        let is_known = names().any(|known| known == name);
        assert!(is_known, "there is no safeguard `{name}`; {}", name_hint(name, names()));

        if !self.without.iter().any(|off| off == name) {
            self.without.push(name.to_owned());
        }
        self.changes.push(format!("without={:?}", self.without));
    }

    #[track_caller]
    fn check_is_new(&self, name: &str) {
        let Statements { options, safeguards, .. } = &self.statements;
        let is_taken = options.iter().any(|option| option.name == name)
            || safeguards.iter().any(|(known, _)| *known == name);
        assert!(!is_taken, "two settings are called `{name}`; rename one");
    }

    pub fn add_invariant(&mut self, invariant: Invariant) {
        // The description names the invariants, so it must be derived again.
        self.edit();
        self.invariants.push(invariant);
    }

    #[must_use]
    pub fn invariants(&self) -> &[Invariant] {
        &self.invariants
    }

    pub fn add_checker<C: Checker + 'static>(
        &mut self,
        build: impl Fn() -> C + Send + Sync + 'static,
    ) {
        // The description names the checkers, so it must be derived again.
        self.edit();
        self.checkers.push(Box::new(move || Box::new(build())));
    }

    /// The user's checkers for one run.
    pub fn checkers(&self) -> impl Iterator<Item = Box<dyn Checker>> {
        self.checkers.iter().map(|build| build())
    }

    /// The description. `base` returns the host's part of it, and is called only after a change.
    pub fn description(&self, base: impl FnOnce() -> Description) -> &'static Description {
        // A scenario keeps its description for ever, and a property test builds its cluster again
        // for each case. So equal descriptions are leaked only once.
        static LEAKED: Mutex<BTreeMap<String, &'static Description>> = Mutex::new(BTreeMap::new());

        self.description.get_or_init(|| {
            let base = base();
            let checkers = self.checker_names();
            let key =
                format!("{:?}", (&self.statements, &checkers, base, base.host, base.other_hosts));

            let mut leaked = LEAKED.lock().unwrap_or_else(PoisonError::into_inner);
            let derive = || &*Box::leak(Box::new(self.statements.describe(&base, checkers.leak())));
            *leaked.entry(key).or_insert_with(derive)
        })
    }

    /// The checkers that may notice a missing safeguard.
    fn checker_names(&self) -> Vec<&'static str> {
        let invariants = self.invariants.iter().map(|invariant| invariant.property);
        let custom = invariants.chain(self.checkers().map(|checker| checker.property()));
        let of_workload = self.statements.workload.and_then(Workload::default_level);
        let properties = custom.chain(of_workload.map(|level| level.property)).chain([PROGRESS]);
        let checked = properties.filter(|property| property.when != When::Sometimes);

        let mut names = self.statements.promises.clone().unwrap_or_default();
        names.extend(checked.map(|property| property.name));
        names.sort_unstable();
        names.dedup();
        names
    }
}

impl Statements {
    /// Fills in the host's `base` description with these statements. `checkers` names those that
    /// may notice a missing safeguard. A description lives for ever, so its parts are leaked.
    fn describe(&self, base: &Description, checkers: &'static [&'static str]) -> Description {
        let survives = self.survives.iter().flat_map(|fault| fault.swarm_kinds(base.host));
        let survives: Vec<&str> = survives.copied().collect();

        let ablation = |&(name, about)| Ablation { name, about, violates: checkers };
        let own_workload = self.workload.filter(|workload| !WORKLOADS.contains(workload));
        Description {
            name: if base.name.is_empty() { self.name } else { base.name },
            kinds: self.kinds.clone().leak(),
            survives: survives.leak(),
            survives_lasting_cuts: self.survives.contains(&Fault::LastingCut),
            relies_on: self.assumptions().leak(),
            fault_points: self.fault_points.clone().leak(),
            options: [base.options, &self.options].concat().leak(),
            ablations: self.safeguards.iter().map(ablation).collect::<Vec<_>>().leak(),
            promises: self.promises.clone().map(|promises| &*promises.leak()),
            workloads: Vec::from_iter(own_workload.map(|own| own as &dyn OwnWorkload)).leak(),
            sessions: self.sessions,
            needs_ordered_links: self.needs_ordered_links,
            generation_name: self.generation_name.unwrap_or(base.generation_name),
            default_keys: Some(self.default_keys(base).to_string().leak()),
            ..*base
        }
    }

    /// The assumptions that rule out the membership and disk faults that the cluster does not
    /// survive.
    fn assumptions(&self) -> Vec<Assumption> {
        let survives = |fault| self.survives.contains(&fault);
        let mut assumptions = Vec::new();
        if !survives(Fault::Reconfigure) {
            assumptions.push(Assumption::FixedMembers);
        }
        // A cluster that survives rollbacks assumes nothing about its disks.
        if survives(Fault::DiskRollback) {
            return assumptions;
        }

        assumptions.push(match (survives(Fault::DiskLoss), survives(Fault::DiskCorruption)) {
            (false, false) => Assumption::DurableDisks,
            (false, true) => Assumption::NoWipedDisks,
            (true, _) => Assumption::NoRestoredDisks,
        });
        assumptions
    }

    /// The keys that a scenario of this cluster may leave out.
    fn default_keys(&self, base: &Description) -> Value {
        let nodes = match &self.kinds[..] {
            [kind] => json!(kind.count_max),
            kinds => kinds.iter().map(|kind| (kind.name, kind.count_max)).collect(),
        };
        let name = if base.name.is_empty() { self.name } else { base.name };

        let mut keys = json!({ "system": { "kind": name }, "cluster": { "nodes": nodes } });
        if let Some(workload) = self.workload {
            keys["workload"] = json!({ "kind": workload.name });
        }
        keys
    }
}

/// Checks a kind of node by itself, and against the earlier ones.
fn check_kind(kind: &NodeKind, earlier: &[NodeKind]) -> Result<(), String> {
    let NodeKind { name, count_min, count_max, .. } = *kind;
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    let is_letter = |letter: char| letter.is_ascii_alphabetic();
    if !name.chars().all(is_allowed) || !name.starts_with(is_letter) || !name.ends_with(is_letter) {
        return Err(format!(
            "`{name}` cannot name a kind of node; use letters, digits, `-` and `_`, with a letter \
             first and last"
        ));
    }
    if name == "c" {
        return Err("the nodes of the kind `c` would have the names of clients".to_owned());
    }
    if earlier.iter().any(|other| other.name == name) {
        return Err(format!("two kinds of nodes are called `{name}`; rename one"));
    }

    if count_min > count_max {
        return Err(format!("`{name}` has the empty range of counts {count_min}..={count_max}"));
    }
    (count_min..=count_max).try_for_each(|count| kind.check_count(count))?;

    // Random faults leave a spared kind alone. A twin is a second node with the same identity.
    if kind.is_spared && (kind.tolerates_losses() || kind.twins > 0) {
        return Err(format!("`{name}` is spared, so it can neither lose nodes nor have twins"));
    }
    if kind.is_spared && earlier.is_empty() {
        return Err(format!("`{name}` is the first kind, and must not be spared"));
    }
    Ok(())
}

/// Defines the methods that the builders of Rust nodes and of async services share. A builder has
/// a field `definition`, and the methods `try_scenario`, `is_bypassed` and `invariant`, which wraps
/// the closure. Invariants see values of the type `$state`, which must have the trait `$bound`.
///
/// This is a macro because every test would have to import a trait.
#[macro_export]
#[doc(hidden)]
macro_rules! cluster_methods {
    ($state:ty: $bound:path) => {
        /// Adds kinds of faults to those that the cluster must survive. See
        /// [`Fault`]($crate::system::Fault) for the default ones.
        pub fn survives(mut self, faults: impl IntoIterator<Item = $crate::system::Fault>) -> Self {
            self.definition.edit().survives.extend(faults);
            self
        }

        /// Removes kinds of faults that the cluster need not survive, such as pauses for a protocol
        /// that relies on leases. Stepped runs need both partitions and pauses.
        pub fn assumes_no(
            mut self,
            faults: impl IntoIterator<Item = $crate::system::Fault>,
        ) -> Self {
            for fault in faults {
                self.definition.edit().survives.retain(|other| *other != fault);
            }
            self
        }

        /// Adds a safety invariant: `holds` must be true whenever a node has handled an input.
        ///
        /// Each run gets its own clone of the closure, so it can remember earlier states in
        /// variables that it has captured with `move`.
        pub fn always<R: $crate::system::InvariantResult>(
            self,
            name: &'static str,
            holds: impl FnMut(&$crate::system::NodeStates<'_, $state>) -> R
            + Clone
            + Send
            + Sync
            + 'static,
        ) -> Self
        where
            $state: $bound,
        {
            self.invariant(name, $crate::checker::When::Always, holds)
        }

        /// Adds a liveness property: when the faults are over, `holds` must become true and stay
        /// true. It sees the nodes that the recovery phase has healed.
        ///
        /// The run ends once it has held for half a second, and one seed in eight waits for a
        /// twelfth of `recovery`. It is violated if that does not happen within `recovery`.
        pub fn eventually<R: $crate::system::InvariantResult>(
            self,
            name: &'static str,
            holds: impl FnMut(&$crate::system::NodeStates<'_, $state>) -> R
            + Clone
            + Send
            + Sync
            + 'static,
        ) -> Self
        where
            $state: $bound,
        {
            self.invariant(name, $crate::checker::When::Eventually, holds)
        }

        /// Adds a coverage point: `holds` must be true at some moment of some run. If it never is,
        /// a test over many seeds fails, and a sweep names it.
        pub fn sometimes<R: $crate::system::InvariantResult>(
            self,
            name: &'static str,
            holds: impl FnMut(&$crate::system::NodeStates<'_, $state>) -> R
            + Clone
            + Send
            + Sync
            + 'static,
        ) -> Self
        where
            $state: $bound,
        {
            self.invariant(name, $crate::checker::When::Sometimes, holds)
        }

        /// Adds a checker of the events of a run. It is built for each run. If it has nothing to
        /// check, the run is *unknown*.
        pub fn checker<C: $crate::checker::Checker + 'static>(
            mut self,
            build: impl Fn() -> C + Send + Sync + 'static,
        ) -> Self {
            self.definition.add_checker(build);
            self
        }

        /// Names the built-in checkers that the cluster must pass, such as `durability`, in place
        /// of the usual ones. If one has nothing to check, the run is *unknown*.
        /// [The reference] says which claims they need.
        ///
        /// [The reference]: https://docs.rs/crate/elara/latest/source/docs/reference/claims.md
        pub fn promises(mut self, checkers: &[&'static str]) -> Self {
            self.definition.edit().promises = Some(checkers.to_vec());
            self
        }

        /// Declares a safeguard, which nodes read with `config.is_on(name)`. It is on unless a test
        /// or `--without` turns it off, to show that it is needed. `without_it` is a sentence about
        /// what the nodes then do.
        ///
        /// # Panics
        /// If another setting has this name.
        #[track_caller]
        pub fn safeguard(mut self, name: &'static str, without_it: &'static str) -> Self {
            self.definition.add_safeguard(name, without_it);
            self
        }

        /// Turns a [safeguard](Self::safeguard) off in the default scenario, which plants its bug.
        /// Call it again to turn off another one too.
        ///
        /// # Panics
        /// If no such safeguard is declared yet.
        #[track_caller]
        pub fn without(mut self, safeguard: &str) -> Self {
            self.definition.turn_off(safeguard);
            self
        }

        /// Declares a feature that is on in half of the seeds. Nodes read it with
        /// `config.is_on(name)`.
        ///
        /// # Panics
        /// If another setting has this name.
        #[track_caller]
        pub fn switch(self, name: &'static str) -> Self {
            self.choice(name, $crate::internal::SWITCH)
        }

        /// Declares a setting of which each seed draws one of these words. Nodes read it with
        /// `config.choice(name)`.
        ///
        /// # Panics
        /// If another setting has this name, or there is no word.
        #[track_caller]
        pub fn choice(mut self, name: &'static str, words: &'static [&'static str]) -> Self {
            self.definition.add_option(name, $crate::internal::OptionKind::Choice(words));
            self
        }

        /// Declares a size or a threshold, such as the entries of a batch. Most seeds lower it from
        /// `max`, and so does the shrinker. Nodes read it with `config.limit(name)`.
        ///
        /// # Panics
        /// If another setting has this name, or `max` is 0.
        #[track_caller]
        pub fn limit(mut self, name: &'static str, max: u64) -> Self {
            self.definition.add_option(name, $crate::internal::OptionKind::Limit(max));
            self
        }

        /// Declares a place at which the code asks `fault_point(name)` whether it should fail.
        pub fn fault_point(mut self, name: &'static str) -> Self {
            self.definition.edit().fault_points.push(name);
            self
        }

        /// States that the nodes execute each request at most once. Clients then begin with the
        /// operation `open-session`, and retry unanswered updates with the same request id.
        pub fn sessions(mut self) -> Self {
            self.definition.edit().sessions = $crate::internal::SessionSupport::Required;
            self
        }

        /// The protocol's word for a generation in reports, such as `term`, `view` or `epoch`.
        pub fn generation_name(mut self, name: &'static str) -> Self {
            self.definition.edit().generation_name = Some(name);
            self
        }

        /// Changes the [default scenario](Self::scenario), in the syntax of `--set`:
        /// `duration=20s`. As in a file, a swarm may still vary the value unless `fixed` lists it.
        pub fn set(mut self, change: impl Into<String>) -> Self {
            self.definition.changes.push(change.into());
            self
        }

        /// The default scenario: a swarm of the faults that the cluster survives.
        ///
        /// # Panics
        /// If a change of [`set`](Self::set) is invalid; the message says why.
        #[must_use]
        #[track_caller]
        pub fn scenario(&self) -> $crate::scenario::Scenario {
            self.try_scenario().unwrap_or_else(|error| panic!("{error}"))
        }

        /// Runs the default scenario with each of these seeds, on all cores. The failure is that of
        /// the lowest seed, for any number of cores.
        ///
        /// # Panics
        /// As [`expect_ok_on`]($crate::testing::expect_ok_on): with a counterexample, and the
        /// command that repeats it.
        #[track_caller]
        pub fn expect_ok(&self, seeds: ::std::ops::RangeInclusive<u64>) {
            if !self.is_bypassed() {
                $crate::testing::expect_ok_on(self, &self.scenario(), seeds);
            }
        }

        /// Like [`expect_ok`](Self::expect_ok), for as many seeds from 1 on as fit into this real
        /// time.
        ///
        /// # Panics
        /// As [`expect_ok`](Self::expect_ok), and if not even one run ends in time.
        #[track_caller]
        pub fn expect_ok_for(&self, time: ::std::time::Duration) {
            if !self.is_bypassed() {
                $crate::internal::expect_ok_for(self, &self.scenario(), time);
            }
        }
    };
}
