//! The simulation test of the protocol in `protocol.rs`: its cluster, and an adapter that performs
//! its I/O in elara.
//!
//! Replace the protocol with your own, then the adapter, then the invariants.

pub mod protocol;

use elara::prelude::*;

use crate::protocol::{Message, Task, Tickets};

/// The cluster: its nodes, its clients, the faults that it survives, and its invariants.
pub fn tickets() -> Cluster<Server> {
    Cluster::new("tickets", Nodes::new("server", 1..=5, Server::new))
        .clients(&workload::UNIQUE_IDS)
        .ordered_links()
        .survives([Fault::Crash, Fault::PowerFailure])
        .limit("block", 10)
        .safeguard("sync-first", "The first node hands out a block before its disk has it.")
        .always("blocks-differ", |nodes| {
            let mut pairs =
                nodes.pairs().map(|(a, b)| (&a.tickets.available, &b.tickets.available));
            pairs.all(|(a, b)| a.is_empty() || a.end != b.end)
        })
        .sometimes("second-block", |nodes| nodes.iter().any(|node| node.tickets.handed_out > 10))
}

/// A node. All of this is in memory: a crash loses it, and `on_start` restores it from the disk.
#[derive(Debug)]
pub struct Server {
    tickets: Tickets<ReplyToken>,
    /// One record for each block that this node has handed out.
    journal: Option<Journal>,
    syncs: bool,
}

impl Node for Server {
    type Message = Message;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let Ok((journal, records)) = Journal::open(&mut ctx.disk(), "blocks") else {
            return ctx.stop("its disk is damaged");
        };
        self.tickets.recover(records.len() as u64);
        self.journal = Some(journal);
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let tasks = self.tickets.on_request(request.token);
        self.perform(tasks, ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<'_, Self>) {
        let tasks = self.tickets.on_message(from.0, &message);
        self.perform(tasks, ctx);
    }
}

impl Server {
    fn new(config: &NodeConfig) -> Self {
        let tickets = Tickets::new(config.limit("block"));
        Self { tickets, journal: None, syncs: config.is_on("sync-first") }
    }

    fn perform(&mut self, tasks: Vec<Task<ReplyToken>>, ctx: &mut Context<'_, Self>) {
        for task in tasks {
            match task {
                Task::Send(to, message) => ctx.send(NodeId(to), message),
                Task::Answer(client, number) => ctx.reply(client, Reply::ok(number as i64)),
                Task::RecordBlock => {
                    if self.record_block(ctx).is_err() {
                        return ctx.stop("its disk is damaged");
                    }
                }
            }
        }
    }

    /// Power may fail between any two disk operations, and elara tries it.
    fn record_block(&mut self, ctx: &mut Context<'_, Self>) -> Result<(), DiskError> {
        let journal = self.journal.as_mut().expect("it was opened at the start");
        journal.append(&mut ctx.disk(), &[])?;
        if self.syncs {
            journal.sync(&mut ctx.disk())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::proptest;

    proptest! {
        #[test]
        fn no_number_is_given_out_twice(case in elara_proptest::cases()) {
            // Each case has another seed, and so other random faults.
            case.check(&super::tickets())?;
        }
    }
}
