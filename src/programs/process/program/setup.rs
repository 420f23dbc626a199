//! The start of a program, as in Maelstrom: all nodes answer `init`, then all answer `topology` if
//! the workload has one, and only then do clients and random faults begin. A node that restarts
//! goes through the same steps alone.

use std::cell::Cell;
use std::rc::{Rc, Weak};
use std::time::Duration;

use elara_base::node::context::Context;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::system::SETUP_DONE;
use serde_json::{Value as Json, json};

use crate::program::{Program, Timer};
use crate::protocol::checker::{INIT_SENT, SETUP_ANSWERED, TOPOLOGY_SENT};
use crate::protocol::replies::result_field;
use crate::protocol::{Message, excerpt};
use crate::topology::neighbours;

/// The senders of `init` and `topology`. In Maelstrom they are two clients, and some programs rely
/// on the form of their names.
const INIT_CLIENT: &str = "c99998";
const TOPOLOGY_CLIENT: &str = "c99999";

/// The shortest and the longest interval at which a node polls the stages of the others.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(1);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(100);

/// The progress of a node through the setup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    #[default]
    InitSent,
    InitAnswered,
    TopologySent,
    AllAnswered,
    /// It gets the requests of clients.
    Serving,
}

/// The stage of each node in its first start. When a node stops, its weak pointer expires, so the
/// others no longer wait for it.
#[derive(Debug, Default)]
pub(super) struct FirstStages(SortedMap<NodeId, Weak<Cell<Stage>>>);

impl FirstStages {
    /// Records the start of a node. Only its first one counts.
    pub fn add(&mut self, node: NodeId, stage: &Rc<Cell<Stage>>) {
        self.0.entry(node).or_insert_with(|| Rc::downgrade(stage));
    }

    /// Whether all `nodes` have started, and each has reached `stage` or stopped.
    fn have_all_reached(&self, stage: Stage, nodes: usize) -> bool {
        self.0.len() == nodes
            && self.0.values().filter_map(Weak::upgrade).all(|reached| reached.get() >= stage)
    }
}

impl Stage {
    /// The type of the request that the node has yet to answer.
    pub const fn unanswered(self) -> Option<&'static str> {
        match self {
            Self::InitSent => Some("init"),
            Self::TopologySent => Some("topology"),
            Self::InitAnswered | Self::AllAnswered | Self::Serving => None,
        }
    }
}

pub(super) fn is_setup_client(name: &str) -> bool {
    [INIT_CLIENT, TOPOLOGY_CLIENT].contains(&name)
}

impl Program {
    pub(super) fn send_init(&mut self, ctx: &mut Context<'_, Self>) {
        let names = &self.settings.names;
        let mut body = json!({
            "type": "init",
            "node_id": names.name(ctx.id()),
            "node_ids": *names.0,
            "msg_id": 1,
        });
        if let Some(settings) = &self.settings.settings {
            body["settings"] = settings.clone();
        }

        ctx.cover(INIT_SENT);
        self.deliver(&Message::new(INIT_CLIENT.to_owned(), names.name(ctx.id()), &body), ctx);
    }

    fn send_topology(&mut self, ctx: &mut Context<'_, Self>) {
        let topology =
            self.settings.topology.expect("only a workload with a topology has this stage");
        let size = ctx.cluster_size();
        let name = |index: usize| self.settings.names.name(NodeId(index as u32));
        let entry = |node| {
            (name(node), neighbours(topology, node, size).into_iter().map(name).collect::<Json>())
        };

        let body = json!({
            "type": "topology",
            "topology": (0..size).map(entry).collect::<Json>(),
            "msg_id": 1,
        });
        let message = Message::new(TOPOLOGY_CLIENT.to_owned(), name(ctx.id().index()), &body);

        self.stage.set(Stage::TopologySent);
        ctx.cover(TOPOLOGY_SENT);
        self.deliver(&message, ctx);
    }

    /// Handles a reply to `init` or `topology`, and advances the stage. An error says how the
    /// program has broken the protocol.
    pub(super) fn on_setup_reply(
        &mut self,
        reply: &Message,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), String> {
        let body = reply.body();
        let next = match (self.stage.get(), &*reply.destination) {
            // Both requests have the `msg_id` 1.
            _ if body["in_reply_to"] != 1 => {
                self.note_stray_reply(reply);
                return Ok(());
            }
            (Stage::InitSent, INIT_CLIENT) if body["type"] != "init_ok" => {
                return Err(format!(
                    "answered `init` with {}, not with `init_ok`",
                    excerpt(&body.to_string())
                ));
            }
            (Stage::InitSent, INIT_CLIENT) if self.settings.topology.is_some() => {
                Stage::InitAnswered
            }
            (Stage::InitSent, INIT_CLIENT) => Stage::AllAnswered,
            (Stage::TopologySent, TOPOLOGY_CLIENT) => {
                let answer = excerpt(&body.to_string());
                // Only the form of the reply is checked: it has no result.
                result_field("topology", &body, None)
                    .map_err(|why| format!("answered `topology` with {answer}: {why}"))?;
                Stage::AllAnswered
            }
            _ => return Ok(()),
        };

        self.stage.set(next);
        ctx.cover(SETUP_ANSWERED);
        ctx.set_timer(Timer::Setup(POLL_INTERVAL_MIN), POLL_INTERVAL_MIN);
        Ok(())
    }

    /// Goes on to the next stage if all nodes have reached this one, and otherwise polls again
    /// after twice the time, up to a limit. `waited` is the time since the last poll.
    pub(super) fn continue_setup(&mut self, waited: Duration, ctx: &mut Context<'_, Self>) {
        let stage = self.stage.get();
        assert!(
            matches!(stage, Stage::InitAnswered | Stage::AllAnswered),
            "only an answer sets the timer"
        );

        if !self.shared.borrow().first_stages.have_all_reached(stage, self.program_count()) {
            let wait = (2 * waited).min(POLL_INTERVAL_MAX);
            ctx.set_timer(Timer::Setup(wait), wait);
        } else if stage == Stage::InitAnswered {
            self.send_topology(ctx);
        } else {
            self.stage.set(Stage::Serving);
            ctx.cover(SETUP_DONE);
            for request in std::mem::take(&mut self.early_requests) {
                self.serve(request, ctx);
            }
        }
    }
}
