//! The controller: it removes silent brokers from the ISR, and appoints the leader.

use std::collections::{BTreeMap, BTreeSet};

use elara::prelude::*;
use serde::{Deserialize, Serialize};

use super::{Message, Partition};
use crate::common::Storage;

const SESSION_TIMEOUT: Duration = Duration::from_millis(300);
const REBALANCE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    Session(NodeId),
    /// Moves the leadership to the next broker, as an operator's tools do.
    Rebalance,
}

#[derive(Debug, Serialize, Deserialize)]
struct Metadata {
    partition: Partition,
    /// The latest life of each broker.
    restarts: BTreeMap<NodeId, u64>,
}

#[derive(Debug)]
pub struct Controller {
    metadata: Metadata,
    /// The brokers whose sessions have expired. They may not join the ISR.
    fenced: BTreeSet<NodeId>,
    storage: Storage,
}

impl Node for Controller {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if let Some(latest) = self.storage.open(ctx.machine()).pop() {
            self.metadata = latest;
        }

        for &broker in self.metadata.restarts.keys() {
            ctx.set_timer(Timer::Session(broker), SESSION_TIMEOUT);
        }
        ctx.set_timer(Timer::Rebalance, REBALANCE_INTERVAL);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<'_, Self>) {
        match message {
            Message::Heartbeat { restarts, version } => {
                self.on_heartbeat(from, restarts, version, ctx);
            }
            Message::AlterIsr { version, isr } => {
                if version == self.metadata.partition.version && isr.is_disjoint(&self.fenced) {
                    self.metadata.partition.isr = isr;
                    self.publish(ctx);
                }
            }
            other => unreachable!("{other:?} is for brokers"),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        let partition = &mut self.metadata.partition;
        // The last member of the ISR is the only broker that surely has all committed entries.
        let has_choice = partition.isr.len() > 1;

        match timer {
            Timer::Session(broker) => {
                self.fenced.insert(broker);
                if has_choice && partition.isr.remove(&broker) {
                    if partition.leader == broker {
                        appoint_next_leader(partition);
                    }
                    self.publish(ctx);
                }
            }
            Timer::Rebalance => {
                ctx.set_timer(Timer::Rebalance, REBALANCE_INTERVAL);
                if has_choice {
                    appoint_next_leader(partition);
                    self.publish(ctx);
                }
            }
        }
    }
}

impl Controller {
    pub fn new(config: &NodeConfig) -> Self {
        let restarts = config.nodes_of("broker").into_iter().map(|broker| (broker, 0)).collect();
        let metadata = Metadata { partition: Partition::first(config), restarts };
        Self { metadata, fenced: BTreeSet::new(), storage: Storage::default() }
    }

    fn on_heartbeat(
        &mut self,
        broker: NodeId,
        restarts: u64,
        version: u64,
        ctx: &mut Context<'_, Self>,
    ) {
        self.fenced.remove(&broker);
        ctx.set_timer(Timer::Session(broker), SESSION_TIMEOUT);

        if restarts > self.metadata.restarts[&broker] {
            self.metadata.restarts.insert(broker, restarts);
            if broker == self.metadata.partition.leader {
                self.metadata.partition.epoch += 1;
            }
            self.publish(ctx);
        } else if version < self.metadata.partition.version {
            self.tell(broker, ctx);
        }
    }

    /// Makes a change durable, and tells all brokers.
    fn publish(&mut self, ctx: &mut Context<'_, Self>) {
        self.metadata.partition.version += 1;
        self.storage.queue(&self.metadata);
        self.storage.flush(ctx.machine());

        for &broker in self.metadata.restarts.keys() {
            self.tell(broker, ctx);
        }
    }

    fn tell(&self, broker: NodeId, ctx: &mut Context<'_, Self>) {
        let restarts = self.metadata.restarts[&broker];
        ctx.send(broker, Message::State { restarts, partition: self.metadata.partition.clone() });
    }
}

fn appoint_next_leader(partition: &mut Partition) {
    let later = partition.isr.iter().find(|broker| **broker > partition.leader);
    partition.leader = *later.or(partition.isr.first()).expect("the ISR is never empty");
    partition.epoch += 1;
}
