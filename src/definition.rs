//! The part of a cluster's definition that Rust nodes and async services share, and the methods of
//! both builders.

use std::sync::Arc;
use std::time::Duration;

use elara_base::system::survived::{Fault, swarm_kinds};
use elara_base::system::{
    Ablation, Assumption, DefaultClients, Description, KnownBug, NodeKind, OptionKind,
    OptionSchema, SwarmKind,
};
use elara_checkers::Checker;
use elara_checkers::invariant::{Invariant, NodeType, StateFormat};
use elara_scenario::name_hint;
use elara_workloads::{WORKLOADS, Workload};

/// The operations of a cluster's clients: a workload such as `&REGISTER`, or the names of functions
/// such as `&["read", "bump"]`.
#[derive(Clone, Copy, Debug)]
pub enum Operations {
    /// A workload, with its checkers.
    Workload(&'static Workload),
    /// These functions, with equal weights. Any name that elara does not define is one of your own.
    Functions(&'static [&'static str]),
}

impl From<&'static Workload> for Operations {
    fn from(workload: &'static Workload) -> Self {
        Self::Workload(workload)
    }
}

impl<const N: usize> From<&'static [&'static str; N]> for Operations {
    fn from(functions: &'static [&'static str; N]) -> Self {
        Self::Functions(functions)
    }
}

/// The value of a plain parameter: a `Duration`, a `u64` or a `&'static str`.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Parameter {
    /// A duration above zero.
    Duration(Duration),
    /// A whole number.
    Number(u64),
    /// Any text.
    Text(&'static str),
}

impl From<Duration> for Parameter {
    fn from(duration: Duration) -> Self {
        Self::Duration(duration)
    }
}

impl From<u64> for Parameter {
    fn from(number: u64) -> Self {
        Self::Number(number)
    }
}

impl From<&'static str> for Parameter {
    fn from(text: &'static str) -> Self {
        Self::Text(text)
    }
}

/// Builds a checker for each run.
type CheckerFactory = dyn Fn() -> Box<dyn Checker> + Send + Sync;

/// All that a builder knows, except the code of the nodes.
#[doc(hidden)]
pub struct Definition {
    description: Arc<Description>,
    invariants: Vec<Invariant>,
    node_types: Vec<NodeType>,
    checkers: Vec<Box<CheckerFactory>>,
    pub state_format: StateFormat,
    /// If set, the definition is *sealed*: further changes would be ignored, so `edit` panics with
    /// this message.
    pub sealed_because: Option<&'static str>,
}

impl Definition {
    /// A cluster without any kind of node. `of_host` is the host's part of its description.
    #[must_use]
    pub fn new(of_host: Description, survives: &[Fault]) -> Self {
        let description = Description {
            has_default_scenario: true,
            lists_omissions: true,
            #[cfg(feature = "book")]
            catalog: elara_patterns::PATTERNS,
            kinds: Vec::new(),
            survives: Vec::new(),
            ..of_host
        };
        let mut definition = Self {
            description: Arc::new(description),
            invariants: Vec::new(),
            node_types: Vec::new(),
            checkers: Vec::new(),
            state_format: StateFormat::default(),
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
        description.survives.extend(swarm_kinds(fault, description.host));
        description.survives_lasting_cuts |= fault == Fault::LastingCut;
        description.relies_on = assumptions(&description.survives);
    }

    /// Removes a fault from those that the cluster survives.
    #[track_caller]
    pub fn assume_no(&mut self, fault: Fault) {
        let description = self.edit();
        let kinds = swarm_kinds(fault, description.host);
        description.survives.retain(|kind| !kinds.contains(kind));
        description.survives_lasting_cuts &= fault != Fault::LastingCut;
        description.relies_on = assumptions(&description.survives);
    }

    /// Adds a kind of node.
    #[track_caller]
    pub fn add_kind(&mut self, kind: NodeKind) {
        self.check_kind(&kind, &self.description.kinds);
        self.edit().kinds.push(kind);
    }

    /// Begins a change that the code of the nodes cannot notice. It also works on a sealed
    /// definition.
    pub fn edit_for_scenarios(&mut self) -> &mut Description {
        Arc::make_mut(&mut self.description)
    }

    /// Changes the only kind of node.
    #[track_caller]
    pub fn edit_kind(&mut self, change: impl FnOnce(&mut NodeKind)) {
        let mut kind = self.description.kinds[0];
        change(&mut kind);
        self.check_kind(&kind, &[]);
        self.edit_for_scenarios().kinds[0] = kind;
    }

    #[track_caller]
    fn check_kind(&self, kind: &NodeKind, earlier: &[NodeKind]) {
        if let Err(problem) = check_kind(kind, earlier) {
            panic!("the cluster {} makes no sense: {problem}", self.description.name);
        }
    }

    /// Sets the clients of the scenarios that state none.
    #[track_caller]
    pub fn set_clients(&mut self, operations: Operations) {
        assert!(
            matches!(self.description.default_clients, DefaultClients::None),
            "the cluster {} makes no sense: its clients are stated twice; name all their functions \
             at once, as in `&[\"read\", \"write\", \"bump\"]`",
            self.description.name
        );

        let description = self.edit();
        description.default_clients = match operations {
            Operations::Functions(functions) => DefaultClients::Functions(functions),
            Operations::Workload(workload) => {
                if !WORKLOADS.contains(&workload) {
                    description.workloads.push(workload);
                }
                DefaultClients::Workload(workload.name)
            }
        };
    }

    /// Adds checkers to those that the cluster promises.
    #[track_caller]
    pub fn promise(&mut self, checkers: &[&'static str]) {
        let description = self.edit();
        description.promises.get_or_insert_default().extend(checkers);
        description.promises_replace_level = true;
    }

    #[track_caller]
    pub fn add_fault_point(&mut self, name: &'static str) {
        let Description { fault_points, survives, .. } = self.edit();
        if fault_points.is_empty() {
            survives.push(SwarmKind::Point);
        }
        if !fault_points.contains(&name) {
            fault_points.push(name);
        }
    }

    #[track_caller]
    pub fn add_known_bug(
        &mut self,
        name: &'static str,
        checker: &'static str,
        matching: &'static str,
    ) {
        let known = &mut self.edit_for_scenarios().known;
        let is_taken = known.iter().any(|bug| bug.name == name);
        assert!(!is_taken, "two known bugs are called `{name}`; rename one");
        known.push(KnownBug { name, checker, matching });
    }

    /// Adds a setting that no seed varies.
    #[track_caller]
    pub fn add_parameter(&mut self, name: &'static str, default: Parameter) {
        self.check_is_new(name);
        let kind = match default {
            Parameter::Duration(Duration::ZERO) => panic!("`{name}` must be longer than zero"),
            Parameter::Duration(duration) => OptionKind::Duration(duration),
            Parameter::Number(number) => OptionKind::Number(number),
            Parameter::Text(text) => OptionKind::Text(text),
        };

        let about = "a parameter of the nodes";
        self.edit().options.push(OptionSchema { name, kind, about, exceeds: &[] });
    }

    /// Adds a setting that seeds vary.
    #[track_caller]
    pub fn add_option(&mut self, name: &'static str, kind: OptionKind) {
        self.check_is_new(name);
        let is_empty = matches!(kind, OptionKind::Limit(0) | OptionKind::Choice([]));
        assert!(!is_empty, "`{name}` has no value; a limit is at least 1, and a choice has a word");

        let about = "a setting that the seeds vary";
        self.edit().drawn_options.push(name);
        self.edit().options.push(OptionSchema { name, kind, about, exceeds: &[] });
    }

    #[track_caller]
    pub fn add_safeguard(&mut self, name: &'static str, without_it: &'static str) {
        self.check_is_new(name);
        self.edit().ablations.push(Ablation { name, about: without_it, violates: &[] });
    }

    /// Turns a safeguard off in the scenarios that do not say which are off.
    #[track_caller]
    pub fn turn_off(&mut self, name: &str) {
        let names = self.description.ablations.iter().map(|safeguard| safeguard.name);
        let Some(name) = names.clone().find(|known| *known == name) else {
            panic!("there is no safeguard `{name}`; {}", name_hint(name, names));
        };

        let off = &mut self.edit().default_without;
        if !off.contains(&name) {
            off.push(name);
        }
    }

    #[track_caller]
    fn check_is_new(&self, name: &str) {
        let Description { options, ablations, .. } = &*self.description;
        let is_taken = options.iter().any(|option| option.name == name)
            || ablations.iter().any(|safeguard| safeguard.name == name);
        assert!(!is_taken, "two settings are called `{name}`; rename one");
    }

    #[track_caller]
    pub fn add_invariant(&mut self, mut invariant: Invariant) {
        self.edit();
        invariant.node_types.clone_from(&self.node_types);
        self.invariants.push(invariant);
    }

    /// Lets the invariants select the nodes of this type.
    pub fn add_node_type(&mut self, node_type: NodeType) {
        if self.node_types.contains(&node_type) {
            return;
        }

        self.node_types.push(node_type);
        for invariant in &mut self.invariants {
            invariant.node_types.push(node_type);
        }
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
        /// true. It sees the nodes that the recovery phase has healed. It must do so whichever
        /// actions have happened, even none.
        ///
        /// The run ends once it has held for half a second, and one seed in eight waits for a
        /// twelfth of `recovery` or for the nodes' timers. It is violated if that does not happen
        /// within `recovery`.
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
        /// the verdict on a test or a sweep is *unknown*.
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
        /// of the usual ones and that of the clients' workload. Further calls add to them. If one
        /// has nothing to check, the run is *unknown*.
        /// [The reference] says which claims they need.
        ///
        /// [The reference]: https://docs.rs/crate/elara/latest/source/docs/reference/claims.md
        pub fn promises(mut self, checkers: &[&'static str]) -> Self {
            self.definition.promise(checkers);
            self
        }

        /// Marks a bug as known, so that a search goes on past it. Its failures are counted under
        /// `name`, and fail no test. They are those of `checker`, such as an invariant or `panic`,
        /// for which the regular expression `matching` is found in your code's own words: the `Err`
        /// of the invariant, or the message of the panic. `""` is found in any.
        ///
        /// Match as narrowly as you can, because another bug with that message is hidden too.
        ///
        /// # Panics
        /// If another known bug has this name.
        #[track_caller]
        pub fn known(
            mut self,
            name: &'static str,
            checker: &'static str,
            matching: &'static str,
        ) -> Self {
            self.definition.add_known_bug(name, checker, matching);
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

        /// Turns a [safeguard](Self::safeguard) off, which plants its bug, unless a scenario has
        /// its own key `without`. Call it again to turn off another one too.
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

        /// Declares a plain parameter with its default, such as a timeout. No seed varies it, but
        /// a scenario, `--set` and `--vary` can, as `system.options.NAME`. Nodes read it with
        /// `config.duration(name)`, `config.number(name)` or `config.text(name)`.
        ///
        /// # Panics
        /// If another setting has this name, or `default` is a duration of zero.
        #[track_caller]
        pub fn parameter(
            mut self,
            name: &'static str,
            default: impl Into<$crate::system::Parameter>,
        ) -> Self {
            self.definition.add_parameter(name, default.into());
            self
        }

        /// Declares a place at which the code asks `fault_point(name)` whether it should fail.
        pub fn fault_point(mut self, name: &'static str) -> Self {
            self.definition.add_fault_point(name);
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
        /// A test of another scenario names the changes that it lacks as "Not tested".
        pub fn set(mut self, change: impl Into<String>) -> Self {
            self.definition.edit_for_scenarios().default_changes.push(change.into());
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
