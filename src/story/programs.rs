//! The evidence that real programs give: the gravest lines of their logs, their silence, and the
//! failure of a test command.
//!
//! Each step is a fact of the run. That it matters is a guess, so none is marked as a mistake.

use std::cmp::Reverse;
use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::printable::{excerpt, printable_line};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::index::TracedOperation;
use elara_base::words::log_lines::{Gravity, gravity, masked, message};
use elara_base::words::{count_of, join_list};
use elara_run::report::{Actor, Endpoint, Event, Fact, NoteKind, Severity, ViolationReport};

use crate::StoryStep;
use crate::inquiry::{Draft, Inquiry, elapsed, is_left_undone};
use crate::servers::has_data;
use crate::staleness::Sightings;

const STEPS_MAX: usize = 4;

/// The number of characters that are quoted of a line.
const LINE_MAX: usize = 200;

/// A shorter silence is not mentioned.
const SILENCE_MIN: Duration = Duration::from_secs(2);

/// Errors within this time are taken for one, and the first of them for the cause of the others.
const BURST: Duration = Duration::from_millis(100);

/// A few steps with the most telling evidence of the programs; none if the nodes are not servers.
pub(super) fn evidence<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    let Some(violation) = inquiry.violation.filter(|_| inquiry.run.overview.has_servers) else {
        return Vec::new();
    };
    let logs = Logs::read(inquiry, violation);
    // The end of a server, or its own report of a bug, is about that server alone.
    let culprit = match violation.found.evidence.first().and_then(|it| it.actor) {
        Some(Actor::Node(node)) if inquiry.named.is_empty() => Some(node),
        _ => None,
    };
    let servers = logs.servers.iter().filter(|it| culprit.is_none_or(|node| node == it.node));
    let mut suspects: Vec<_> = servers
        .map(|server| {
            let is_stalled = culprit.is_none() && logs.is_stalled(server);
            (server, is_stalled, logs.gravest_line(server, is_stalled))
        })
        .collect();
    suspects.sort_by_key(|(_, is_stalled, line)| Reverse((*is_stalled, line.map(|it| it.gravity))));

    let mut steps = Vec::from_iter(command_step(inquiry));
    if let Some(event) = last_line_of_job(inquiry) {
        let mut lines =
            logs.servers.iter().flat_map(|server| server.lines.iter().map(move |it| (server, it)));
        let line = lines.find(|(_, it)| it.event.number == event.number);
        // Complaints at other times are about other jobs.
        return Vec::from_iter(line.map(|(server, it)| logs.line_step(server, it, false).into()));
    }
    let (mut quoted, mut has_silence) = (SortedSet::new(), false);
    for (server, is_stalled, gravest) in suspects {
        let last = server.lines.last().filter(|it| is_stalled && logs.shows_stall(server, it));
        for line in gravest.into_iter().chain(last) {
            if quoted.insert(logs.form(line)) {
                steps.push(logs.line_step(server, line, is_stalled));
            }
        }
        // The servers of a cluster often stall together, and then one stands for all.
        if is_stalled && !has_silence {
            steps.push(logs.silence_step(server));
            has_silence = true;
        }
    }
    steps.into_iter().take(STEPS_MAX).map(Draft::from).collect()
}

/// The last line of a log that names the lost job as the argument of a call, as in `work(14)`.
pub(super) fn last_line_of_job<'a>(inquiry: &Inquiry<'a>) -> Option<&'a Event> {
    let job = inquiry.lost_job()?;
    let argument = format!("({})", job.invoked.operation.value);
    inquiry.index.notes().iter().copied().rfind(|event| {
        let Fact::Note(note) = &event.fact else { return false };
        (job.begin.number..inquiry.last).contains(&event.number)
            && note.kind == NoteKind::Log
            && note.text.contains(&argument)
    })
}

/// The end of the command whose failure is the violation. It is a step of its own, because the
/// faults come between its start and its end.
pub(super) fn failed_command<'a>(inquiry: &Inquiry<'a>) -> Option<&'a Event> {
    Some(inquiry.named.first().filter(|_| inquiry.is_of("commands"))?.end?.0)
}

fn command_step(inquiry: &Inquiry<'_>) -> Option<StoryStep> {
    let end = failed_command(inquiry)?;
    let Fact::History(ended) = &end.fact else { return None };
    let subject = format!("{}'s command", inquiry.words.client(ended.client));
    let text = format!("fails: {}", ended.reason);
    Some(StoryStep { at: end.at, subject, text, events: vec![end.number], ..StoryStep::default() })
}

struct LogLine<'a> {
    event: &'a Event,
    text: &'a str,
    gravity: Gravity,
}

/// The signs of life of one server, in the whole run.
#[derive(Default)]
struct Server<'a> {
    node: NodeId,
    lines: Vec<LogLine<'a>>,
    /// The event and the time of its last start.
    start: Option<u64>,
    started_at: Instant,
    /// Its last packet to each machine.
    last_packets: SortedMap<Endpoint, u64>,
    sent_data_at: Option<Instant>,
    has_clients: bool,
    /// The first time at which a client has reached it since it last sent data to one.
    unanswered_since: Option<Instant>,
}

struct Logs<'a> {
    inquiry: &'a Inquiry<'a>,
    violation: &'a ViolationReport,
    servers: Vec<Server<'a>>,
    /// The end of the run, at which the kernels tell what their programs wait for.
    end: Instant,
    /// The end of the healthy start, and the forms of its lines. Those are no evidence.
    healthy_until: Instant,
    healthy: SortedSet<String>,
}

impl<'a> Logs<'a> {
    fn read(inquiry: &'a Inquiry<'a>, violation: &'a ViolationReport) -> Self {
        let overview = &inquiry.run.overview;
        // Without a sign of readiness, the set-up is over before the servers have started.
        let success = inquiry.index.operations().first().filter(|it| it.succeeded().is_some());
        let started = success.and_then(|it| Some(it.end?.0.at)).or(overview.setup_end);
        let faults = overview.faults.iter().map(|it| it.from);
        let healthy_until = faults.fold(started.unwrap_or(Instant::ZERO), Instant::min);

        let (servers, end) = (servers(inquiry), Instant::from_nanos(inquiry.run.virtual_ns));
        let logs =
            Self { inquiry, violation, servers, end, healthy_until, healthy: SortedSet::new() };
        let lines = logs.servers.iter().flat_map(|it| &it.lines);
        let healthy =
            lines.filter(|it| it.event.at < healthy_until).map(|it| logs.form(it)).collect();
        Self { healthy, ..logs }
    }

    /// A line without the details in which its repetitions differ.
    fn form(&self, line: &LogLine<'_>) -> String {
        masked(&message(line.text), &self.inquiry.run.overview.cluster.names)
    }

    /// Whether the violation is that some work is not done in the end.
    fn lacks_work(&self) -> bool {
        self.violation.severity() == Severity::NoAnswer
            || self.inquiry.may_be_stuck()
            || self.inquiry.is_of("check")
    }

    /// Whether no client talks to a server of its kind, as with the workers of a queue.
    fn is_worker(&self, server: &Server<'_>) -> bool {
        let kinds = self.inquiry.run.overview.cluster.kinds.iter();
        let mut peers =
            kinds.filter(|it| it.nodes.contains(&server.node)).flat_map(|it| it.nodes.iter());
        peers.all(|node| !self.servers[node.index()].has_clients)
    }

    /// Whether it runs in the end, but ignores its clients, or is a worker that has fallen silent.
    fn is_stalled(&self, server: &Server<'_>) -> bool {
        let mut downtimes = self.inquiry.run.overview.downtimes.iter();
        let is_old = |at: Instant| at + SILENCE_MIN <= self.end;
        if downtimes.any(|it| it.node == server.node && !is_old(it.to)) {
            return false;
        }
        if !self.is_worker(server) {
            return self.lacks_work() && server.unanswered_since.is_some_and(is_old);
        }
        // A worker that has done the later jobs is only idle.
        if is_left_undone(self.violation) && !self.lacks_work() {
            return false;
        }
        let has_stopped_sending =
            server.sent_data_at.is_some_and(|at| at + SILENCE_MIN <= self.inquiry.end);
        has_stopped_sending || (self.lacks_work() && is_old(server.logged_at()))
    }

    /// Whether the last line of a stalled server tells how far it has come.
    fn shows_stall(&self, server: &Server<'_>, last: &LogLine<'_>) -> bool {
        last.gravity > Gravity::Noise
            && self.healthy_until.max(server.started_at) <= last.event.at
            && (self.is_worker(server) || !self.healthy.contains(&self.form(last)))
    }

    /// The gravest complaint of a server in the time that matters, unless the violation quotes it.
    fn gravest_line<'s>(
        &self,
        server: &'s Server<'a>,
        is_stalled: bool,
    ) -> Option<&'s LogLine<'a>> {
        let (from, to) = if is_stalled || self.violation.severity() == Severity::NoAnswer {
            // It has survived the errors before its last start.
            (server.started_at, self.end)
        } else {
            let first = self.inquiry.named.iter().map(|it| it.begin.at).min();
            let miss = Sightings::of(self.inquiry).first_miss.and_then(TracedOperation::ended);
            (first.unwrap_or(Instant::ZERO), miss.map_or(self.inquiry.end, |it| it.at))
        };
        // Replicas complain about each fault, which says little about a wrong answer.
        let is_replica = !self.is_worker(server)
            && self.servers.iter().filter(|it| !self.is_worker(it)).count() > 1;
        let is_answered = self.inquiry.missed_update().is_some() && !self.lacks_work();
        let ordinary = if is_replica && is_answered { Gravity::Error } else { Gravity::Plain };
        let mut lines: Vec<_> = server.lines.iter().collect();
        lines.retain(|it| {
            it.gravity > ordinary
                && (from..=to).contains(&it.event.at)
                && !self.healthy.contains(&self.form(it))
        });
        let last = lines.iter().max_by_key(|it| it.gravity)?;
        let first = lines
            .iter()
            .find(|it| it.gravity == last.gravity && last.event.at <= it.event.at + BURST)?;
        (!self.violation.message.contains(&excerpt(&message(first.text)))).then_some(first)
    }

    /// The step of a line. If the server repeats it, it is that of the first time.
    fn line_step(&self, server: &Server<'_>, line: &LogLine<'_>, is_stalled: bool) -> StoryStep {
        let quotation = message(line.text);
        let is_same = |it: &&LogLine<'_>| {
            it.gravity == line.gravity
                && self.healthy_until <= it.event.at
                && message(it.text) == quotation
        };
        let events: Vec<&Event> = server.lines.iter().filter(is_same).map(|it| it.event).collect();
        let is_last = is_stalled && server.lines.last().is_some_and(|it| it.event == line.event);
        let (event, remark) = match events[..] {
            _ if is_last => (line.event, ", as its last line".to_owned()),
            [first, .., last] if first.at < last.at => {
                let times = count_of(events.len() as u64, "time");
                (first, format!(", {times} in {}", elapsed(first.at, last.at)))
            }
            _ => (line.event, String::new()),
        };
        let text = format!("logs{remark}: {}", printable_line(&quotation, LINE_MAX));
        StoryStep { at: event.at, events: vec![event.number], ..self.step(server, text) }
    }

    fn silence_step(&self, server: &Server<'_>) -> StoryStep {
        let traffic = match server.unanswered_since {
            Some(since) => ("answered no client", since),
            None => ("sent no data", server.sent_data_at.unwrap_or(server.started_at)),
        };
        let silences = [("logged nothing", server.logged_at()), traffic].into_iter();
        let silences = silences.filter(|(_, since)| *since + SILENCE_MIN <= self.end);
        let silences =
            silences.map(|(what, since)| format!("{what} for {}", elapsed(since, self.end)));
        let mut text = format!("has {}", join_list(silences.collect()));

        let mut waiting = self.inquiry.run.overview.waiting.iter();
        let awaited = waiting.find(|(node, what)| *node == server.node && !what.is_empty());
        text.extend(awaited.map(|(_, what)| format!("; it waits for {what}")));
        let mut step = self.step(server, text);
        step.grounds.extend(server.last_packets.values().chain(&server.start));
        step
    }

    /// A step about a server at the end of the run.
    fn step(&self, server: &Server<'_>, text: String) -> StoryStep {
        let (subject, grounds) =
            (self.inquiry.words.node(server.node), vec![self.inquiry.final_event()]);
        StoryStep {
            at: self.end,
            node: Some(server.node),
            subject,
            text,
            grounds,
            ..StoryStep::default()
        }
    }
}

impl Server<'_> {
    fn logged_at(&self) -> Instant {
        self.lines.last().map_or(self.started_at, |it| it.event.at)
    }
}

fn servers<'a>(inquiry: &Inquiry<'a>) -> Vec<Server<'a>> {
    let cluster = &inquiry.run.overview.cluster;
    let is_client = |endpoint: &Endpoint| cluster.size() <= endpoint.0 as usize;
    let mut all: Vec<_> =
        cluster.nodes().map(|node| Server { node, ..Server::default() }).collect();
    for event in inquiry.index.events() {
        let Some(server) = event.node.and_then(|node| all.get_mut(node.index())) else { continue };
        match &event.fact {
            Fact::Started { .. } => {
                (server.start, server.started_at) = (Some(event.number), event.at);
            }
            Fact::Note(note) if note.kind == NoteKind::Log => {
                server.lines.push(LogLine {
                    event,
                    text: &note.text,
                    gravity: gravity(&note.text),
                });
            }
            Fact::Sent { to, kind, .. } => {
                server.last_packets.insert(*to, event.number);
                if has_data(kind) {
                    server.sent_data_at = Some(event.at);
                    server.unanswered_since.take_if(|_| is_client(to));
                }
            }
            Fact::Delivered { from, kind, .. }
                if is_client(from) && (has_data(kind) || *kind == "tcp-open") =>
            {
                server.has_clients = true;
                server.unanswered_since.get_or_insert(event.at);
            }
            _ => {}
        }
    }
    all
}
