//! The view of keys: the values that each partition or replica stores, committed or prepared, and
//! what reads find there.

use elara_base::claim::Role;
use elara_base::history::Value;
use elara_base::node::state::{ShownState, StoredKey};
use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::trace::{Event, Fact};

use crate::animation::{Painter, PanelHeader, Script, TITLE_HEIGHT, WIDTH};
use crate::diagram::canvas::Canvas;
use crate::scene::Harm;

const ROW: i32 = 56;
const ROWS_MAX: usize = 4;
const LEFT: i32 = 112;
/// The width of the name of a key, and of a version.
const KEY_WIDTH: i32 = 22;
const VERSION_WIDTH: i32 = 70;
/// The least width of a value without its version.
const VALUE_WIDTH: i32 = 24;

/// A row: a group that stores a share of the keys, or a node that stores all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    Group(GroupId),
    Node(NodeId),
}

pub(super) struct Keys<'a> {
    script: &'a Script<'a>,
    holders: Vec<Holder>,
    /// The latest notes of each replica about what it stores, and about its latest read.
    stores: SortedMap<(GroupId, NodeId), ShownState>,
    reads: SortedMap<(GroupId, NodeId), (u64, ShownState)>,
}

/// The state that an event shows.
pub(super) fn shown_state(event: &Event) -> Option<(NodeId, &ShownState)> {
    let Fact::Note(note) = &event.fact else { return None };
    event.node.zip(note.state.as_ref())
}

fn is_one_number(key: &StoredKey) -> bool {
    matches!(&key.versions[..], [only] if only.value.as_int().is_some())
}

impl<'a> Keys<'a> {
    /// The view, with a row for each holder whose nodes show their keys in notes; `None` without
    /// any. An empty `share` means that the node stores all keys.
    pub fn new(script: &'a Script<'a>) -> Option<Self> {
        let holder = |event: &&Event| match shown_state(event)? {
            (node, ShownState::Stores { share, .. }) if share.is_empty() => {
                Some(Holder::Node(node))
            }
            (_, ShownState::Stores { .. }) => Some(Holder::Group(event.group)),
            _ => None,
        };
        let holders: SortedSet<Holder> =
            script.words.index().notes().iter().filter_map(holder).collect();
        let holders: Vec<Holder> = holders.into_iter().take(ROWS_MAX).collect();
        (!holders.is_empty()).then(|| Self {
            script,
            holders,
            stores: SortedMap::new(),
            reads: SortedMap::new(),
        })
    }

    /// The nodes that represent a holder, the latest first: for a group, its leaders so far.
    fn representatives(&self, holder: Holder, now: u64) -> Vec<NodeId> {
        match holder {
            Holder::Node(node) => vec![node],
            Holder::Group(group) => {
                let roles = self.script.scene.roles.iter().rev();
                roles
                    .filter(|span| span.group.is_none_or(|span_group| span_group == group))
                    .filter(|span| span.role == Role::Leader && span.from_ns <= now)
                    .map(|span| NodeId(span.lane as u32))
                    .collect()
            }
        }
    }

    /// The replica whose state is drawn: the latest representative that has shown its state.
    fn replica(&self, holder: Holder, now: u64) -> Option<(GroupId, NodeId)> {
        let is_of_holder = |group: GroupId| match holder {
            Holder::Group(own) => own == group,
            Holder::Node(_) => true,
        };
        let replica = |node| {
            self.stores
                .keys()
                .find(|(group, other)| *other == node && is_of_holder(*group))
                .copied()
        };
        self.representatives(holder, now).into_iter().find_map(replica)
    }

    /// Draws the keys of the holder `name` side by side, each followed by a box for each version.
    /// An ellipsis stands for those that do not fit.
    fn draw_keys(&self, canvas: &mut Canvas, name: &str, y: i32, keys: &[StoredKey]) {
        let room = WIDTH - 8 - LEFT - KEY_WIDTH * keys.len() as i32;
        let count = keys.iter().map(|key| key.versions.len() as i32).sum::<i32>().max(1);

        // Numbers that have no room for their versions are drawn without them.
        let is_tight = VERSION_WIDTH * count > room && keys.iter().all(is_one_number);
        let width = if is_tight { (room / count).max(VALUE_WIDTH) } else { VERSION_WIDTH };
        // A single list, such as a cart, gets the room of two versions.
        let is_list = |key: &StoredKey| {
            key.versions.iter().any(|stored| matches!(stored.value, Value::List(_)))
        };
        let width = if count == 1 && keys.iter().any(is_list) { 2 * width } else { width };

        let mut x = LEFT;
        for StoredKey { key, versions } in keys {
            if x + KEY_WIDTH + width * versions.len() as i32 > WIDTH - 8 {
                canvas.label((x, y + 22), "small dim", "\u{2026}");
                return;
            }

            let key_position = (x + KEY_WIDTH / 2 - 1, y + 22);
            canvas.fitted(key_position, "small dim", &format!("k{key}"), KEY_WIDTH + 6);
            x += KEY_WIDTH;

            for stored in versions {
                let version = stored.version.as_ref().map_or_else(
                    || "prepared".into(),
                    |version| self.script.words.resolve(&version.into()),
                );
                let class = if stored.version.is_some() { "ok" } else { "info" };
                let title = format!("{name}, key {key}: {} ({version})", stored.value);
                canvas.rect([x, y + 4, width - 3, 30], class, &title);

                let middle = x + width / 2 - 1;
                let value = stored.value.to_string();
                let (value_y, value_width) =
                    if is_tight { (y + 23, width) } else { (y + 18, width - 10) };
                canvas.fitted((middle, value_y), "name", &value, value_width);
                let version_text = if is_tight { "" } else { &version };
                canvas.fitted((middle, y + 30), "tiny", version_text, VERSION_WIDTH + 18);
                x += width;
            }
        }
    }

    /// Whether a replica's read at the time `at` belongs to a wrong answer: the operation began
    /// before the read, and turned out wrong between the read and `now`.
    fn is_wrong(&self, at: u64, now: u64) -> bool {
        let wrong = self
            .script
            .harms
            .iter()
            .filter(|(_, (harm, since))| *harm == Harm::Wrong && (at..=now).contains(since));
        wrong
            .filter_map(|(request, _)| self.script.words.index().operation(*request))
            .any(|call| call.begin.at.as_nanos() <= at)
    }
}

impl Painter for Keys<'_> {
    fn header(&self) -> PanelHeader {
        let height = ROW * self.holders.len() as i32;
        PanelHeader { name: "keys", title: "Stored keys, with their versions", height }
    }

    fn observe(&mut self, event: &Event) -> bool {
        let Some((node, state)) = shown_state(event) else { return false };
        let replica = (event.group, node);
        let now = event.at.as_nanos();

        let is_change = match state {
            ShownState::Stores { .. } => {
                self.stores.insert(replica, state.clone()).as_ref() != Some(state)
            }
            ShownState::Reads { .. } => {
                self.reads.insert(replica, (now, state.clone()));
                true
            }
            _ => false,
        };
        is_change && self.holders.iter().any(|holder| self.replica(*holder, now) == Some(replica))
    }

    /// Draws a row for each holder: its name, the keys of its replica, and that replica's last
    /// read.
    fn draw(&self, canvas: &mut Canvas, now: u64) {
        for (row, &holder) in (0..).zip(&self.holders) {
            let y = TITLE_HEIGHT + ROW * row;
            let replica = self.replica(holder, now);
            let representative = replica
                .map(|(_, node)| node)
                .or_else(|| self.representatives(holder, now).first().copied());
            let name = match (holder, representative) {
                (Holder::Node(node), _) => self.script.label(node),
                (Holder::Group(group), Some(node)) => {
                    format!("{group} on {}", self.script.label(node))
                }
                (Holder::Group(group), None) => group.to_string(),
            };

            let is_down = representative.is_some_and(|node| {
                self.script.scene.absences.iter().any(|span| {
                    span.lane == node.index() && (span.from_ns..span.to_ns).contains(&now)
                })
            });
            canvas.rect([4, y, WIDTH - 8, ROW - 4], if is_down { "fail" } else { "region" }, "");

            // A lesson leaves replication out, and calls a group by its leader.
            let label = match representative {
                Some(node) if self.script.lesson().is_some() => self.script.label(node),
                _ => name.clone(),
            };
            canvas.clipped((10, y + 16), "small", &label, LEFT);

            if let Some(ShownState::Stores { share, keys }) =
                replica.and_then(|replica| self.stores.get(&replica))
            {
                canvas.clipped((10, y + 30), "tiny", share, LEFT + 10);
                self.draw_keys(canvas, &name, y, keys);
            }
            canvas.label((10, y + 45), "small warm", if is_down { "down" } else { "" });

            if let Some((at, ShownState::Reads { snapshot, found })) =
                replica.and_then(|replica| self.reads.get(&replica))
            {
                let found: Vec<String> =
                    found.iter().map(|(key, value)| format!("k{key} is {value}")).collect();
                let class = if self.is_wrong(*at, now) { "small bad" } else { "small dim" };
                let text = format!("last read ({snapshot}): {}", found.join(", "));
                canvas.clipped((LEFT, y + 47), class, &text, WIDTH - LEFT);
            }
        }
    }
}
