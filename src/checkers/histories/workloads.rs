//! The checkers of Maelstrom's workloads, for runs of programs and for [recorded](crate::recorded::replay) histories.

use std::time::Duration;

use crate::history::{HistoryEvent, Phase, Value, functions};
use crate::kernel::sorted::{SortedMap, SortedSet};
use crate::kernel::time::Instant;
use crate::recorded::Settling;
use crate::trace::{Event, Fact, Interest};
use crate::{Checker, QuietPeriod, Verdict, Violation};

/// The time after which an acknowledged update must be visible to all reads in the quiet phase.
pub const CONVERGES_WITHIN: Duration = Duration::from_secs(5);

fn history_event(event: &Event) -> Option<&HistoryEvent> {
    match &event.fact {
        Fact::History(event) => Some(event),
        _ => None,
    }
}

/// Checks that a response contains the value of its request.
#[derive(Debug, Default)]
pub struct Echo {
    requests: SortedMap<u64, Value>,
    answers: u64,
}

impl Checker for Echo {
    fn name(&self) -> &'static str {
        "echo"
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let Some(history) =
            history_event(event).filter(|history| history.operation.function == "echo")
        else {
            return Ok(());
        };
        let expected = match history.phase {
            Phase::Invoke => self.requests.insert(history.process, history.operation.value.clone()),
            _ => self.requests.remove(&history.process),
        };
        let Some(expected) = expected.filter(|_| history.phase == Phase::Ok) else { return Ok(()) };
        self.answers += 1;
        if expected == history.operation.value {
            return Ok(());
        }
        let message =
            format!("{} asked for {expected} and got {}", history.actor(), history.operation.value);
        Err(Violation::new(event.at, message).because(event).about(history.request))
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(self.answers > 0, "no `echo` was answered")
    }
}

/// Checks that no id is generated twice.
#[derive(Debug, Default)]
pub struct Unique {
    seen: SortedMap<Value, Event>,
}

impl Checker for Unique {
    fn name(&self) -> &'static str {
        "unique-ids"
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let generated = |history: &&HistoryEvent| {
            history.operation.function == "generate" && history.phase == Phase::Ok
        };
        let Some(history) = history_event(event).filter(generated) else { return Ok(()) };
        let id = history.operation.value.clone();
        let Some(before) = self.seen.insert(id.clone(), event.clone()) else { return Ok(()) };
        let violation = Violation::new(event.at, format!("the id {id} was generated twice"));
        let other = history_event(&before).expect("only history events are kept").request;
        Err(violation.because_both(&before, event).about(history.request).about(other))
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(!self.seen.is_empty(), "no id was generated")
    }
}

#[derive(Debug)]
struct Update {
    value: Value,
    acknowledged: Option<Event>,
}

/// Tracks the updates of a run, and the reads that must show them.
#[derive(Debug, Default)]
struct Updates {
    quiet: QuietPeriod,
    /// For a recorded history, which has no events for `quiet`.
    recorded: Option<Settling>,
    all: Vec<Update>,
    /// The pending operation of each client process: the index of its update, or the start of its read.
    pending: SortedMap<u64, Result<usize, Instant>>,
    /// The number of reads that started after the first [`CONVERGES_WITHIN`] of the quiet phase.
    reads: u64,
}

impl Updates {
    /// Handles an event. If it completes a read, returns the read and its start time.
    fn observe<'a>(
        &mut self,
        function: &str,
        event: &'a Event,
    ) -> Option<(&'a HistoryEvent, Instant)> {
        let Some(history) = history_event(event) else {
            self.quiet.observe(event);
            return None;
        };
        let is_update = history.operation.function == function;
        if history.phase == Phase::Invoke {
            if is_update {
                self.all
                    .push(Update { value: history.operation.value.clone(), acknowledged: None });
            }
            let entry = if is_update { Ok(self.all.len() - 1) } else { Err(event.at) };
            self.pending.insert(history.process, entry);
            return None;
        }
        match (self.pending.remove(&history.process)?, history.phase) {
            (Ok(index), Phase::Ok) => self.all[index].acknowledged = Some(event.clone()),
            // A failed update has no effect, so no read may show it.
            (Ok(index), Phase::Fail) => self.all[index].value = Value::Nil,
            (Err(started), Phase::Ok) if history.operation.function == functions::READ => {
                self.reads += u64::from(self.is_late(history, started));
                return Some((history, started));
            }
            _ => {}
        }
        None
    }

    /// Whether a read that started at this time must show the earliest updates.
    fn is_late(&self, read: &HistoryEvent, started: Instant) -> bool {
        match &self.recorded {
            Some(settling) => settling.must_show(Instant::ZERO, read, started),
            None => self.quiet.overdue(Instant::ZERO, CONVERGES_WITHIN, started),
        }
    }

    /// The acknowledgement of an update, if a read that started at this time must show it. While a node is down, no read
    /// has to: that node may be the only one with the update. After its restart, the update needs time to spread.
    fn due<'a>(
        &self,
        update: &'a Update,
        read: &HistoryEvent,
        started: Instant,
    ) -> Option<&'a Event> {
        if let Some(settling) = &self.recorded {
            return update
                .acknowledged
                .as_ref()
                .filter(|it| settling.must_show(it.at, read, started));
        }
        let since = |event: &Event| event.at.max(self.quiet.last_node_back());
        let is_due = |event: &&Event| self.quiet.overdue(since(event), CONVERGES_WITHIN, started);
        update.acknowledged.as_ref().filter(|event| !self.quiet.is_any_node_away() && is_due(event))
    }

    fn finish(&self) -> Verdict {
        let why = match self.recorded {
            Some(Settling::FinalReads(_)) => "there was no update, or no final read was answered",
            _ => "there was no update, or no read after the first 5 s of the quiet phase",
        };
        Verdict::ok_if(self.reads > 0 && !self.all.is_empty(), why)
    }
}

/// Checks that a read shows only added elements, and in the quiet phase all acknowledged ones.
#[derive(Debug)]
pub struct Union {
    name: &'static str,
    function: &'static str,
    updates: Updates,
}

impl Union {
    /// A checker named `name`, for elements that `function` adds.
    #[must_use]
    pub fn of(name: &'static str, function: &'static str) -> Self {
        Self { name, function, updates: Updates::default() }
    }

    /// The same checker, for a recorded history.
    #[must_use]
    pub fn recorded(mut self, settling: Settling) -> Self {
        self.updates.recorded = Some(settling);
        self
    }
}

impl Checker for Union {
    fn name(&self) -> &'static str {
        self.name
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY.and(Interest::FAULTS)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let Some((read, started)) = self.updates.observe(self.function, event) else {
            return Ok(());
        };
        let returned: SortedSet<Value> = match &read.operation.value {
            Value::List(values) => values.iter().cloned().collect(),
            _ => SortedSet::new(),
        };
        let violation_with =
            |message: String| Violation::new(event.at, message).about(read.request);
        let added: SortedSet<&Value> =
            self.updates.all.iter().map(|update| &update.value).collect();
        if let Some(invented) = returned.iter().find(|value| !added.contains(value)) {
            let message = format!("{} reads {invented}, which nobody added", read.actor());
            return Err(violation_with(message).because(event));
        }
        let mut unseen = self.updates.all.iter().filter(|update| !returned.contains(&update.value));
        match unseen
            .find_map(|update| Some((&update.value, self.updates.due(update, read, started)?)))
        {
            None => Ok(()),
            Some((missing, acknowledged)) => {
                let message =
                    format!("{} does not read {missing}, which was acknowledged", read.actor());
                Err(violation_with(message).because_both(acknowledged, event))
            }
        }
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        self.updates.finish()
    }
}

/// Checks that a read shows the sum of all additions, if it starts after the first 5 s of the quiet phase.
#[derive(Debug, Default)]
pub struct Sum {
    updates: Updates,
}

impl Sum {
    /// The checker for a recorded history.
    #[must_use]
    pub fn recorded(settling: Settling) -> Self {
        Self { updates: Updates { recorded: Some(settling), ..Updates::default() } }
    }
}

impl Checker for Sum {
    fn name(&self) -> &'static str {
        "sum"
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY.and(Interest::FAULTS)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let Some((read, started)) = self.updates.observe("add", event) else { return Ok(()) };
        if !self.updates.is_late(read, started) {
            return Ok(());
        }
        let (mut lowest, mut highest) = (0_i128, 0_i128);
        for update in &self.updates.all {
            let delta = i128::from(update.value.as_int().unwrap_or_default());
            let is_certain = self.updates.due(update, read, started).is_some();
            lowest += if is_certain { delta } else { delta.min(0) };
            highest += if is_certain { delta } else { delta.max(0) };
        }
        let returned = &read.operation.value;
        if returned.as_int().is_some_and(|sum| (lowest..=highest).contains(&sum.into())) {
            return Ok(());
        }
        let expected =
            if lowest == highest { lowest.to_string() } else { format!("{lowest} to {highest}") };
        let message = format!("{} reads {returned}, but the sum is {expected}", read.actor());
        Err(Violation::new(event.at, message).because(event).about(read.request))
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        self.updates.finish()
    }
}
