//! Measures the service that clients get.
//!
//! All figures have one *window*. The first election is no outage, so the window opens with the
//! first answer or the first fault. But a node may answer reads before it has a leader. So if the
//! first update has waited for half of the window so far, its answer opens the window anew. It
//! closes with the *load*, the workload before the recovery phase. Only an outage is followed
//! beyond that.
//!
//! An operation is *due* at its intended start. If clients send at a fixed rate, a schedule sets
//! that time, and a client that is still busy invokes the operation later, or never.

use std::collections::BTreeMap;
use std::time::Duration;

use elara_base::history::{EndedBy, Fails, FunctionName, HistoryEvent, Phase, functions};
use elara_base::primitives::ids::ClientId;
use elara_base::primitives::time::{Instant, nanos};
use elara_base::trace::Health;
use elara_base::words::format_duration;

use crate::metrics::histogram::Histogram;
use crate::metrics::outages::{CallOutcome, OutageFinder};
use crate::metrics::{
    FunctionMetrics, Latency, LatencyScope, Metrics, Ratio, ServiceMetrics, TimeSpan,
};

/// After the load, the wait of a single client is an outage if it exceeds its timeout by this much.
/// A lost message costs less.
const LONE_WAIT_MARGIN: Duration = Duration::from_secs(1);

/// Whether an operation has succeeded, or has failed because of the state, as a CAS can.
#[must_use]
pub fn is_answer(event: &HistoryEvent) -> bool {
    let may_fail = || event.operation.function.definition().fails != Fails::Never;
    match event.phase {
        Phase::Ok => true,
        Phase::Fail => event.ended_by == EndedBy::Answer && may_fail(),
        Phase::Invoke | Phase::Info => false,
    }
}

/// The clients of a run, without its administrators.
#[derive(Clone, Debug, Default)]
pub struct MeasuredClients {
    /// The name and the size of each group, in the order of the clients' ids.
    pub groups: Vec<(String, u32)>,
    /// The time after an operation's intended start from which an answer is too late.
    pub timeout: Duration,
    /// Whether they send at a fixed rate.
    pub has_rate: bool,
}

/// The time of an operation, relative to the faults.
#[derive(Clone, Copy, Debug)]
enum FaultPhase {
    Before,
    During,
    After,
}

#[derive(Clone, Debug, Default)]
struct Counts {
    operations: u64,
    /// The weight of all operations, and of those that were answered in time.
    weight: u64,
    answered_weight: u64,
    successes: u64,
    refused_writes: u64,
    /// By [`FaultPhase`].
    latencies: [Histogram; 3],
}

impl Counts {
    fn merge(&mut self, other: &Self) {
        self.operations += other.operations;
        self.weight += other.weight;
        self.answered_weight += other.answered_weight;
        self.refused_writes += other.refused_writes;
        self.successes += other.successes;

        for (sum, latencies) in self.latencies.iter_mut().zip(&other.latencies) {
            sum.merge(latencies);
        }
    }
}

/// The outages of all operations, and of those that are not reads.
#[derive(Clone, Copy, Debug, Default)]
struct Outages {
    all: OutageFinder,
    writes: OutageFinder,
}

impl Outages {
    fn update_both(&mut self, update: impl Fn(&mut OutageFinder)) {
        update(&mut self.all);
        update(&mut self.writes);
    }
}

/// The figures of one group of clients.
#[derive(Clone, Debug, Default)]
struct GroupMeter {
    counts: Counts,
    outages: Outages,
}

/// An operation that was invoked before the end of the load.
#[derive(Clone, Copy, Debug)]
struct Call {
    /// Its intended start.
    due: Instant,
    is_read: bool,
    /// An index into [`ServiceMeter::functions`].
    function: usize,
}

/// The figures of one kind of operation.
#[derive(Debug)]
struct FunctionMeter {
    name: FunctionName,
    outages: OutageFinder,
    latencies: Histogram,
}

#[derive(Clone, Debug, Default)]
struct ClientState {
    group: usize,
    current: Option<Call>,
    /// Whether its pending operation of the recovery phase is a read; `None` without one.
    is_late_call_read: Option<bool>,
    /// The end of its last measured operation.
    last_end: Option<Instant>,
    /// At a fixed rate: its operations whose latency still grows.
    unanswered: Vec<Call>,
}

/// Measures the operations of clients.
#[derive(Debug, Default)]
pub struct ServiceMeter {
    options: MeasuredClients,
    clients: Vec<ClientState>,
    groups: Vec<GroupMeter>,
    outages: Outages,
    functions: Vec<FunctionMeter>,
    /// The start of the window.
    pub(crate) start: Option<Instant>,
    /// Whether the start can no longer move: an update was answered, or a fault has begun.
    is_start_final: bool,
    /// Whether an update has succeeded in the recovery phase; `None` if none was tried.
    has_updated_in_recovery: Option<bool>,
    /// The end of the latest fault; [`Instant::MAX`] during a fault, and `None` before the first.
    last_fault_end: Option<Instant>,
    invocations: u64,
    /// The operations that were due before the recovery phase, and never invoked.
    pub(crate) missed_before_recovery: u64,
    pub(crate) recovery_phase: Option<Instant>,
    /// The start of the latest fault that the recovery phase has ended before its time.
    shortened_fault: Option<Instant>,
}

impl ServiceMeter {
    pub(super) fn new(options: MeasuredClients) -> Self {
        let mut clients = Vec::new();
        for (group, (_, size)) in options.groups.iter().enumerate() {
            let client = ClientState { group, ..ClientState::default() };
            clients.extend(std::iter::repeat_n(client, *size as usize));
        }

        let groups = vec![GroupMeter::default(); options.groups.len()];
        Self { options, clients, groups, ..Self::default() }
    }

    /// Records that a fault has begun, resumed or ended.
    pub(super) fn on_fault_change(&mut self, at: Instant, health: &Health) {
        if self.start.is_none() {
            self.open_window(at);
        }
        self.is_start_final = true;
        self.last_fault_end = Some(health.fault_free_since(at).unwrap_or(Instant::MAX));
    }

    /// Records an operation that was never invoked. It was scheduled for `due`, but its client was
    /// still busy when the schedule ended at `now`. It counts as unanswered, and its latency is the
    /// time from `due` to `now`.
    pub fn on_missed(&mut self, client: ClientId, due: Instant, now: Instant) {
        if !self.is_measured(due) {
            return;
        }

        let group = self.clients[client.index()].group;
        let counts = &mut self.groups[group].counts;
        counts.operations += 1;
        // At a fixed rate, each operation has the weight 1.
        counts.weight += 1;
        if self.recovery_phase.is_none_or(|recovery| due < recovery) {
            self.missed_before_recovery += 1;
        }
        self.add_latency(group, due, now);
    }

    /// Closes the window.
    pub(super) fn end_load(&mut self, at: Instant) {
        self.recovery_phase = Some(at);
        let lone_wait = self.options.timeout.saturating_add(LONE_WAIT_MARGIN);

        let clients = self.clients.len() as u32;
        for function in &mut self.functions {
            function.outages.end_load(at, clients, lone_wait);
        }
        self.outages.update_both(|finder| finder.end_load(at, clients, lone_wait));
        for (group, (_, size)) in self.groups.iter_mut().zip(&self.options.groups) {
            group.outages.update_both(|finder| finder.end_load(at, *size, lone_wait));
        }
    }

    /// Records that the recovery phase has ended a fault early. The fault began at `from`.
    pub fn on_shortened_fault(&mut self, from: Instant) {
        self.shortened_fault = self.shortened_fault.max(Some(from));
    }

    /// Records that a client has given up in the recovery phase. If all updates in that phase have
    /// failed, the time since the last successful update counts as a write outage.
    pub(super) fn on_unserved(&mut self, at: Instant) {
        if self.has_updated_in_recovery == Some(false) {
            for group in &mut self.groups {
                group.outages.writes.on_lasting_failure(at);
            }
            self.outages.writes.on_lasting_failure(at);
        }
    }

    /// Opens the window at the first answer, and again at the first update if that has waited for
    /// half of the window.
    fn on_answer(&mut self, at: Instant, call: Call) {
        let is_first_update = !call.is_read && !self.is_start_final;
        self.is_start_final |= !call.is_read;

        let update_wait = || self.outages.writes.current_wait(at);
        let opens =
            self.start.is_none_or(|start| is_first_update && 2 * update_wait() >= at.since(start));
        if opens && self.recovery_phase.is_none() {
            self.open_window(at);
        }
    }

    /// Opens the window, and forgets all before it.
    fn open_window(&mut self, at: Instant) {
        self.start = Some(at);
        for client in &mut self.clients {
            client.unanswered.clear();
            client.last_end = None;
        }

        self.outages.update_both(|finder| finder.restart(at));
        for group in &mut self.groups {
            group.counts = Counts::default();
            group.outages.update_both(|finder| finder.restart(at));
        }
        for function in &mut self.functions {
            function.outages.restart(at);
            function.latencies = Histogram::default();
        }
    }

    /// Whether an operation that is due at this time is in the window. Until the window opens, all
    /// operations are.
    fn is_measured(&self, due: Instant) -> bool {
        self.start.is_none_or(|start| start <= due)
    }

    pub(super) fn observe(&mut self, event: &HistoryEvent) {
        // Administrators come after the measured clients.
        if event.client.index() >= self.clients.len() {
            return;
        }

        if self.recovery_phase.is_some() && !event.operation.is_read() {
            *self.has_updated_in_recovery.get_or_insert(false) |= event.phase == Phase::Ok;
        }
        if event.phase == Phase::Invoke {
            self.on_invocation(event);
        } else {
            self.on_completion(event);
        }
    }

    fn on_invocation(&mut self, event: &HistoryEvent) {
        let function = event.operation.function;
        // `run` executes a command. Its duration is work, not a wait for the service.
        if function == functions::RUN {
            return;
        }
        // As in Maelstrom, a commit of offsets counts as a part of the poll before it.
        self.invocations += u64::from(function != functions::COMMIT_OFFSETS);

        let client = event.client.index();
        let is_read = event.operation.is_read();
        if self.recovery_phase.is_none() {
            let function = self.function_index(function);
            self.clients[client].current = Some(Call { due: event.due(), is_read, function });
        } else {
            self.clients[client].is_late_call_read = Some(is_read);
        }
        self.update_outages(event, is_read, |finder| finder.on_invocation(event.at));
    }

    /// Ends a client's pending operation, and adds it to the outages, counts and latencies.
    fn on_completion(&mut self, event: &HistoryEvent) {
        let client = event.client.index();
        let outcome = match event.phase {
            Phase::Ok => CallOutcome::Success,
            _ if is_answer(event) => CallOutcome::Conflict,
            _ => CallOutcome::Unanswered,
        };
        let complete = |finder: &mut OutageFinder| finder.on_completion(event.at, outcome);

        // An operation of the recovery phase counts only for the outages.
        if let Some(is_read) = self.clients[client].is_late_call_read.take() {
            self.update_outages(event, is_read, complete);
            return;
        }

        let Some(call) = self.clients[client].current.take() else { return };
        if outcome != CallOutcome::Unanswered {
            self.on_answer(event.at, call);
        }
        self.update_outages(event, call.is_read, complete);
        self.count(client, call, event.at, outcome);

        let is_refused = outcome == CallOutcome::Unanswered && event.phase == Phase::Fail;
        if is_refused && !call.is_read && self.is_measured(call.due) {
            let group = self.clients[client].group;
            self.groups[group].counts.refused_writes += 1;
        }
    }

    /// The index of a function's meter, which is added if it is missing.
    fn function_index(&mut self, name: FunctionName) -> usize {
        if let Some(index) = self.functions.iter().position(|known| known.name == name) {
            return index;
        }

        let outages = OutageFinder::default();
        self.functions.push(FunctionMeter { name, outages, latencies: Histogram::default() });
        self.functions.len() - 1
    }

    /// Applies `update` to each finder of outages that covers this operation.
    fn update_outages(
        &mut self,
        event: &HistoryEvent,
        is_read: bool,
        update: impl Fn(&mut OutageFinder),
    ) {
        let name = event.operation.function;
        if let Some(function) = self.functions.iter_mut().find(|known| known.name == name) {
            update(&mut function.outages);
        }

        let update_outages = |outages: &mut Outages| {
            update(&mut outages.all);
            if !is_read {
                update(&mut outages.writes);
            }
        };
        update_outages(&mut self.outages);
        if self.groups.len() > 1 {
            let group = self.clients[event.client.index()].group;
            update_outages(&mut self.groups[group].outages);
        }
    }

    /// Adds an operation that ends at `at` to the counts and the latencies, if it is in the window.
    fn count(&mut self, client: usize, call: Call, at: Instant, outcome: CallOutcome) {
        let due = call.due;
        if !self.is_measured(due) {
            return;
        }

        let MeasuredClients { timeout, has_rate, .. } = self.options;
        let group = self.clients[client].group;

        // A client that waits sends few operations, and one that is refused sends many. So each is
        // weighted by the microseconds that it stands for. At a fixed rate, all weigh the same.
        let since = self.clients[client].last_end.replace(at).unwrap_or(due);
        let weight = if has_rate { 1 } else { (nanos(at.since(since)) / 1_000).max(1) };

        let counts = &mut self.groups[group].counts;
        counts.operations += 1;
        counts.weight += weight;
        if outcome != CallOutcome::Unanswered && at.since(due) <= timeout {
            counts.answered_weight += weight;
        }
        counts.successes += u64::from(outcome == CallOutcome::Success);

        // At a fixed rate, the latency of an unanswered operation runs on until its client's next
        // answer. Otherwise only successes have a latency.
        if has_rate {
            self.clients[client].unanswered.push(call);
            if outcome != CallOutcome::Unanswered {
                // An answer to a read does not show that updates work again.
                self.end_waits(client, at, |waiting| waiting.is_read || !call.is_read);
            }
        } else if outcome == CallOutcome::Success {
            self.end_call(group, call, at);
        }
    }

    /// Records the latency of those unanswered operations of a client that `ends` selects.
    fn end_waits(&mut self, client: usize, at: Instant, ends: impl Fn(&Call) -> bool) {
        let mut waiting = std::mem::take(&mut self.clients[client].unanswered);
        for call in waiting.extract_if(.., |call| ends(call)) {
            self.end_call(self.clients[client].group, call, at);
        }
        self.clients[client].unanswered = waiting;
    }

    /// Records the latency of an operation, for its function and its group.
    fn end_call(&mut self, group: usize, call: Call, at: Instant) {
        self.functions[call.function].latencies.add(nanos(at.since(call.due)));
        self.add_latency(group, call.due, at);
    }

    /// Records the latency from `due` to `now` in a group's histogram for the time before, during
    /// or after the faults.
    fn add_latency(&mut self, group: usize, due: Instant, now: Instant) {
        let phase = match self.last_fault_end {
            None => FaultPhase::Before,
            Some(end) if due < end => FaultPhase::During,
            Some(_) => FaultPhase::After,
        };
        self.groups[group].counts.latencies[phase as usize].add(nanos(now.since(due)));
    }

    pub(super) const fn invocations(&self) -> u64 {
        self.invocations
    }

    /// The longest outage of all clients together, in a run with this end.
    pub(crate) fn longest_outage(&self, end: Instant) -> Option<TimeSpan> {
        self.outages.all.longest(end)
    }

    /// The reason why the outage at the end of the load might have exceeded `limit` in a longer
    /// run; `None` if there is no such doubt.
    pub(crate) fn doubt_about_outage(&self, limit: Duration, end: Instant) -> Option<String> {
        let load_end = self.recovery_phase?;

        // Updates stayed unavailable for too long. Reads may have succeeded meanwhile only because
        // the load had ended, so that clients were no longer stuck in updates.
        if let Some(outage) = self.outages.writes.proven_open_outage(end)
            && outage.end().since(load_end) > limit
        {
            return Some(format!("no update succeeded for {}", format_duration(outage.length())));
        }

        let outage = self.outages.all.possible_open_outage(end)?;
        if outage.length() > limit {
            return Some(format!("it may have lasted for {}", format_duration(outage.length())));
        }

        // The outage lasted for more than half of a fault that was ended early. It might have gone
        // on for as long as the fault.
        let has_filled_fault =
            load_end.since(outage.start()) > load_end.since(self.shortened_fault?) / 2;
        has_filled_fault.then(|| "the recovery phase ended its fault early".to_owned())
    }

    /// The metrics of all clients, and those of each group and each function if there are several.
    pub(super) fn finish(mut self, end: Instant) -> Metrics {
        // Count the operations that are still pending or unanswered.
        let last = self.outages.all.last_activity(self.recovery_phase.unwrap_or(end));
        for client in 0..self.clients.len() {
            if let Some(call) = self.clients[client].current {
                self.count(client, call, end, CallOutcome::Unanswered);
                self.end_waits(client, end, |_| true);
            }
            self.end_waits(client, last, |_| true);
        }

        let mut all = Counts::default();
        for group in &self.groups {
            all.merge(&group.counts);
        }
        let service = self.metrics(&all, &self.outages, end);

        let mut groups = BTreeMap::new();
        if self.groups.len() > 1 {
            for ((name, _), group) in self.options.groups.iter().zip(&self.groups) {
                groups.insert(name.clone(), self.metrics(&group.counts, &group.outages, end));
            }
        }

        let mut functions = BTreeMap::new();
        if self.functions.len() > 1 {
            for FunctionMeter { name, outages, latencies } in &self.functions {
                let own = outages.longest(end);
                let longest_outage = at_least(own, service.longest_outage);
                let latency_ns = percentiles(latencies);
                functions.insert(name.to_string(), FunctionMetrics { longest_outage, latency_ns });
            }
        }

        Metrics { service, groups, functions, ..Metrics::default() }
    }

    /// The metrics of the clients with these counts and outages, in a run that ends at `end`.
    fn metrics(&self, counts: &Counts, outages: &Outages, end: Instant) -> ServiceMetrics {
        let longest_outage = outages.all.longest(end);
        let longest_write_outage = at_least(outages.writes.longest(end), longest_outage);

        let start = self.start.unwrap_or_default();
        let load_end = self.recovery_phase.unwrap_or(end);
        // Throughput leaves out the idle time after the clients' last operation.
        let active_ns = nanos(self.outages.all.last_activity(load_end).since(start));
        let throughput = if counts.operations > 0 {
            Ratio::of(counts.successes * 1_000_000_000, active_ns)
        } else {
            None
        };

        let mut whole = Histogram::default();
        for latencies in &counts.latencies {
            whole.merge(latencies);
        }
        let [before, during, after] = counts.latencies.each_ref().map(percentiles);

        ServiceMetrics {
            measured: TimeSpan::between(start, load_end),
            measured_operations: counts.operations,
            availability: Ratio::of(counts.answered_weight, counts.weight),
            throughput,
            longest_outage,
            longest_write_outage,
            refused_writes: counts.refused_writes,
            latency_of: if self.options.has_rate {
                LatencyScope::All
            } else {
                LatencyScope::Successes
            },
            latency_ns: percentiles(&whole),
            latency_before_faults_ns: before,
            latency_during_faults_ns: during,
            latency_after_faults_ns: after,
        }
    }
}

/// The outage of some operations, raised to that of all operations. For example, no write succeeds
/// while all clients are stuck in reads, though no write is waiting.
fn at_least(mut own: Option<TimeSpan>, of_all: Option<TimeSpan>) -> Option<TimeSpan> {
    if own.is_some()
        && let Some(outage) = of_all
    {
        outage.record_if_longest(&mut own);
    }
    own
}

fn percentiles(histogram: &Histogram) -> Latency {
    let [p50, p99, max] = [50, 99, 100].map(|percent| histogram.percentile(percent));
    Latency { count: histogram.count(), p50, p99, max }
}
