//! Progress under load: a measure of each node, such as its height, must grow while actions go on.
//!
//! An `eventually` is judged at rest, where a node that starves under load catches up. Here the
//! recovery phase keeps up a load, takes the measures once it has lasted for a while, and ends it
//! when each has grown or the limit `recovery` has passed.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use elara_base::node::hosted::panic_text;
use elara_base::node::turn;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Milestone};
use elara_base::words::{format_duration, join_list};

use crate::checker_set::BuiltInChecker;
use crate::invariant::{Inspection, StateDump, with_clock_of};
use crate::run_state::RunState;
use crate::{Awaited, Verdict, Violation, ViolationKind};

/// The measure of a node's memory; `None` if that node need not grow.
pub(super) type Measure = dyn Fn(&dyn Any) -> Option<u64> + Send + Sync;

pub(super) struct GrowthChecker {
    name: &'static str,
    measure: Arc<Measure>,
    /// Since when growth is awaited, while it is.
    since: Option<Instant>,
    /// The first measure since then of each node that has one.
    marks: SortedMap<NodeId, Mark>,
    has_grown: bool,
    /// The latest states in which a node had not grown.
    dump: Option<Box<StateDump>>,
    /// When a node had last not grown.
    dump_time: Option<Instant>,
}

#[derive(Clone, Copy)]
struct Mark {
    value: u64,
    is_exceeded: bool,
}

impl GrowthChecker {
    pub fn new(name: &'static str, measure: Arc<Measure>) -> Self {
        Self {
            name,
            measure,
            since: None,
            marks: SortedMap::new(),
            has_grown: false,
            dump: None,
            dump_time: None,
        }
    }

    /// The nodes that have not grown yet, with the measures that they must exceed.
    fn stuck(&self) -> impl Iterator<Item = (NodeId, u64)> {
        let stuck = self.marks.iter().filter(|(_, mark)| !mark.is_exceeded);
        stuck.map(|(node, mark)| (*node, mark.value))
    }

    /// Calls the measure, with the node's clocks. As with any invariant, its panic is a violation.
    fn measure_of(
        &self,
        node: NodeId,
        memory: &dyn Any,
        inspection: &Inspection<'_>,
    ) -> Result<Option<u64>, Violation> {
        let measure = || with_clock_of(inspection.world, node, || (self.measure)(memory));
        catch_unwind(AssertUnwindSafe(measure)).map_err(|panic| {
            let said = panic_text(&*panic);
            let message = format!("`{}` panics for {node}: {said}", self.name);
            let violation = Violation::new(inspection.moment.at, message).quoting(said);
            Violation {
                dump: (inspection.dump)(),
                dump_time: Some(inspection.moment.at),
                ..violation
            }
        })
    }

    /// Judges the load that ends now.
    fn judge(&mut self, now: Instant, run: &RunState) -> Result<(), Violation> {
        let Some(since) = self.since.take() else { return Ok(()) };
        let stuck: Vec<_> = self.stuck().map(|(node, at)| format!("{at} at {node}")).collect();
        if stuck.is_empty() {
            self.has_grown |= !self.marks.is_empty();
            return Ok(());
        }

        let setting = match run.recovery.lasting_faults() {
            None => "after the faults".to_owned(),
            Some(faults) => format!("while {faults}"),
        };
        // The measures are all that the user's code says here.
        let problem = format!(
            "has not grown beyond {} for {} under load {setting}",
            join_list(stuck),
            format_duration(now.since(since))
        );
        let violation = Violation::new(now, format!("`{}` {problem}", self.name));
        let violation = violation.quoting(problem).with_kind(ViolationKind::Liveness);
        Err(Violation { dump: self.dump.take(), dump_time: self.dump_time, ..violation })
    }
}

impl BuiltInChecker for GrowthChecker {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        match event.fact {
            Fact::Recovery(Milestone::GrowthAwaited) => {
                self.since = Some(event.at);
                self.marks.clear();
                Ok(())
            }
            Fact::Recovery(Milestone::LoadEnded) => self.judge(event.at, run),
            _ => Ok(()),
        }
    }

    fn inspect(&mut self, inspection: &Inspection<'_>, run: &RunState) -> Result<(), Violation> {
        if self.since.is_none() {
            return Ok(());
        }
        turn::enter_invariant(self.name);

        // A node that is gone, or no longer has a measure, need not grow. If it returns, it may
        // begin anew, with a lower one.
        let mut marks = SortedMap::new();
        for &(node, memory) in inspection.nodes.all() {
            if run.recovery.live_since(node).is_some()
                && let Some(value) = self.measure_of(node, memory, inspection)?
            {
                let mut mark =
                    *self.marks.get(&node).unwrap_or(&Mark { value, is_exceeded: false });
                mark.is_exceeded |= value > mark.value;
                marks.insert(node, mark);
            }
        }
        self.marks = marks;

        if self.stuck().next().is_some() {
            self.dump = (inspection.dump)().or(self.dump.take());
            self.dump_time = Some(inspection.moment.at);
        }
        Ok(())
    }

    fn awaits(&self, _: Instant, _: &RunState) -> Option<Awaited> {
        (self.since.is_some() && self.stuck().next().is_some()).then_some(Awaited::Nodes)
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(self.has_grown, "no node had this measure under load")
    }
}
