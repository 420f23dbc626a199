//! The part of a cluster's definition that Rust nodes and async services share, and the methods of
//! both builders.

use std::sync::Arc;

use elara_base::system::{
    Ablation, Assumption, Author, Description, HostProfile, NodeKind, OptionKind, OptionSchema,
    SwarmKind,
};
use elara_checkers::Checker;
use elara_checkers::invariant::{Invariant, StateFormat};
use elara_scenario::name_hint;
use elara_workloads::{WORKLOADS, Workload};
use serde_json::json;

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
    /// The kinds of random faults that it stands for.
    fn swarm_kinds(self, host: HostProfile) -> Vec<SwarmKind> {
        use SwarmKind as Kind;

        match self {
            Self::Partition if host.has_tcp => {
                [Kind::PARTITIONS, &[Kind::ResetConnections]].concat()
            }
            Self::Partition => Kind::PARTITIONS.to_vec(),
            Self::LastingCut => Vec::new(),
            Self::Link => vec![Kind::Link, Kind::SlowLink],
            Self::Pause if host.has_tcp => vec![Kind::Pause, Kind::Freeze],
            Self::Pause => vec![Kind::Pause],
            Self::Crash => vec![Kind::Crash],
            Self::PowerFailure => Kind::POWER_FAILURES.to_vec(),
            Self::Shutdown => vec![Kind::Stop, Kind::Upgrade],
            Self::ClockSkew => vec![Kind::ClockStep, Kind::ClockDrift],
            Self::SlowDisk => vec![Kind::Slower],
            Self::DiskError => Kind::DISK_ERRORS.to_vec(),
            Self::DiskCorruption => {
                vec![Kind::BitRot, Kind::MisdirectedWrite, Kind::LatentSectors, Kind::Damage]
            }
            Self::DiskLoss => vec![Kind::Wipe],
            Self::DiskRollback => vec![Kind::Restore],
            Self::Reconfigure => vec![Kind::Reconfigure],
        }
    }
}

/// Builds a checker for each run.
type CheckerFactory = dyn Fn() -> Box<dyn Checker> + Send + Sync;

/// All that a builder knows, except the code of the nodes.
#[doc(hidden)]
pub struct Definition {
    description: Arc<Description>,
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
}

impl Definition {
    /// A cluster without any kind of node. `of_host` is the host's part of its description.
    #[must_use]
    pub fn new(of_host: Description, survives: &[Fault]) -> Self {
        let description = Description { author: Author::Builder, kinds: Vec::new(), ..of_host };
        let mut definition = Self {
            description: Arc::new(description),
            invariants: Vec::new(),
            checkers: Vec::new(),
            state_format: StateFormat::default(),
            changes: Vec::new(),
            without: Vec::new(),
            sealed_because: None,
        };
        for &fault in survives {
            definition.survive(fault);
        }
        definition
    }

    #[must_use]
    pub const fn description(&self) -> &Arc<Description> {
        &self.description
    }

    /// Begins a change. Scenarios that exist already keep the old description.
    #[track_caller]
    pub fn edit(&mut self) -> &mut Description {
        if let Some(reason) = self.sealed_because {
            panic!("{reason}");
        }
        Arc::make_mut(&mut self.description)
    }

    /// Adds a fault to those that the cluster survives.
    #[track_caller]
    pub fn survive(&mut self, fault: Fault) {
        self.assume_no(fault);

        let description = self.edit();
        description.survives.extend(fault.swarm_kinds(description.host));
        description.survives_lasting_cuts |= fault == Fault::LastingCut;
        description.relies_on = assumptions(&description.survives);
    }

    /// Removes a fault from those that the cluster survives.
    #[track_caller]
    pub fn assume_no(&mut self, fault: Fault) {
        let description = self.edit();
        let kinds = fault.swarm_kinds(description.host);
        description.survives.retain(|kind| !kinds.contains(kind));
        description.survives_lasting_cuts &= fault != Fault::LastingCut;
        description.relies_on = assumptions(&description.survives);
    }

    /// Adds a kind of node.
    #[track_caller]
    pub fn add_kind(&mut self, kind: NodeKind) {
        if let Err(problem) = check_kind(&kind, &self.description.kinds) {
            panic!("the cluster {} makes no sense: {problem}", self.description.name);
        }
        self.edit().kinds.push(kind);
    }

    /// Changes the only kind of node. The code of the nodes is not affected, so this also works on
    /// a sealed definition.
    #[track_caller]
    pub fn edit_kind(&mut self, change: impl FnOnce(&mut NodeKind)) {
        let sealed_because = self.sealed_because.take();
        let mut kind = self.edit().kinds.pop().expect("a cluster has a kind of node");
        change(&mut kind);

        self.add_kind(kind);
        self.sealed_because = sealed_because;
    }

    /// Sets the workload of the scenarios that name none.
    #[track_caller]
    pub fn set_workload(&mut self, workload: &'static Workload) {
        let description = self.edit();
        description.default_workload = Some(workload.name);
        description.workloads.clear();
        if !WORKLOADS.contains(&workload) {
            description.workloads.push(workload);
        }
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
        self.edit().ablations.push(Ablation { name, about: without_it, violates: &[] });
    }

    /// Turns a safeguard off in the default scenario. The new change lists all safeguards that are
    /// off, because it replaces any earlier value of `without`.
    #[track_caller]
    pub fn turn_off(&mut self, name: &str) {
        let names = || self.description.ablations.iter().map(|safeguard| safeguard.name);
        let is_known = names().any(|known| known == name);
        assert!(is_known, "there is no safeguard `{name}`; {}", name_hint(name, names()));

        if !self.without.iter().any(|off| off == name) {
            self.without.push(name.to_owned());
        }
        self.changes.push(format!("without={}", json!(self.without)));
    }

    #[track_caller]
    fn check_is_new(&self, name: &str) {
        let Description { options, ablations, .. } = &*self.description;
        let is_taken = options.iter().any(|option| option.name == name)
            || ablations.iter().any(|safeguard| safeguard.name == name);
        assert!(!is_taken, "two settings are called `{name}`; rename one");
    }

    #[track_caller]
    pub fn add_invariant(&mut self, invariant: Invariant) {
        self.edit();
        self.invariants.push(invariant);
    }

    #[must_use]
    pub fn invariants(&self) -> &[Invariant] {
        &self.invariants
    }

    #[track_caller]
    pub fn add_checker<C: Checker + 'static>(
        &mut self,
        build: impl Fn() -> C + Send + Sync + 'static,
    ) {
        self.edit();
        self.checkers.push(Box::new(move || Box::new(build())));
    }

    /// The user's checkers for one run.
    pub fn checkers(&self) -> impl Iterator<Item = Box<dyn Checker>> {
        self.checkers.iter().map(|build| build())
    }
}

/// The assumptions that rule out the membership and disk faults that a cluster does not survive.
fn assumptions(survives: &[SwarmKind]) -> Vec<Assumption> {
    let mut assumptions = Vec::new();
    if !survives.contains(&SwarmKind::Reconfigure) {
        assumptions.push(Assumption::FixedMembers);
    }
    // A cluster that survives rollbacks assumes nothing about its disks.
    if survives.contains(&SwarmKind::Restore) {
        return assumptions;
    }

    assumptions.push(if survives.contains(&SwarmKind::Wipe) {
        Assumption::NoRestoredDisks
    } else if survives.contains(&SwarmKind::BitRot) {
        Assumption::NoWipedDisks
    } else {
        Assumption::DurableDisks
    });
    assumptions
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
            for fault in faults {
                self.definition.survive(fault);
            }
            self
        }

        /// Removes kinds of faults that the cluster need not survive, such as pauses for a protocol
        /// that relies on leases. Stepped runs need both partitions and pauses.
        pub fn assumes_no(
            mut self,
            faults: impl IntoIterator<Item = $crate::system::Fault>,
        ) -> Self {
            for fault in faults {
                self.definition.assume_no(fault);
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
            self.definition.edit().generation_name = name;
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
