//! The choice of the final reads and the probes, and of the client of each.

use std::collections::VecDeque;

use elara_base::history::{HistoryEvent, Operation, Phase};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_workloads::generator::Probe;

use crate::client::ListedOperation;
use crate::client::recovery::Task;
use crate::recovery::AssignedProbe;
use crate::{NO_CAUSE, Simulation};

/// The most keys that the probes of one function update. Of more keys, they take an even sample,
/// and those whose updates have failed last.
const PROBED_KEYS_MAX: u64 = 64;

/// The number of failed updates that are remembered for the probes.
const FAILED_UPDATES_MAX: usize = 32;

impl Simulation {
    /// Remembers an update of the load that has not succeeded: its key may be stuck.
    pub(crate) fn note_failed_update(&mut self, client: usize, ended: &HistoryEvent) {
        let operation = &ended.operation;
        if ended.phase == Phase::Ok
            || operation.is_read()
            || !self.clients[client].client.generator.draws(operation.function)
        {
            return;
        }

        let failed_updates = &mut self.recovery.failed_updates;
        if failed_updates.len() == FAILED_UPDATES_MAX {
            failed_updates.pop_front();
        }
        failed_updates.push_back((client, Probe::Like(operation.clone())));
    }

    /// Keeps the test updates of the recovery phase from writing a value that the workload's script
    /// has written. Checkers may identify a write by its value.
    pub(super) fn skip_used_values(&mut self) {
        let script = self.options.workload.script.clone().unwrap_or_default();
        self.skip_values_of(script.iter().map(|entry| &entry.operation));
    }

    /// Makes sure that no client draws a value that these operations write.
    pub(crate) fn skip_values_of<'a>(&mut self, stated: impl Iterator<Item = &'a Operation>) {
        let highest = stated.map(|operation| operation.value.highest_number()).max();
        let highest = highest.unwrap_or(0).clamp(0, u32::MAX.into()) as u32;
        for slot in self.clients.iter_mut() {
            slot.client.generator.skip_values(highest);
        }
    }

    /// The probes, in order: updates that must succeed after the faults, to show that the system
    /// makes progress. Each comes with the index of its client. A read-only workload has none.
    pub(crate) fn plan_probes(&self) -> VecDeque<AssignedProbe> {
        if self.options.workload.script.is_some() {
            self.probes_of_script()
        } else {
            self.probes_of_generators()
        }
    }

    /// The test updates for the recovery phase of a scripted workload: one like each update of the
    /// script, unless an earlier one has the same function, keys and node. Each client sends at
    /// least one of each of its functions.
    fn probes_of_script(&self) -> VecDeque<AssignedProbe> {
        let workload = &self.options.workload;
        let mut seen = SortedSet::new();
        let mut callers = SortedSet::new();
        let mut probes = VecDeque::new();
        for entry in workload.script.iter().flatten() {
            let client = entry.client as usize;
            let update = workload.resolved(entry).operation;
            let fixed_node = self.clients[client].client.fixed_node();
            if update.is_read() {
                continue;
            }

            let is_new_caller = callers.insert((client, update.function));
            let is_new_update = seen.insert((
                update.function,
                update.key.clone(),
                update.final_reads(),
                fixed_node,
            ));
            if is_new_caller || is_new_update {
                probes.push_back((client, Probe::Like(update)));
            }
        }
        probes
    }

    /// The test updates for the recovery phase of a random workload: one of each kind for each key,
    /// or for a sample of many keys. Each further client sends one of each kind, because its own
    /// session or connection may be stuck.
    fn probes_of_generators(&self) -> VecDeque<AssignedProbe> {
        let mut covered = SortedSet::new();
        let mut probes = VecDeque::new();
        let mut is_sample = false;

        for index in self.clients.of_workload() {
            for (function, keys) in self.clients[index].client.generator.updates() {
                let count = if covered.insert(function) { keys.min(PROBED_KEYS_MAX) } else { 1 };
                is_sample |= keys > PROBED_KEYS_MAX;
                for position in 0..count {
                    // The keys are spread evenly.
                    probes.push_back((index, Probe::OfKey(function, position * keys / count)));
                }
            }
        }

        if is_sample {
            probes.extend(self.recovery.failed_updates.iter().cloned());
        }
        probes
    }

    /// Distributes the reads of all data after the faults among the clients that have not given up.
    pub(super) fn assign_final_reads(&mut self) {
        let reads = self.all_final_reads();
        let mut readers: Vec<usize> = self.clients.of_workload().collect();
        readers.retain(|&index| !self.clients[index].client.has_given_up());
        let fixed_nodes: Vec<_> =
            readers.iter().map(|&index| self.clients[index].client.fixed_node()).collect();

        for (rank, &index) in readers.iter().enumerate() {
            let task = Task::Reads(share_of(&reads, rank, &fixed_nodes));
            self.with_client(index, NO_CAUSE, |client, now, actions| {
                client.assign(task, now, actions);
            });
        }
    }

    /// A read of each key that the clients may have used. If the workload reads every node, each
    /// read is listed once for each node that should be up. Otherwise any node may answer.
    fn all_final_reads(&mut self) -> Vec<ListedOperation> {
        let workload = &self.options.workload;
        let clients = &mut self.clients[..workload.groups().count()];
        let reads_every_node = workload.kind.is_some_and(|kind| kind.reads_every_node);

        let mut reads: Vec<Operation> = match &workload.script {
            Some(script) if !reads_every_node => script
                .iter()
                .flat_map(|entry| workload.resolved(entry).operation.final_reads())
                .collect(),
            _ => {
                without_repetitions(clients.iter().map(|slot| slot.client.generator.final_reads()))
            }
        };
        reads.extend(clients.iter_mut().flat_map(|slot| slot.client.generator.begin_final()));
        if !reads_every_node {
            let steps = self.observer.outcome.played.steps.iter().flatten();
            let stated = steps.filter_map(|played| played.step.operation().cloned());
            reads.extend(stated.flat_map(|operation| workload.define(operation).final_reads()));
        }
        reads.sort_unstable();
        reads.dedup();

        let core = self.observer.outcome.health.core();
        let must_answer = |node: &NodeId| {
            // A supervisor restarts a server that is down.
            let is_or_will_be_up =
                self.machines[node.index()].is_up || self.options.is_supervised(*node);
            is_or_will_be_up && core.is_none_or(|core| core.contains(node))
        };
        let nodes = if reads_every_node {
            self.options.cluster.served().into_iter().filter(must_answer).map(Some).collect()
        } else {
            vec![None]
        };
        reads.iter().flat_map(|read| nodes.iter().map(|node| (read.clone(), *node))).collect()
    }
}

/// The operations of some lists, in any order. Each client lists a read of each key, so the lists
/// may not fit into the memory together.
fn without_repetitions(lists: impl Iterator<Item = Vec<Operation>>) -> Vec<Operation> {
    let mut all = Vec::new();
    let mut previous = Vec::new();
    for list in lists {
        if list != previous {
            all.extend_from_slice(&list);
            all.sort_unstable();
            all.dedup();
            previous = list;
        }
    }
    all
}

/// The share of the final operations that the client with this index gets. `fixed_nodes` has the
/// node to which each client is bound, if any.
///
/// The clients of each node together make every read, because a replica that has diverged shows
/// that only to its own clients. All clients divide other operations and reads for a named node. A
/// client with no share gets one read, because its session or connection may be stuck.
fn share_of(
    operations: &[ListedOperation],
    client: usize,
    fixed_nodes: &[Option<NodeId>],
) -> VecDeque<ListedOperation> {
    let count_on_same_node =
        |among: &[_]| among.iter().filter(|node| **node == fixed_nodes[client]).count();
    let rank = count_on_same_node(&fixed_nodes[..client]);
    let sharers = count_on_same_node(fixed_nodes);

    let mut share = VecDeque::new();
    for (position, (operation, node)) in operations.iter().enumerate() {
        let is_own = match node {
            None if operation.is_read() => position % sharers == rank,
            _ => position % fixed_nodes.len() == client,
        };
        if is_own {
            share.push_back((operation.clone(), *node));
        }
    }

    if share.is_empty() {
        share.extend(operations.iter().find(|(operation, _)| operation.is_read()).cloned());
    }
    share
}
