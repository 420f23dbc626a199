//! The view of beliefs: the news that each node has heard, the leader that it names, the nodes that
//! it suspects, and the latest change that it was notified of.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_run::report::{Claim, Delivery, Event, Fact, Membership, NoteKind, Opinion};

use crate::animation::{Painter, Script, TITLE_HEIGHT, WIDTH};
use crate::diagram::canvas::{Canvas, width};

const ROW: i32 = 25;
const LEFT: i32 = 56;
const NODES_MAX: usize = 8;

/// The subject of a belief.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Topic {
    NewsOf(NodeId),
    Leader,
    Revision,
    Failure(NodeId),
}

pub(super) struct Beliefs<'a> {
    script: &'a Script<'a>,
    /// For each node, its beliefs in words, each with the event that says so.
    nodes: SortedMap<NodeId, SortedMap<Topic, (String, u64)>>,
    /// The first note of each node about itself. It is no news.
    initial: SortedMap<NodeId, String>,
}

impl<'a> Beliefs<'a> {
    pub fn new(script: &'a Script<'a>) -> Option<Self> {
        let mut view = Self { script, nodes: SortedMap::new(), initial: SortedMap::new() };
        for event in script.trace() {
            if let Some(node) =
                event.node.filter(|node| node.index() < NODES_MAX && view.belief(event).is_some())
            {
                view.nodes.entry(node).or_default();
            }
        }
        (!view.nodes.is_empty()).then_some(view)
    }

    /// The topic of an event, and the belief about it from now on, if there is one.
    fn belief(&self, event: &Event) -> Option<(Topic, Option<String>)> {
        let words = &self.script.words;
        Some(match &event.fact {
            Fact::Note(note) => {
                let NoteKind::Knows(source) = note.kind else { return None };
                let has_changed =
                    self.initial.get(&source).is_some_and(|initial| note.text != initial);
                (Topic::NewsOf(source), has_changed.then(|| words.resolve(&note.text)))
            }
            Fact::Claimed(Claim::Membership(Membership::Viewed { leader, .. })) => {
                (Topic::Leader, Some(format!("leader: {}", words.node(*leader))))
            }
            Fact::Claimed(Claim::Membership(Membership::Thinks { of, opinion })) => (
                Topic::Failure(*of),
                (*opinion == Opinion::Suspects).then(|| format!("{} has failed", words.node(*of))),
            ),
            Fact::Claimed(Claim::Delivery(
                Delivery::Notified { revision, .. } | Delivery::Changed { revision, .. },
            )) => (Topic::Revision, Some(format!("change {revision}"))),
            _ => return None,
        })
    }

    fn class(&self, (topic, event): (Topic, u64), now: u64) -> &'static str {
        let scene = self.script.scene;
        let is_absent = |node: NodeId| {
            scene
                .absences
                .iter()
                .any(|span| span.lane == node.index() && (span.from_ns..=span.to_ns).contains(&now))
        };
        match topic {
            _ if scene.causes.contains(&event)
                || scene.evidence_events().any(|evidence| evidence == event)
                    && now >= scene.focus_ns =>
            {
                "lost"
            }
            Topic::Failure(node) if !is_absent(node) => "info",
            Topic::NewsOf(_) => "ok",
            _ => "box",
        }
    }
}

impl Painter for Beliefs<'_> {
    fn format(&self) -> (&'static str, &'static str, i32) {
        ("beliefs", "Beliefs of each node", ROW * self.nodes.len() as i32)
    }

    fn observe(&mut self, event: &Event) -> bool {
        let Some(node) = event.node else { return false };
        if let Fact::Note(note) = &event.fact
            && note.kind == NoteKind::Knows(node)
        {
            self.initial.entry(node).or_insert_with(|| note.text.to_string());
        }
        let belief = self.nodes.contains_key(&node).then(|| self.belief(event)).flatten();
        let Some(beliefs) = self.nodes.get_mut(&node) else { return false };
        match belief {
            Some((topic, Some(text)))
                if beliefs.get(&topic).is_none_or(|(before, _)| *before != text) =>
            {
                beliefs.insert(topic, (text, event.number));
                true
            }
            Some((topic, None)) => beliefs.remove(&topic).is_some(),
            None if matches!(event.fact, Fact::Stopped(_)) => !std::mem::take(beliefs).is_empty(),
            _ => false,
        }
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        let scene = self.script.scene;
        let news: SortedMap<Topic, &String> = self
            .nodes
            .iter()
            .filter_map(|(node, beliefs)| {
                Some((Topic::NewsOf(*node), &beliefs.get(&Topic::NewsOf(*node))?.0))
            })
            .collect();
        let has_diverged = scene.checker == "convergence" && now >= scene.focus_ns;
        for (row, (node, beliefs)) in (0..).zip(self.nodes.iter()) {
            let (name, y) = (self.script.words.node(*node), TITLE_HEIGHT + ROW * row);
            canvas.clipped((8, y + 14), "small", &name, LEFT);
            let unheard = news.iter().filter(|(topic, _)| !beliefs.contains_key(*topic));
            let unheard =
                unheard.map(|_| ("has not heard", if has_diverged { "lost" } else { "fail" }));
            let held = beliefs
                .iter()
                .map(|(topic, (text, event))| (&**text, self.class((*topic, *event), now)));
            let mut x = LEFT;
            for (text, class) in unheard.chain(held) {
                let wide = (width(text, 11) + 8).clamp(92, WIDTH - LEFT - 8);
                if x + wide > WIDTH - 8 {
                    break;
                }
                canvas.rect([x, y, wide, ROW - 5], class, &format!("{name}: {text}"));
                canvas.fitted(
                    (x + wide / 2, y + 14),
                    if class == "lost" { "small bad" } else { "small" },
                    text,
                    wide,
                );
                x += wide + 4;
            }
        }
    }
}
