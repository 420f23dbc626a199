//! Recovery: a node restores its promises and accepted proposals from disk.
//!
//! It does not know which values were chosen after its last snapshot: it learns that from a leader,
//! or as a candidate.

use elara_base::claim::Claim;
use elara_base::node::disk::DiskError;
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::LogIndex;
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::high_water_mark::HighWaterMark;

use crate::components::engine::Command;
use crate::components::participant::{Participant, random_timeout, set_write_back_timer};
use crate::components::paxos::acceptors::Acceptors;
use crate::components::paxos::{Ctx, Paxos, PaxosSettings};
use crate::components::storage::{
    ReadRetries, Storage, StorageCondition, StorageOptions, StorageStart,
};

/// Starts Paxos from its disk.
///
/// A node that has lost its promises must not respond to any request, so it stops for good.
///
/// # Errors
/// Disk errors. After a read error nothing has changed, so the host may retry if `retries` is
/// `Left`.
pub(super) fn start<C: Command>(
    settings: &PaxosSettings,
    retries: ReadRetries,
    ctx: &mut Ctx<'_, C>,
) -> Result<Paxos<C>, DiskError> {
    let PaxosSettings { options, rules } = settings.clone();
    // This random number tells this start of the node from earlier ones.
    let incarnation = ctx.random().word();

    let storage = rules.log.storage_options(options.directory.clone(), options.segment_bytes);
    let storage = StorageOptions { hard_state: rules.promise_writes, ..storage };
    let start = StorageStart::new(ctx.machine(), retries);
    let opened = Storage::open(&mut ctx.disk(), storage, start)?;
    let recovered = match opened.condition {
        StorageCondition::Sound => Acceptors::recover(opened, ctx.cluster_size()),
        _ => None,
    };
    let Some((acceptors, snapshot)) = recovered else {
        ctx.stop("its disk lost what it had promised");
        return Err(DiskError::NotFound);
    };

    // Only the slots in the snapshot are known to be chosen.
    let chosen = snapshot.as_ref().map_or(LogIndex(0), |snapshot| snapshot.slot);
    let state = snapshot.as_ref().map(|snapshot| (chosen, snapshot.bytes.clone()));
    let mut paxos = Paxos {
        me: Participant::new(ctx.id(), incarnation, options, random_timeout, state),
        highest_ballot: acceptors.promised(),
        acceptors,
        snapshot,
        chosen: HighWaterMark::at(chosen),
        pre_votes: SortedMap::new(),
        promises: SortedMap::new(),
        leader: None,
        pending_promises: Vec::new(),
        rules,
    };

    let mut digest = 0;
    if let Some(snapshot) = &paxos.snapshot {
        digest = Digest::of(&snapshot.bytes[..]);
        ctx.claim(paxos.snapshot_claim(snapshot));
    }
    ctx.claim(Claim::Recovered { last: chosen, applied: chosen, state: digest });

    paxos.report_role_and_leader(ctx);
    paxos.me.start_election_timer(ctx);
    set_write_back_timer(&[paxos.rules.log.writes, paxos.rules.promise_writes], ctx);
    Ok(paxos)
}
