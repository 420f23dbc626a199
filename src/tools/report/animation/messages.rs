//! The panel of a lesson's latest messages, as a sequence diagram: time runs downwards.

use elara_base::book::lesson::Lesson;
use elara_base::history::Value;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Endpoint, Event, Fact};

use crate::animation::cluster::places;
use crate::animation::flights::Traffic;
use crate::animation::lesson::Labels;
use crate::animation::{NAME_WIDTH, Painter, PanelHeader, Script, TITLE_HEIGHT, WIDTH};
use crate::diagram::canvas::{Canvas, width};

const ROW: i32 = 20;
const ROWS: usize = 8;

/// The labels of the messages of clients, unless the lesson has others.
const CLIENT_LABEL_RULES: [(&str, &str); 6] = [
    (r": request: (.*) \(", "$1"),
    (r": reply: ok \(value nil", "ok"),
    (r": reply: ok \(value (.*), version", "ok: $1"),
    (r": reply: not leader none", "no leader"),
    (r": reply: not leader (.*)", "try $1"),
    (r": reply: (.*)", "$1"),
];

/// The label of each message that a lesson draws, by the event in which it is sent.
pub(super) fn labels(
    script: &Script<'_>,
    lesson: &Lesson,
    traffic: &Traffic,
) -> SortedMap<u64, String> {
    let defaults =
        CLIENT_LABEL_RULES.map(|(pattern, label)| (pattern.to_owned(), label.to_owned()));
    let mut rules = [&lesson.messages[..], &defaults].concat();
    if lesson.messages.is_empty() {
        // Label each message with its type.
        rules.push((": ([^:]*):".to_owned(), "$1".to_owned()));
    }
    let labels = Labels::new(&rules);

    let shown = Instant::ZERO + lesson.from..=script.end;
    let notable = notable_messages(script);
    let label = |event: &Event| {
        let Fact::Sent { from, to, kind, .. } = event.fact else { return None };
        if from == to || !shown.contains(&event.at) {
            return None;
        }
        let text = describe(script, event);
        // After an action, a notable message is drawn even without a rule, under its type.
        let is_extra = notable.contains(&event.number) && !traffic.hides(kind);
        if is_extra && !labels.has_rule_for(&text) {
            return Some((event.number, name(script, event)));
        }
        Some((event.number, labels.of(&text)?))
    };
    let mut labels: SortedMap<u64, String> = script.trace().iter().filter_map(label).collect();

    // The reply to a read that finds nothing has the label `ok`, like that to a write. Add `nil`.
    // The read's end is caused by the reply's arrival, and that by its sending.
    let index = script.words.index();
    let reads = index.operations().iter().filter(|read| read.invoked.operation.is_read());
    let empty =
        reads.filter(|read| read.ended().is_some_and(|end| end.operation.value == Value::Nil));
    for (end, _) in empty.filter_map(|read| read.end) {
        if let Some(arrival) = index.event(end.cause)
            && let Some(label) = labels.get_mut(&arrival.cause)
            && label == "ok"
        {
            *label += ": nil";
        }
    }
    labels
}

/// The events that send messages worth drawing after an action in the playground, for which the
/// lesson's author chose none. A message counts if its sender or its receiver makes a claim in the
/// same handler, which a mere heartbeat does not cause.
fn notable_messages(script: &Script<'_>) -> SortedSet<u64> {
    let Some(action) = script.first_action() else { return SortedSet::new() };

    let later = || script.trace().iter().filter(|event| event.at >= action);
    let claims = later().filter(|event| event.claim().is_some());
    let handlers: SortedSet<u64> = claims.map(|claim| claim.cause).collect();
    let first = later().next().map_or(0, |event| event.number);

    let sent = later().filter_map(|event| match event.fact {
        Fact::Sent { .. } if handlers.contains(&event.cause) => Some(event.number),
        Fact::Delivered { .. } if handlers.contains(&event.number) => Some(event.cause),
        _ => None,
    });
    sent.filter(|number| *number >= first).collect()
}

/// The name of a message's type in its protocol.
pub(super) fn name(script: &Script<'_>, sent: &Event) -> String {
    let Fact::Sent { kind, .. } = sent.fact else { unreachable!("it is a message") };
    script.words.message_type(sent, kind).to_owned()
}

/// The sender, the receiver, the type and the content of a message, for the rules of a lesson.
fn describe(script: &Script<'_>, sent: &Event) -> String {
    let Fact::Sent { from, to, kind, .. } = sent.fact else { unreachable!("it is a message") };
    let [from, to] = [from, to].map(|endpoint| script.words.endpoint(endpoint));
    let content = script.run.recording.texts.get(&sent.number).map(|text| script.words.plain(text));
    format!("{from} to {to}: {kind}: {}", content.unwrap_or_default())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ArrowState {
    InFlight,
    Delivered,
    Lost,
}

/// One receiver of an [`ArrowRow`].
struct ArrowHead {
    /// The number of the event in which the message is sent.
    sent: u64,
    /// The position of the receiver.
    to: i32,
    state: ArrowState,
}

/// A message, or the equal ones that a handler has sent to several receivers.
struct ArrowRow {
    first: Event,
    /// The position of the sender.
    from: i32,
    heads: Vec<ArrowHead>,
}

pub(super) struct Messages<'a> {
    script: &'a Script<'a>,
    /// The lanes that send or get any, clients first.
    lanes: Vec<usize>,
    rows: Vec<ArrowRow>,
}

impl<'a> Messages<'a> {
    pub fn new(script: &'a Script<'a>) -> Option<Self> {
        let is_used = |lane: &usize| {
            let mut sent =
                script.labels.keys().filter_map(|number| script.words.index().event(*number));
            let end = Endpoint(*lane as u32);
            sent.any(|event| match event.fact {
                Fact::Sent { from, to, .. } => from == end || to == end,
                _ => false,
            })
        };

        let mut lanes: Vec<_> =
            places(script).iter().map(|place| place.lane).filter(is_used).collect();
        lanes.sort_by_key(|lane| *lane < script.run.overview.cluster.size());
        (!lanes.is_empty()).then_some(Self { script, lanes, rows: Vec::new() })
    }

    /// The horizontal position of the line of a node or a client; `None` if it has no line.
    fn x(&self, lane: usize) -> Option<i32> {
        let column = self.lanes.iter().position(|other| *other == lane)? as i32;
        Some(WIDTH * (2 * column + 1) / (2 * self.lanes.len() as i32))
    }

    /// Adds a message to the diagram; `None` if it is not drawn.
    fn add(&mut self, sent: &Event, from: Endpoint, to: Endpoint) -> Option<()> {
        let label = self.script.labels.get(&sent.number)?;
        let from = self.x(from.0 as usize)?;
        let head = ArrowHead {
            sent: sent.number,
            to: self.x(to.0 as usize)?,
            state: ArrowState::InFlight,
        };

        let is_same = |row: &&mut ArrowRow| {
            (row.first.cause, row.first.at, row.from) == (sent.cause, sent.at, from)
                && self.script.labels.get(&row.first.number) == Some(label)
                && row.heads.iter().all(|other| other.to != head.to)
        };
        match self.rows.last_mut().filter(is_same) {
            Some(row) => row.heads.push(head),
            None => self.rows.push(ArrowRow { first: sent.clone(), from, heads: vec![head] }),
        }
        Some(())
    }

    /// Ends the flight of the message that event number `sent` has sent; `None` if it is not drawn.
    fn end(&mut self, sent: u64, state: ArrowState) -> Option<()> {
        self.script.labels.get(&sent)?;
        let mut heads = self.rows.iter_mut().rev().flat_map(|row| &mut row.heads);
        heads.find(|head| head.sent == sent)?.state = state;
        Some(())
    }

    /// Draws an arrow to each receiver, with a cross if the message is lost, and the label above.
    fn draw_row(&self, canvas: &mut Canvas, ArrowRow { first, from, heads }: &ArrowRow, y: i32) {
        let mut left = *from;
        let mut right = *from;
        for &ArrowHead { to, state, .. } in heads {
            left = left.min(to);
            right = right.max(to);

            // An arrow stops short of its receiver unless the message has arrived.
            let back = if to > *from { -6 } else { 6 };
            let end = if state == ArrowState::Delivered { to } else { to + 2 * back };
            let line = if state == ArrowState::InFlight { "arrow gap" } else { "arrow" };
            canvas.path(&format!("M{from} {y}H{end}"), line, "");
            if state == ArrowState::Lost {
                canvas.path(&format!("M{} {}l6 6m0 -6l-6 6", end - 3, y - 3), "wall thick", "");
            } else {
                canvas.path(&format!("M{end} {y}l{back} -3v6z"), "dim", "");
            }
        }

        canvas.rect([from - 2, y - 2, 4, 4], "dim", "");

        let label = self.script.labels.get(&first.number).expect("only these have rows");
        let half = (width(label, 11) / 2).min(WIDTH / 2);
        let middle = i32::midpoint(left, right).clamp(half, WIDTH - half);
        canvas.fitted((middle, y - 5), "small", label, WIDTH);

        // A click opens the flight with this event.
        let event = first.number;
        let top = y - ROW + 4;
        let length = right - left;
        let area = format!(r#"x="{left}" y="{top}" width="{length}" height="{ROW}""#);
        canvas.push(format_args!(r#"<rect {area} class="packet" data-event="{event}"/>"#));
    }
}

impl Painter for Messages<'_> {
    fn header(&self) -> PanelHeader {
        let title = "Messages, the newest last (dashed: in flight, \u{d7} lost; click to open)";
        PanelHeader { name: "messages", title, height: ROW * (ROWS as i32 + 1) }
    }

    fn observe(&mut self, event: &Event) -> bool {
        match event.fact {
            Fact::Sent { from, to, .. } => self.add(event, from, to).is_some(),
            Fact::Delivered { .. } => self.end(event.cause, ArrowState::Delivered).is_some(),
            Fact::Lost { .. } => self.end(event.cause, ArrowState::Lost).is_some(),
            _ => false,
        }
    }

    fn draw(&self, canvas: &mut Canvas, _: u64) {
        let top = TITLE_HEIGHT + 12;
        for &lane in &self.lanes {
            let x = self.x(lane).expect("it is a lane");
            canvas.centred(
                (x, top - 3),
                "small dim",
                self.script.scene.lanes[lane].name_within(2 * NAME_WIDTH),
            );
            canvas.path(&format!("M{x} {top}v{}", ROW * ROWS as i32 + 6), "grid", "");
        }
        for (number, row) in (1..).zip(&self.rows[self.rows.len().saturating_sub(ROWS)..]) {
            self.draw_row(canvas, row, top + ROW * number);
        }
    }
}
