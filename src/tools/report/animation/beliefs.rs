//! The view of beliefs: the news that each node has heard, the leader that it names, the nodes that
//! it suspects, and the latest change that it was notified of.
//!
//! *News* is a change of a node's own state, which spreads by gossip. Nodes report what they know
//! of each other in notes (`NoteKind::Knows`).

use elara_base::claim::Claim;
use elara_base::claim::delivery::Delivery;
use elara_base::claim::membership::{Membership, Opinion};
use elara_base::node::note::NoteKind;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::{Event, Fact};

use crate::animation::{Painter, PanelHeader, Script, TITLE_HEIGHT, WIDTH};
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
    /// For each node, the text of each belief and the number of the event that reported it.
    nodes: SortedMap<NodeId, SortedMap<Topic, (String, u64)>>,
    /// The first note of each node about itself, which does not count as news.
    initial: SortedMap<NodeId, String>,
}

impl<'a> Beliefs<'a> {
    /// The view of those of the first `NODES_MAX` nodes that ever have a belief; `None` if none.
    pub fn new(script: &'a Script<'a>) -> Option<Self> {
        let mut view = Self { script, nodes: SortedMap::new(), initial: SortedMap::new() };
        for event in script.trace() {
            if let Some(node) = event.node
                && node.index() < NODES_MAX
                && view.belief(event).is_some()
            {
                view.nodes.entry(node).or_default();
            }
        }
        (!view.nodes.is_empty()).then_some(view)
    }

    /// The topic of an event and the new belief about it, which is `None` if the node drops it.
    fn belief(&self, event: &Event) -> Option<(Topic, Option<String>)> {
        let words = &self.script.words;
        Some(match &event.fact {
            Fact::Note(note) => {
                let NoteKind::Knows(source) = note.kind else { return None };
                let has_changed =
                    self.initial.get(&source).is_some_and(|initial| note.text != initial);
                (Topic::NewsOf(source), has_changed.then(|| words.resolve(&note.text)))
            }
            Fact::Claimed(Claim::Membership(Membership::Viewed { leader, .. }))
                if self.script.shows_named_leaders() =>
            {
                (Topic::Leader, Some(format!("leader: {}", self.script.label(*leader))))
            }
            Fact::Claimed(Claim::Membership(Membership::Thinks { of, opinion })) => (
                Topic::Failure(*of),
                (*opinion == Opinion::Suspects)
                    .then(|| format!("{} has failed", self.script.label(*of))),
            ),
            Fact::Claimed(Claim::Delivery(
                Delivery::Notified { revision, .. } | Delivery::Changed { revision, .. },
            )) => (Topic::Revision, Some(format!("change {revision}"))),
            _ => return None,
        })
    }

    /// The CSS class of a belief that event number `event` reported: red (`lost`) if it is the
    /// first mistake or evidence, amber (`info`) for a false suspicion, and green (`ok`) for news.
    fn class(&self, topic: Topic, event: u64, now: u64) -> &'static str {
        let scene = self.script.scene;
        let is_absent = |node: NodeId| {
            scene
                .absences
                .iter()
                .any(|span| span.lane == node.index() && (span.from_ns..=span.to_ns).contains(&now))
        };

        let is_cause = scene.causes.contains(&event);
        let is_evidence =
            now >= scene.focus_ns && scene.evidence_events().any(|evidence| evidence == event);
        match topic {
            _ if is_cause || is_evidence => "lost",
            Topic::Failure(node) if !is_absent(node) => "info",
            Topic::NewsOf(_) => "ok",
            _ => "box",
        }
    }
}

impl Painter for Beliefs<'_> {
    fn header(&self) -> PanelHeader {
        let height = ROW * self.nodes.len() as i32;
        PanelHeader { name: "beliefs", title: "Beliefs of each node", height }
    }

    fn observe(&mut self, event: &Event) -> bool {
        let Some(node) = event.node else { return false };
        if let Fact::Note(note) = &event.fact
            && note.kind == NoteKind::Knows(node)
        {
            self.initial.entry(node).or_insert_with(|| note.text.to_string());
        }

        let belief = if self.nodes.contains_key(&node) { self.belief(event) } else { None };
        let Some(beliefs) = self.nodes.get_mut(&node) else { return false };
        match belief {
            Some((topic, Some(text)))
                if beliefs.get(&topic).is_none_or(|(before, _)| *before != text) =>
            {
                beliefs.insert(topic, (text, event.number));
                true
            }
            Some((topic, None)) => beliefs.remove(&topic).is_some(),
            // A node that stops forgets all its beliefs.
            None if matches!(event.fact, Fact::Stopped(_)) => !std::mem::take(beliefs).is_empty(),
            _ => false,
        }
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        let scene = self.script.scene;
        let has_diverged = scene.checker == "convergence" && now >= scene.focus_ns;
        let unheard_class = if has_diverged { "lost" } else { "fail" };

        // The news that nodes have about themselves, which all others should hear.
        let mut news = Vec::new();
        for (node, beliefs) in &self.nodes {
            if beliefs.contains_key(&Topic::NewsOf(*node)) {
                news.push(Topic::NewsOf(*node));
            }
        }

        for (row, (node, beliefs)) in (0..).zip(self.nodes.iter()) {
            let name = self.script.label(*node);
            let y = TITLE_HEIGHT + ROW * row;
            canvas.clipped((8, y + 14), "small", &name, LEFT);

            let unheard_count = news.iter().filter(|topic| !beliefs.contains_key(*topic)).count();
            let mut boxes = vec![("has not heard", unheard_class); unheard_count];
            for (topic, (text, event)) in beliefs {
                boxes.push((text.as_str(), self.class(*topic, *event, now)));
            }

            let mut x = LEFT;
            for (text, class) in boxes {
                let box_width = (width(text, 11) + 8).clamp(92, WIDTH - LEFT - 8);
                if x + box_width > WIDTH - 8 {
                    break;
                }
                canvas.rect([x, y, box_width, ROW - 5], class, &format!("{name}: {text}"));
                let text_class = if class == "lost" { "small bad" } else { "small" };
                canvas.fitted((x + box_width / 2, y + 14), text_class, text, box_width);
                x += box_width + 4;
            }
        }
    }
}
