//! The panel of the clients: each operation with its answer, or the counts of each group if there
//! are many. Harm is red.

use elara_base::primitives::time::nanos;
use elara_base::words::{format_duration, operations, pictures, with_thousands_separators};
use elara_run::report::{Claim, Event, Fact, Phase, StateView, TracedOperation, functions};

use crate::animation::{Painter, Script, TITLE_HEIGHT, WIDTH, scaled};
use crate::diagram::canvas::{Anchor, Canvas, width};
use crate::scene::Harm;

const ROW: i32 = 23;
/// The room for the words of an answer.
const ANSWER_WIDTH: i32 = WIDTH - 256;
const GROUP_HEIGHT: i32 = 38;
/// The numbers of operations and of groups that have room.
const ROWS_MAX: usize = 5;
const GROUPS_MAX: usize = 3;
/// More operations than this are counted.
const LISTED_MAX: usize = 12;

pub(super) struct Answers<'a> {
    script: &'a Script<'a>,
    /// The operations of clients, each with the client's group.
    all: Vec<(usize, &'a TracedOperation<'a>)>,
    /// The number of the latest event.
    seen: u64,
}

impl<'a> Answers<'a> {
    /// `None` if there is no operation, or if a view of latency shows the many that there are.
    pub fn new(script: &'a Script<'a>, views: &[StateView]) -> Option<Self> {
        let groups = &script.run.overview.clients;
        // A lesson about latency leaves out its warm-up.
        let timed = script.lesson().filter(|_| script.run.overview.answer_within.is_some());
        let from = timed.map_or(0, |lesson| nanos(lesson.from));
        let all = script
            .words
            .index()
            .operations()
            .iter()
            .filter(|call| call.begin.at.as_nanos() >= from);
        let all = all.filter(|call| script.first_action().is_none() || call.begin.at <= script.end);
        let all: Vec<_> = all
            .filter_map(|call| Some((*groups.get(call.invoked.client.index())?, call)))
            .collect();
        let is_charted = all.len() > LISTED_MAX && views.contains(&StateView::Latency);
        (!all.is_empty() && !is_charted).then_some(Self { script, all, seen: 0 })
    }

    fn invoked(&self) -> &[(usize, &'a TracedOperation<'a>)] {
        &self.all[..self.all.partition_point(|(_, call)| call.begin.number <= self.seen)]
    }

    /// The outcome of an operation, if it has one by now.
    fn outcome(&self, operation: &TracedOperation<'_>) -> Option<Phase> {
        operation.end.filter(|(end, _)| end.number <= self.seen).map(|(_, ended)| ended.phase)
    }

    fn draw_operation(&self, canvas: &mut Canvas, call: &TracedOperation<'_>, y: i32, now: u64) {
        let ended = call.ended().filter(|_| self.outcome(call).is_some());
        let result = ended.map_or_else(
            || "waits \u{2026}".into(),
            |ended| pictures::outcome(&call.invoked.operation, ended),
        );
        let harm = self.script.harm(call.invoked.request, now);
        let (class, result) = match (harm, self.outcome(call)) {
            (Some(Harm::Lost), _) => ("lost", "acknowledged, but lost".to_owned()),
            (Some(Harm::Wrong), _) => (
                "lost",
                format!(
                    "wrong: {}",
                    ended.map(|end| operations::short_answer(&end.operation)).unwrap_or_default()
                ),
            ),
            (Some(Harm::Unanswered), Some(Phase::Fail)) => ("lost", result),
            (Some(Harm::Unanswered), _) => ("lost", "no answer in time".to_owned()),
            (None, Some(Phase::Ok)) => self.success(call, result),
            (None, Some(Phase::Fail)) => ("fail", result),
            (None, _) => ("info", result),
        };
        let asked = format!(
            "{} {}",
            self.script.words.client(call.invoked.client),
            operations::clause(&call.invoked.operation)
        );
        if let Some(limit) = self.script.run.overview.answer_within {
            let waited =
                ended.map_or(now, |end| end.at.as_nanos()).saturating_sub(call.begin.at.as_nanos());
            let length = scaled(waited, nanos(limit).saturating_mul(3), 226).max(1);
            canvas.rect([8, y + 17, length, 3], "warm", "the time that the client has waited");
        }
        let size = if width(&asked, 10) > 234 { "tiny" } else { "small" };
        canvas.two_lines((8, y + 14), size, &asked, 248);
        canvas.rect([242, y, WIDTH - 250, ROW - 4], class, &format!("{asked}: {result}"));
        let is_unknown = harm.is_none() && self.outcome(call) == Some(Phase::Info);
        canvas.fitted(
            (317, y + 14),
            if class == "lost" { "small bad" } else { "small" },
            if is_unknown && width(&result, 10) > ANSWER_WIDTH {
                "outcome unknown"
            } else {
                &result
            },
            ANSWER_WIDTH,
        );
    }

    /// The class and the words of a successful operation that no violation names.
    fn success(&self, call: &TracedOperation<'_>, result: String) -> (&'static str, String) {
        let (run, Some(ended)) = (self.script.run, call.ended()) else { return ("ok", result) };
        let took = ended.at.since(call.begin.at);
        let has_answer = operations::answer(&call.invoked.operation, &ended.operation).is_some();
        let mut harmed = self
            .script
            .harms
            .keys()
            .filter_map(|request| self.script.words.index().operation(*request));
        let follows_harm =
            harmed.any(|harmed| harmed.succeeded().is_some_and(|end| end.at <= ended.at));
        match run.overview.answer_within {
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

    /// Whether a read has returned the value of an unacknowledged write that each node which
    /// applied it has since cut from its log. The history alone cannot show that.
    fn is_dirty_read(&self, read: &TracedOperation<'_>) -> bool {
        let Some(ended) = read.ended().filter(|_| read.invoked.operation.is_read()) else {
            return false;
        };
        let known = self.script.words.index();
        let is_undone = |applied: &Event| {
            let Some((_, Claim::Apply { index, .. })) = applied.claim() else { return false };
            let mut later =
                known.after(applied.number).iter().take_while(|event| event.number <= self.seen);
            later.any(|event| {
                (event.node, event.group) == (applied.node, applied.group)
                    && matches!(event.claim(), Some((_, Claim::Truncate { from })) if from <= index)
            })
        };
        let writes = known.operations().iter().filter(|call| {
            let (write, found) = (&call.invoked.operation, &ended.operation);
            !write.is_read() && write.key == found.key && write.value == found.value
        });
        let mut applications =
            writes.clone().flat_map(|call| known.applications(call.invoked.request)).peekable();
        writes.clone().all(|call| call.succeeded().is_none())
            && applications.peek().is_some()
            && applications.all(is_undone)
    }

    /// Draws the changes that a group of clients has asked for: acknowledged, lost, and without
    /// success.
    fn draw_group(&self, canvas: &mut Canvas, (group, name): (usize, &str), y: i32, now: u64) {
        let is_change =
            |call: &TracedOperation<'_>| !functions::is_read(&call.invoked.operation.function);
        let (mut kept, mut lost, mut others, mut waiting) = (0, 0, 0, 0);
        for (_, call) in self.invoked().iter().filter(|(of, call)| *of == group && is_change(call))
        {
            match self.outcome(call) {
                Some(Phase::Ok)
                    if self.script.harm(call.invoked.request, now) == Some(Harm::Lost) =>
                {
                    lost += 1;
                }
                Some(Phase::Ok) => kept += 1,
                Some(_) => others += 1,
                None => waiting += 1,
            }
        }
        let sizes = (0..GROUPS_MAX).map(|group| {
            self.all.iter().filter(|(of, call)| *of == group && is_change(call)).count()
        });
        let whole = sizes.max().unwrap_or(0) as u64;
        canvas.clipped((8, y + 12), "small", name, 52);
        let mut before = 0;
        for (count, class) in [(kept, "ok"), (lost, "lost solid"), (others, "fail")] {
            let [from, to] =
                [before, before + count].map(|count| 60 + scaled(count, whole, WIDTH - 68));
            if count > 0 {
                canvas.rect([from, y + 2, (to - from).max(2), 12], class, "");
            }
            before += count;
        }
        let [acknowledged, lost_count] = [kept + lost, lost].map(with_thousands_separators);
        let rest = match (others, waiting) {
            (0, 0) => String::new(),
            (0, _) => format!("{waiting} waiting"),
            _ => format!("{} refused or timed out", with_thousands_separators(others)),
        };
        canvas.label((60, y + 28), "small", &format!("{acknowledged} acknowledged"));
        canvas.text((WIDTH - 8, y + 28), ("small dim", 11), Anchor::End, &rest);
        if lost > 0 {
            canvas.label((182, y + 28), "small bad", &format!("{lost_count} lost"));
        }
    }

    fn groups(&self) -> &[String] {
        let groups = &self.script.run.overview.groups;
        if self.all.len() > LISTED_MAX { &groups[..groups.len().min(GROUPS_MAX)] } else { &[] }
    }

    /// The first operation that came to another harm than a loss, which the counts show.
    fn example(&self, now: u64) -> Option<&TracedOperation<'a>> {
        let mut all = self.invoked().iter().map(|(_, call)| *call);
        all.find(|call| {
            self.script.harm(call.invoked.request, now).is_some_and(|harm| harm != Harm::Lost)
        })
    }
}

impl Painter for Answers<'_> {
    fn format(&self) -> (&'static str, &'static str, i32) {
        let rows = if self.groups().is_empty() { self.all.len().min(ROWS_MAX) } else { 1 };
        let title = if self.groups().is_empty() {
            "Answers to clients"
        } else {
            "Answers to the writes of clients"
        };
        ("answers", title, ROW * rows as i32 + GROUP_HEIGHT * self.groups().len() as i32)
    }

    fn observe(&mut self, event: &Event) -> bool {
        self.seen = event.number;
        matches!(event.fact, Fact::History(_))
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        let mut y = TITLE_HEIGHT;
        for (group, name) in self.groups().iter().enumerate() {
            self.draw_group(canvas, (group, name), y, now);
            y += GROUP_HEIGHT;
        }
        let mut rows: Vec<&TracedOperation<'_>> = self.example(now).into_iter().collect();
        if self.groups().is_empty() {
            // Harm stays in view, and the latest operations fill the rest.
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
