//! The checkers of a run: each observes the events that it needs, and returns a verdict at the end.
//!
//! Some checkers have an instance for each replication group. A checker awaits *convergence* if the
//! nodes must still reach some state by themselves, without the help of clients' requests.

use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};

use crate::invariant::{Inspection, Invariant};
use crate::metrics::Meter;
use crate::recorded::{HistoryChecker, Losses};
use crate::registry::{Build, RegistryEntry};
use crate::run_state::RunState;
use crate::{Awaited, Checker, CheckerOptions, Figure, Property, Verdict, Violation};

/// A built-in checker. Unlike a [`Checker`], it can read the shared [`RunState`], and its
/// property and interest are in the registry.
pub trait BuiltInChecker {
    /// Observes one event, which `run` does not include yet.
    ///
    /// # Errors
    /// The violation that this event proves. The checker then stops, unless it can continue.
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation>;

    /// Checks the memory of the nodes. It is called only for invariants.
    ///
    /// # Errors
    /// As [`observe`](Self::observe).
    fn inspect(&mut self, _inspection: &Inspection<'_>, _run: &RunState) -> Result<(), Violation> {
        Ok(())
    }

    /// Returns the verdict on the run, which ended at `end`. Not called if it has stopped.
    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict;

    /// See [`Checker::can_continue`].
    fn can_continue(&self) -> bool {
        false
    }

    /// See [`Checker::awaits`].
    fn awaits(&self, _now: Instant, _run: &RunState) -> Option<Awaited> {
        None
    }

    /// Whether it has not yet seen a claim that nodes make by themselves, sooner or later. If the
    /// property is required, the recovery phase waits for one.
    fn lacks_first_claim(&self) -> bool {
        false
    }

    /// Returns its measurements of the run so far.
    fn figures(&self) -> Vec<Figure> {
        Vec::new()
    }
}

/// For built-in checkers that are also public as a [`Checker`].
impl<C: Checker> BuiltInChecker for C {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        Checker::observe(self, event)
    }

    fn finish(&mut self, end: Instant, _: &RunState) -> Verdict {
        Checker::finish(self, end)
    }

    fn awaits(&self, now: Instant, _: &RunState) -> Option<Awaited> {
        Checker::awaits(self, now)
    }

    fn figures(&self) -> Vec<Figure> {
        Checker::figures(self)
    }
}

impl BuiltInChecker for Box<dyn Checker> {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        (**self).observe(event)
    }

    fn finish(&mut self, end: Instant, _: &RunState) -> Verdict {
        (**self).finish(end)
    }

    fn can_continue(&self) -> bool {
        (**self).can_continue()
    }

    fn awaits(&self, now: Instant, _: &RunState) -> Option<Awaited> {
        (**self).awaits(now)
    }

    fn figures(&self) -> Vec<Figure> {
        (**self).figures()
    }
}

/// Whether a violation may be one that does not count, so that its checker should continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Novelty {
    /// It is not known.
    New,
    /// It may be known or excused.
    Tolerated,
    /// It is known, and adds nothing to an earlier one of this run.
    Repeated,
}

type Triage = Box<dyn FnMut(&Property, &Violation) -> Novelty>;

/// A property, and the checker that tests it in one run.
pub struct Check {
    /// The property.
    pub property: Property,
    interest: Interest,
    /// One instance, or one for each group that has made a claim.
    instances: Vec<Box<dyn BuiltInChecker>>,
    /// Builds the instances that are still missing.
    build: Build,
    /// Whether it inspects the memory of the nodes.
    is_invariant: bool,
    /// Whether it is a measure that must grow under load.
    needs_load: bool,
    is_stopped: bool,
    /// Its verdict, if it has awaited convergence until the limit. It still observes the run, to
    /// show whether traffic helps.
    early_verdict: Option<Verdict>,
}

impl From<&RegistryEntry> for Check {
    fn from(&RegistryEntry { property, interest, build, .. }: &RegistryEntry) -> Self {
        Self::unbuilt(property, interest, build)
    }
}

impl From<Box<dyn Checker>> for Check {
    fn from(checker: Box<dyn Checker>) -> Self {
        Self::new(checker.property(), checker.interest(), Box::new(checker))
    }
}

impl From<&Invariant> for Check {
    fn from(invariant: &Invariant) -> Self {
        let needs_load = invariant.needs_load();
        let interest = if needs_load { Interest::FAULTS } else { Interest::NONE };
        let check = Self::new(invariant.property, interest, invariant.checker());
        Self { is_invariant: true, needs_load, ..check }
    }
}

impl Check {
    fn new(property: Property, interest: Interest, checker: Box<dyn BuiltInChecker>) -> Self {
        Self { instances: vec![checker], ..Self::unbuilt(property, interest, Build::Never) }
    }

    /// A check that has no instance of its checker yet.
    fn unbuilt(property: Property, interest: Interest, build: Build) -> Self {
        Self {
            property,
            interest,
            instances: Vec::new(),
            build,
            is_invariant: false,
            needs_load: false,
            is_stopped: false,
            early_verdict: None,
        }
    }

    /// A check of the whole history.
    #[must_use]
    pub fn of_history(property: Property, checker: HistoryChecker) -> Self {
        Self::new(property, Losses::INTEREST, Box::new(checker))
    }

    /// Passes an event to the checker. If each group has its own instance, a claim builds the
    /// missing ones up to that of its group. `run.group` is the index of the event's group.
    #[inline]
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        let Build::ForEachGroup(build) = self.build else {
            return self.instances[0].observe(event, run);
        };

        // A claim belongs to one group. All other events concern every group.
        if !matches!(event.fact, Fact::Claimed(_)) {
            return self.instances.iter_mut().try_for_each(|checker| checker.observe(event, run));
        }

        while self.instances.len() <= run.group {
            self.instances.push(build(&run.options));
        }
        self.instances[run.group].observe(event, run)
    }

    /// Stops the checker after its violation. It continues only if `triage` finds that the
    /// violation may be known or excused, and the checker is able to continue.
    #[cold]
    fn on_violation(&mut self, violation: &Violation, triage: &mut Triage) -> Novelty {
        let novelty = triage(&self.property, violation);
        self.is_stopped = novelty == Novelty::New || !self.instances[0].can_continue();
        novelty
    }

    /// Whether the checker still runs, and waits for the nodes to converge. A checker with an
    /// instance for each group never counts.
    fn awaits_convergence(&self, now: Instant, run: &RunState) -> bool {
        !self.is_stopped
            && !matches!(self.build, Build::ForEachGroup(_))
            && self.instances[0].awaits(now, run) == Some(Awaited::Convergence)
    }

    /// The worst verdict of all groups. It is vacuous only if no group had anything to check.
    fn finish(&mut self, end: Instant, run: &mut RunState) -> Verdict {
        if let Some(verdict) = self.early_verdict.take() {
            return verdict;
        }
        // Under a lasting partial cut, even a correct node may lag for ever, because it cannot hear
        // the leader.
        if run.recovery.has_partial_cut()
            && self.awaits_convergence(end, run)
            && let Some(faults) = run.recovery.lasting_faults()
        {
            return Verdict::Unknown(format!("the nodes need not converge while {faults}"));
        }

        let verdicts = self.instances.iter_mut().enumerate().map(|(group, checker)| {
            run.group = group;
            checker.finish(end, run)
        });

        let severity = |verdict: &Verdict| match verdict {
            Verdict::Vacuous(_) => 0,
            Verdict::Ok => 1,
            Verdict::Unknown(_) => 2,
            Verdict::Violation(_) => 3,
        };
        verdicts.max_by_key(severity).expect("a checker has at least one instance")
    }
}

/// The checkers of a run, built-in and custom.
pub struct Checkers {
    run: RunState,
    active: Vec<Check>,
    /// For each class of events, the indices of the checkers that observe it.
    by_class: [Vec<usize>; Interest::CLASSES],
    /// The indices of the checkers that inspect the memory of the nodes.
    invariants: Vec<usize>,
    /// All classes that some checker observes.
    pub interest: Interest,
    /// Classifies each violation during the run. By default all are new.
    pub triage: Triage,
}

impl Default for Checkers {
    fn default() -> Self {
        Self::new(CheckerOptions::new(3))
    }
}

impl Checkers {
    /// An empty set. Built-in checkers that are added later get these options.
    #[must_use]
    pub fn new(options: CheckerOptions) -> Self {
        Self {
            run: RunState::new(options),
            active: Vec::new(),
            by_class: Default::default(),
            invariants: Vec::new(),
            triage: Box::new(|_, _| Novelty::New),
            interest: Interest::NONE,
        }
    }

    /// Adds a checker.
    #[must_use]
    pub fn with(mut self, check: impl Into<Check>) -> Self {
        self.add(check.into());
        self
    }

    /// Not generic, so that it is compiled with this crate's optimisation, not with the caller's.
    fn add(&mut self, mut check: Check) {
        if let Build::Once(build) | Build::ForEachGroup(build) = check.build {
            check.instances.push(build(&self.run.options));
        }
        // Panics have no checker.
        if check.instances.is_empty() {
            return;
        }

        let index = self.active.len();
        self.interest = self.interest.and(check.interest);
        for class in check.interest.classes() {
            self.by_class[class].push(index);
        }
        if check.is_invariant {
            self.invariants.push(index);
        }
        self.active.push(check);
    }

    /// Why the recovery phase must go on, if a checker [awaits](Checker::awaits) anything. Of
    /// several reasons it returns the greatest: `Data`, then `Nodes`, then `Convergence`.
    pub fn awaited(&mut self, now: Instant) -> Option<Awaited> {
        let mut awaited = None;
        for check in &self.active {
            if check.is_stopped || check.early_verdict.is_some() {
                continue;
            }

            for (group, checker) in check.instances.iter().enumerate() {
                self.run.group = group;
                awaited = awaited.max(checker.awaits(now, &self.run));
            }

            // A required checker that stays without claims would make the run unknown, so wait.
            let needs_claim = check.property.is_required
                && check.instances.iter().any(|checker| checker.lacks_first_claim());
            if needs_claim {
                awaited = awaited.max(Some(Awaited::Nodes));
            }
        }
        awaited
    }

    /// The names of the checkers that await [convergence](Awaited::Convergence).
    #[must_use]
    pub fn unconverged(&self, now: Instant) -> Vec<&'static str> {
        let waiting = self.active.iter().filter(|check| check.awaits_convergence(now, &self.run));
        waiting.map(|check| check.property.name).collect()
    }

    /// Whether a measure of the nodes must grow under load.
    #[must_use]
    pub fn needs_load(&self) -> bool {
        self.active.iter().any(|check| check.needs_load && !check.is_stopped)
    }

    /// Whether such a measure has yet to grow.
    #[must_use]
    pub fn awaits_growth(&self, now: Instant) -> bool {
        let mut measures = self.active.iter().filter(|check| check.needs_load && !check.is_stopped);
        measures.any(|check| check.instances[0].awaits(now, &self.run).is_some())
    }

    /// Takes the final verdicts of the checkers that still await convergence, and stores them.
    /// Later requests of clients could repair the nodes, and hide that they did not converge by
    /// themselves.
    pub fn settle_convergence_verdicts(&mut self, now: Instant) {
        for check in &mut self.active {
            if check.awaits_convergence(now, &self.run) {
                check.early_verdict = Some(check.finish(now, &mut self.run));
            }
        }
    }

    /// Takes the violations that `settle_convergence_verdicts` has found, and stops their checkers.
    /// These violations stand however the run has ended since.
    pub fn take_early_violations(&mut self) -> Vec<(Property, Violation)> {
        let mut violations = Vec::new();
        for check in &mut self.active {
            let is_violation = |verdict: &mut Verdict| matches!(verdict, Verdict::Violation(_));
            if let Some(Verdict::Violation(found)) = check.early_verdict.take_if(is_violation) {
                violations.push((check.property, found));
                check.is_stopped = true;
            }
        }
        violations
    }

    /// Whether a lasting cut does more than isolate some nodes from the live ones.
    #[must_use]
    pub fn has_partial_cut(&self) -> bool {
        self.run.recovery.has_partial_cut()
    }

    /// Whether any checker inspects the memory of the nodes.
    #[must_use]
    #[inline]
    pub const fn has_invariants(&self) -> bool {
        !self.invariants.is_empty()
    }

    /// Shows the nodes to the invariants. Returns the new violations.
    #[inline]
    pub fn inspect(&mut self, inspection: &Inspection<'_>) -> Vec<(Property, Violation, Novelty)> {
        let mut violations = Vec::new();
        for &index in &self.invariants {
            let checker = &mut self.active[index];
            if !checker.is_stopped
                && let Err(violation) = checker.instances[0].inspect(inspection, &self.run)
            {
                let novelty = checker.on_violation(&violation, &mut self.triage);
                violations.push((checker.property, violation, novelty));
            }
        }
        violations
    }

    /// The names of all checkers.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.active.iter().map(|checker| checker.property.name)
    }

    /// Passes an event of this class to the checkers that observe it, and their violations to
    /// `on_violation`.
    pub fn observe(
        &mut self,
        event: &Event,
        class: Interest,
        mut on_violation: impl FnMut(Property, Violation, Novelty),
    ) {
        let Self { run, active, by_class, triage, .. } = self;

        // Faults and claims change the shared state. Faults are tracked even without checkers,
        // because the meter, which computes the run's metrics, needs the health of the cluster.
        let changes_state =
            class == Interest::FAULTS || (!active.is_empty() && class.intersects(Interest::CLAIMS));
        if changes_state {
            run.select_group(event);
        }

        for &index in &by_class[class.number()] {
            let checker = &mut active[index];
            if !checker.is_stopped
                && let Err(violation) = checker.observe(event, run)
            {
                let novelty = checker.on_violation(&violation, triage);
                on_violation(checker.property, violation, novelty);
            }
        }

        // The state is updated last, so that checkers can compare the event with the state before.
        if changes_state {
            run.observe(event);
        }
        if class.intersects(Meter::INTEREST) {
            run.meter.observe(event, run.recovery.health());
        }
    }

    /// The meter of the run. It gets the events that pass through [`observe`](Self::observe).
    pub const fn meter(&mut self) -> &mut Meter {
        &mut self.run.meter
    }

    /// Delays the period in which the scenario's `watch` checks a partitioned minority. The
    /// scenario counts its times from the end of the cluster's set-up, which has taken `by`.
    pub fn postpone_watch(&mut self, by: std::time::Duration) {
        if let Some(watch) = &mut self.run.options.watch {
            watch.from = watch.from + by;
            watch.to = watch.to + by;
        }
    }

    /// The measurements of all checkers that no violation has stopped. The others have not seen the
    /// whole run.
    #[must_use]
    pub fn figures(&self) -> Vec<Figure> {
        let running = self.active.iter().filter(|check| !check.is_stopped);
        running.flat_map(|check| &check.instances).flat_map(|checker| checker.figures()).collect()
    }

    /// The verdicts of all checkers that no violation has stopped.
    pub fn finish(&mut self, end: Instant) -> Vec<(Property, Verdict)> {
        let Self { run, active, .. } = self;
        let running = active.iter_mut().filter(|checker| !checker.is_stopped);
        running.map(|checker| (checker.property, checker.finish(end, run))).collect()
    }
}

#[cfg(test)]
mod tests {
    use elara_base::claim::Role;
    use elara_base::primitives::ids::GroupId;

    use super::*;
    use crate::testing::Script;

    /// The verdict of a checker if the events belong to these groups in turn.
    fn check(name: &str, script: &Script, groups: &[u32]) -> (Vec<Violation>, Verdict) {
        let mut checkers = Checkers::default().with(crate::testing::entry(name));
        let mut found = Vec::new();
        for (event, group) in script.events().iter().zip(groups.iter().cycle()) {
            let event = Event { group: GroupId(*group), ..event.clone() };
            checkers.observe(&event, event.fact.class(), |_, violation, _| found.push(violation));
        }

        let verdicts = checkers.finish(Instant::MAX);
        (found, verdicts.into_iter().next().map_or(Verdict::Ok, |(_, verdict)| verdict))
    }

    /// A group's instance is built at the group's first claim, so it has not observed the start of
    /// the nodes.
    #[test]
    fn conflicts_in_a_later_group_are_found() {
        let both = Script::new().recovering(0).recovering(1);
        let ahead = both.append(0, (1, 1), 11).apply(0, 1, 11).snapshot(0, (1, 1), 5);
        let behind = ahead.append(1, (1, 1), 22).apply(1, 1, 22);
        let (found, _) = check("state-machine-safety", &behind, &[1]);
        assert_eq!(found.len(), 1, "two commands at index 1");
    }

    #[test]
    fn each_group_has_its_own_leader() {
        let script = Script::new().role(0, 1, Role::Leader).role(1, 1, Role::Leader);
        assert_eq!(check("election-safety", &script, &[1, 2]), (Vec::new(), Verdict::Ok));
        assert_eq!(check("election-safety", &script, &[1, 1]).0.len(), 1);
    }
}
