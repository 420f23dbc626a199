//! The panel of the clients: each operation with its answer, or the counts of each group if there
//! are many. Harm is red.
//!
//! Shapes have the CSS classes of `diagram/style.css`: `ok` is green, `lost` and `bad` are red,
//! `info` is dashed amber, `fail` is dashed grey, and `box` is neutral.

use elara_base::book::StateView;
use elara_base::claim::Claim;
use elara_base::history::Phase;
use elara_base::primitives::time::nanos;
use elara_base::trace::index::TracedOperation;
use elara_base::trace::{Event, Fact, Stage};
use elara_base::words::{format_duration, operations, pictures, with_thousands_separators};
use elara_checkers::metrics::is_answer;

use crate::animation::{Painter, PanelHeader, Script, TITLE_HEIGHT, WIDTH, scaled};
use crate::diagram::canvas::{Anchor, Canvas, width};
use crate::names::labels;
use crate::scene::Harm;

const ROW: i32 = 23;
/// The room for the words of an answer.
const ANSWER_WIDTH: i32 = WIDTH - 256;
const GROUP_HEIGHT: i32 = 38;
/// The numbers of operations and of groups that have room.
const ROWS_MAX: usize = 5;
const GROUPS_MAX: usize = 3;
/// With more operations than this, the panel shows counts instead of a list.
const LISTED_MAX: usize = 12;

pub(super) struct Answers<'a> {
    script: &'a Script<'a>,
    /// The operations of clients, each with the client's group.
    all: Vec<(usize, &'a TracedOperation<'a>)>,
    /// The operations with a harm that the counts of a group do not show.
    wrong_or_unanswered: Vec<&'a TracedOperation<'a>>,
    /// The number of writes of the group with the most. The bars of all groups have this scale.
    most_writes: u64,
    /// The number of the event with which the recovery phase begins.
    recovery_event: u64,
    /// The number of the latest event.
    last_event: u64,
}

impl<'a> Answers<'a> {
    /// `None` if there is no operation, or if there are many and the latency view charts them.
    pub fn new(script: &'a Script<'a>, views: &[StateView]) -> Option<Self> {
        let overview = &script.run.overview;
        // A lesson about latency leaves out its warm-up.
        let from = match script.lesson() {
            Some(lesson) if overview.answer_within.is_some() => nanos(lesson.from),
            _ => 0,
        };

        let mut all = Vec::new();
        for call in script.words.index().operations() {
            let is_after_end = script.first_action().is_some() && call.begin.at > script.end;
            if call.begin.at.as_nanos() >= from
                && !is_after_end
                && let Some(&group) = overview.clients.get(call.invoked.client.index())
            {
                all.push((group, call));
            }
        }

        let is_charted = all.len() > LISTED_MAX && views.contains(&StateView::Latency);
        if all.is_empty() || is_charted {
            return None;
        }

        let is_wrong_or_unanswered = |call: &&TracedOperation<'_>| {
            script.harms.get(&call.invoked.request).is_some_and(|(harm, _)| *harm != Harm::Lost)
        };
        let calls = all.iter().map(|(_, call)| *call);
        let wrong_or_unanswered = calls.filter(is_wrong_or_unanswered).collect();

        let has_bar = |call: &&TracedOperation<'_>| {
            call.ended().is_none_or(|ended| ended.phase == Phase::Ok || !is_answer(ended))
        };
        let writes =
            (0..GROUPS_MAX).map(|group| Self::writes_of(&all, group).filter(has_bar).count());
        let most_writes = writes.max().unwrap_or(0) as u64;

        let begins_recovery =
            |event: &&Event| matches!(event.fact, Fact::PhaseBegan(Stage::Recovery));
        let recovery = script.trace().iter().find(begins_recovery);
        let recovery_event = recovery.map_or(u64::MAX, |event| event.number);

        Some(Self { script, all, wrong_or_unanswered, most_writes, recovery_event, last_event: 0 })
    }

    /// The operations that have been invoked up to the latest event.
    fn invoked(&self) -> &[(usize, &'a TracedOperation<'a>)] {
        &self.all[..self.all.partition_point(|(_, call)| call.begin.number <= self.last_event)]
    }

    /// The outcome of an operation, if it has one by now.
    fn outcome(&self, operation: &TracedOperation<'_>) -> Option<Phase> {
        operation.end.filter(|(end, _)| end.number <= self.last_event).map(|(_, ended)| ended.phase)
    }

    /// Draws one row: the request on the left, and its answer or its harm in a box on the right.
    fn draw_operation(&self, canvas: &mut Canvas, call: &TracedOperation<'_>, y: i32, now: u64) {
        let outcome = self.outcome(call);
        let ended = if outcome.is_some() { call.ended() } else { None };
        let result = match ended {
            Some(ended) => pictures::outcome(&call.invoked.operation, ended),
            None => "waits \u{2026}".into(),
        };

        let harm = self.script.harm(call.invoked.request, now);
        let (class, result) = match (harm, outcome) {
            (Some(Harm::Lost), _) => ("lost", "acknowledged, but lost".to_owned()),
            (Some(Harm::Wrong), _) => {
                let answer = ended.map(|end| operations::short_answer(&end.operation));
                ("lost", format!("wrong: {}", answer.unwrap_or_default()))
            }
            (Some(Harm::Unanswered), Some(Phase::Fail)) => ("lost", result),
            (Some(Harm::Unanswered), _) => ("lost", "no answer in time".to_owned()),
            (None, Some(Phase::Ok)) => self.describe_success(call, result),
            (None, Some(Phase::Fail)) => ("fail", result),
            (None, _) => ("info", result),
        };

        // With a latency limit, a bar grows while the client waits. It is full at three limits.
        if let Some(limit) = self.script.run.overview.answer_within {
            let waited =
                ended.map_or(now, |end| end.at.as_nanos()).saturating_sub(call.begin.at.as_nanos());
            let length = scaled(waited, nanos(limit).saturating_mul(3), 226).max(1);
            canvas.rect([8, y + 17, length, 3], "warm", "the time that the client has waited");
        }

        let client = self.script.words.client(call.invoked.client);
        let request = format!("{client} {}", operations::clause(&call.invoked.operation));
        let size = if width(&request, 10) > 234 { "tiny" } else { "small" };
        canvas.two_lines((8, y + 14), size, &request, 248);

        canvas.rect([242, y, WIDTH - 250, ROW - 4], class, &format!("{request}: {result}"));
        let is_unknown = harm.is_none() && outcome == Some(Phase::Info);
        let is_too_wide = width(&result, 10) > ANSWER_WIDTH;
        let text = if is_unknown && is_too_wide { "outcome unknown" } else { &result };
        let text_class = if class == "lost" { "small bad" } else { "small" };
        canvas.fitted((317, y + 14), text_class, text, ANSWER_WIDTH);
    }

    /// The CSS class and the text for a successful operation that no violation names.
    fn describe_success(
        &self,
        call: &TracedOperation<'_>,
        result: String,
    ) -> (&'static str, String) {
        let Some(ended) = call.ended() else { return ("ok", result) };

        let took = ended.at.since(call.begin.at);
        let has_answer = operations::answer(&call.invoked.operation, &ended.operation).is_some();
        let mut harmed = self
            .script
            .harms
            .keys()
            .filter_map(|request| self.script.words.index().operation(*request));
        let follows_harm =
            harmed.any(|harmed| harmed.succeeded().is_some_and(|end| end.at <= ended.at));

        match self.script.run.overview.answer_within {
            _ if self.is_dirty_read(call) => {
                ("lost", format!("dirty read: {}", ended.operation.value))
            }
            Some(limit) if took > limit && self.script.is_too_slow() => {
                ("lost", format!("late: {}", format_duration(took)))
            }
            // An answer after a lost write or a wrong answer may be wrong too, so it is not called
            // ok.
            _ if has_answer && follows_harm => ("box", operations::short_answer(&ended.operation)),
            Some(_) => {
                let latency = format!(", in {}", format_duration(took));
                let fits = width(&result, 10) + width(&latency, 10) <= ANSWER_WIDTH;
                ("ok", format!("{}{latency}", if fits { result.as_str() } else { "ok" }))
            }
            None => ("ok", result),
        }
    }

    /// Whether a read has returned the value of a write that was undone: the write was never
    /// acknowledged, and each node that applied it has since truncated it from its log. The history
    /// alone cannot show that.
    fn is_dirty_read(&self, read: &TracedOperation<'_>) -> bool {
        let Some(ended) = read.ended() else { return false };
        if !read.invoked.operation.is_read() {
            return false;
        }

        let trace_index = self.script.words.index();
        let is_undone = |applied: &Event| {
            let Some((_, Claim::Apply { index, .. })) = applied.claim() else { return false };
            let mut later = trace_index
                .after(applied.number)
                .iter()
                .take_while(|event| event.number <= self.last_event);
            later.any(|event| {
                (event.node, event.group) == (applied.node, applied.group)
                    && matches!(event.claim(), Some((_, Claim::Truncate { from })) if from <= index)
            })
        };

        let writes = trace_index.operations().iter().filter(|call| {
            let write = &call.invoked.operation;
            let found = &ended.operation;
            !write.is_read() && write.key == found.key && write.value == found.value
        });
        let mut applications = writes
            .clone()
            .flat_map(|call| trace_index.applications(call.invoked.request))
            .peekable();
        writes.clone().all(|call| call.succeeded().is_none())
            && applications.peek().is_some()
            && applications.all(is_undone)
    }

    /// The writes among `calls` that belong to a group of clients.
    fn writes_of<'c>(
        calls: &'c [(usize, &'a TracedOperation<'a>)],
        group: usize,
    ) -> impl Iterator<Item = &'a TracedOperation<'a>> + use<'a, 'c> {
        let of_group = calls.iter().filter(move |(call_group, _)| *call_group == group);
        of_group.map(|(_, call)| *call).filter(|call| !call.invoked.operation.is_read())
    }

    /// Whether a failed write counts for the metric `refused-writes`. A CAS that has found another
    /// value does not.
    fn is_refused(&self, call: &TracedOperation<'_>) -> bool {
        let is_measured = self.script.run.metrics.service.measured.start() <= call.invoked.due()
            && call.begin.number < self.recovery_event;
        is_measured && call.ended().is_some_and(|ended| !is_answer(ended))
    }

    /// Draws the writes of a group of clients as a stacked bar: acknowledged, lost, refused, and
    /// with an unknown outcome.
    fn draw_group(&self, canvas: &mut Canvas, group: usize, name: &str, y: i32, now: u64) {
        let mut intact = 0;
        let mut lost = 0;
        let mut refused = 0;
        let mut unknown = 0;
        let mut waiting = 0;
        for call in Self::writes_of(self.invoked(), group) {
            match self.outcome(call) {
                Some(Phase::Ok)
                    if self.script.harm(call.invoked.request, now) == Some(Harm::Lost) =>
                {
                    lost += 1;
                }
                Some(Phase::Ok) => intact += 1,
                Some(Phase::Fail) => refused += u64::from(self.is_refused(call)),
                Some(_) => unknown += 1,
                None => waiting += 1,
            }
        }

        canvas.clipped((8, y + 12), "small", name, 52);
        let mut before = 0;
        let parts = [(intact, "ok"), (lost, "lost solid"), (refused, "fail"), (unknown, "info")];
        for (count, class) in parts {
            let from = 60 + scaled(before, self.most_writes, WIDTH - 68);
            let to = 60 + scaled(before + count, self.most_writes, WIDTH - 68);
            if count > 0 {
                canvas.rect([from, y + 2, (to - from).max(2), 12], class, "");
            }
            before += count;
        }

        let [acknowledged, lost_count] = [intact + lost, lost].map(with_thousands_separators);
        let counted = |count, what| format!("{} {what}", with_thousands_separators(count));
        let rest = match (refused, unknown, waiting) {
            (0, 0, 0) => String::new(),
            (0, 0, _) => counted(waiting, "waiting"),
            (0, ..) => counted(unknown, "unknown"),
            (_, 0, _) => counted(refused, "refused"),
            _ => format!("{}, {}", counted(refused, "refused"), counted(unknown, "unknown")),
        };
        canvas.label((60, y + 28), "small", &format!("{acknowledged} acknowledged"));
        canvas.text((WIDTH - 8, y + 28), ("small dim", 11), Anchor::End, &rest);
        if lost > 0 {
            canvas.label((182, y + 28), "small bad", &format!("{lost_count} lost"));
        }
    }

    /// The groups of clients that get a bar; none if the operations are listed one by one.
    fn groups(&self) -> &[String] {
        let groups = &self.script.run.overview.groups;
        if self.all.len() > LISTED_MAX { &groups[..groups.len().min(GROUPS_MAX)] } else { &[] }
    }

    /// The first operation that has been invoked, and is seen to be wrong or unanswered by now.
    fn first_wrong_or_unanswered(&self, now: u64) -> Option<&TracedOperation<'a>> {
        self.wrong_or_unanswered.iter().copied().find(|call| {
            let is_invoked = call.begin.number <= self.last_event;
            is_invoked && self.script.harm(call.invoked.request, now).is_some()
        })
    }
}

impl Painter for Answers<'_> {
    fn header(&self) -> PanelHeader {
        let (rows, title) = if self.groups().is_empty() {
            (self.all.len().min(ROWS_MAX), "Answers to clients")
        } else {
            (1, "Answers to the writes of clients")
        };
        let height = ROW * rows as i32 + GROUP_HEIGHT * self.groups().len() as i32;
        PanelHeader { name: "answers", title, height }
    }

    fn observe(&mut self, event: &Event) -> bool {
        self.last_event = event.number;
        matches!(event.fact, Fact::History(_))
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        let mut y = TITLE_HEIGHT;
        for (group, name) in labels(self.groups()).iter().enumerate() {
            self.draw_group(canvas, group, name, y, now);
            y += GROUP_HEIGHT;
        }

        let mut rows: Vec<&TracedOperation<'_>> =
            self.first_wrong_or_unanswered(now).into_iter().collect();
        if self.groups().is_empty() {
            // Harmed operations stay in view, and the latest ones fill the remaining rows.
            rows = self.invoked().iter().rev().map(|(_, call)| *call).collect();
            rows.sort_by_key(|call| self.script.harm(call.invoked.request, now).is_none());
            rows.truncate(ROWS_MAX);
            rows.sort_by_key(|call| call.begin.number);
        }

        for (row, operation) in (0..).zip(rows) {
            self.draw_operation(canvas, operation, y + ROW * row, now);
        }
    }
}
