//! The second half of a sweep: it groups the failures that the search has found, and explains the
//! example of each group.
//!
//! ```text
//!   search --> the sample of each cause --> the faults that each one needs --> groups
//!                                                                                |
//!                     the examples that are shown: shrunk, recorded, explained <-+
//! ```
//!
//! This can take far longer than the search, so nothing here runs before the search has ended, and
//! an example that nobody sees is not run again.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use elara_run::RunError;
use elara_run::report::RunReport;
use elara_run::systems::System;
use elara_scenario::Scenario;
use elara_simulation::world::fault::FaultClass;

use crate::causes::{CauseReport, Samples, Shown, group};
use crate::diagnosis::Effort;
use crate::failure::{fault_classes, has_faults};
use crate::failure_text::{Counterexample, FailureText};
use crate::shrink::{ShrinkOptions, ShrinkProgress, SmallestFailure};
use crate::summary::{Stopped, SweepReport};
use crate::sweep::AbortedSweep;

/// The result of a [search](super::search). Its failures are neither grouped nor explained yet.
pub struct Findings<'a> {
    /// The report, without `causes`.
    pub report: SweepReport,
    /// Why a seed, or a rerun of a failure, could not be run.
    pub error: Option<RunError>,
    pub(super) system: &'a dyn System,
    pub(super) scenario: &'a Scenario,
    pub(super) shrinks: bool,
    pub(super) samples: Samples<Sample>,
}

/// A failure among the first of its cause.
pub(super) struct Sample {
    run: RunReport,
    /// The smallest form of the run that is known.
    smallest: Option<SmallestFailure>,
    /// Whether shrinking it again would give nothing smaller.
    is_shrunk: bool,
}

impl Sample {
    pub const fn new(run: RunReport) -> Self {
        Self { run, smallest: None, is_shrunk: false }
    }

    /// Whether its run has a violation, and is not known to differ from its repetition.
    fn can_be_shrunk(&self) -> bool {
        self.run.conclusive_violations().next().is_some() && self.run.difference.is_none()
    }
}

impl Findings<'_> {
    /// Finds by shrinking which classes of faults each failure of the samples needs, so that two
    /// bugs with one cause form two groups. It does nothing unless the sweep
    /// [`shrinks`](super::SweepOptions::shrinks), and ends early if `options` say so.
    ///
    /// The worst failure is nearly always shown. So it comes first, and is shrunk to the end.
    pub fn find_needed_faults(&mut self, options: &ShrinkOptions<'_>) {
        if !self.shrinks || self.error.is_some() {
            return;
        }

        for (position, (failure, sample)) in self.samples.worst_first().into_iter().enumerate() {
            if !sample.can_be_shrunk() {
                continue;
            }

            let mut failures = self.report.failures.iter_mut();
            let reported = failures.find(|other| other.seed == failure.seed);
            let reported = reported.expect("each sample is a failure of the report");
            let goal = if position == 0 { Goal::Smallest } else { Goal::NoFaults };
            match needed_faults(self.system, self.scenario, sample, goal, options) {
                Ok(needs) => reported.needs = needs,
                Err(error) => {
                    self.error = Some(error);
                    return;
                }
            }
        }
    }

    /// Groups the failures, and explains the examples that are `shown`. The other examples keep the
    /// checkers' own words, as does one that cannot be run again.
    ///
    /// Once `options` end the shrinking, an example is as small as it has become by then. Of those
    /// that were not shrunk at all, only the worst is still run again for its explanation.
    ///
    /// # Errors
    /// The first error of the search or of a rerun, with the results so far.
    pub fn explain(
        mut self,
        shown: Shown,
        options: &ShrinkOptions<'_>,
    ) -> Result<SweepReport, AbortedSweep> {
        let groups = group(&mut self.report.failures, self.report.shard);
        let shown_seeds = shown.seeds_among(&groups);

        for CauseReport { runs, example, .. } in groups {
            let mut sample = self.samples.take(&example).expect("an example is in its sample");
            let mut text = FailureText::of(&sample.run, None);
            let is_worst = self.report.causes.is_empty();
            let is_too_late =
                || self.shrinks && !is_worst && sample.smallest.is_none() && (options.stop)();
            if shown_seeds.contains(&example.seed) && !is_too_late() {
                match self.explain_example(&mut sample, options) {
                    Ok(explained) => text = explained,
                    Err(error) => self.error = self.error.or(Some(error)),
                }
            }

            self.report.add_difference(&sample.run);
            self.report.examples.insert(example.seed, sample.run);
            self.report.causes.push(CauseReport::new(runs, example, text));
        }

        let Some(error) = self.error else { return Ok(self.report) };
        self.report.stopped = Some(Stopped::Error);
        Err(AbortedSweep { error, report: Box::new(self.report) })
    }

    /// The text of an example. If it is shrunk, the shrunk run is added to the report.
    fn explain_example(
        &mut self,
        sample: &mut Sample,
        options: &ShrinkOptions<'_>,
    ) -> Result<FailureText, RunError> {
        let Self { system, scenario, .. } = *self;
        let mut smallest = None;
        if self.shrinks && sample.can_be_shrunk() {
            if !sample.is_shrunk && !(options.stop)() {
                shrink_briefly(system, scenario, sample, options)?;
            }
            smallest = sample.smallest.take();
        }

        let Counterexample { text, shrunk } =
            Counterexample::of(system, scenario, &mut sample.run, smallest, options)?;
        self.report.shrunk.extend(shrunk.map(|shrunk| (sample.run.seed, shrunk)));
        Ok(text)
    }
}

/// Shrinks a sample briefly, and keeps the result in it, unless an earlier try has come further.
fn shrink_briefly(
    system: &dyn System,
    scenario: &Scenario,
    sample: &mut Sample,
    options: &ShrinkOptions<'_>,
) -> Result<(), RunError> {
    let run = &mut sample.run;
    if let Some(found) = SmallestFailure::of_run(system, scenario, run, options, Effort::Brief)?
        && sample.smallest.as_ref().is_none_or(|earlier| earlier.runs() <= found.runs())
    {
        sample.smallest = Some(found);
    }
    Ok(())
}

/// How far a sample is shrunk.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    /// Until no fault is left, if that is possible. Most samples are never shown.
    NoFaults,
    Smallest,
}

/// Shrinks a sample, and returns the classes of faults that it needs. They do not depend on the
/// goal, or on the moment at which shrinking is stopped: if that is too early, there is no answer.
fn needed_faults(
    system: &dyn System,
    scenario: &Scenario,
    sample: &mut Sample,
    goal: Goal,
    options: &ShrinkOptions<'_>,
) -> Result<Option<BTreeSet<FaultClass>>, RunError> {
    // The classes of the first form without a fault: none, or that of a stepped run's delays.
    let fault_free = OnceLock::new();
    let note = |run: &RunReport| {
        if !has_faults(run) {
            fault_free.get_or_init(|| fault_classes(run));
        }
    };
    note(&sample.run);

    let stop = || (goal == Goal::NoFaults && fault_free.get().is_some()) || (options.stop)();
    if !stop() {
        let watch = |progress: ShrinkProgress<'_>| {
            note(progress.run);
            (options.watch)(progress);
        };
        let until_goal = ShrinkOptions {
            pool: options.pool,
            stop: &stop,
            watch: &watch,
            ..ShrinkOptions::default()
        };
        shrink_briefly(system, scenario, sample, &until_goal)?;
        sample.is_shrunk = !stop();
    }

    if let Some(classes) = fault_free.into_inner() {
        return Ok(Some(classes));
    }
    // The faults of a run that is only partly shrunk may be needless.
    if !sample.is_shrunk {
        return Ok(None);
    }
    Ok(sample.smallest.as_ref().map(|smallest| fault_classes(smallest.run())))
}
