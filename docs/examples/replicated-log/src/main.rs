//! A replicated log with a fixed leader, the first node. It commits with a majority; while it is
//! down, no write is possible.
//!
//! The example shows the claims of a log (`docs/reference/claims.md`): with them elara checks the
//! log itself, not only the replies.

use std::collections::BTreeMap;

use elara::prelude::*;

fn main() -> ExitCode {
    elara::cli::main(&[&logs()])
}

const LEADER: NodeId = NodeId(0);
/// How often the leader sends missing entries to its followers.
const HEARTBEAT: Duration = Duration::from_millis(50);

type Entry = Vec<u8>;

#[derive(Clone, Debug, Hash)]
enum Letter {
    /// The leader's log from index `after` on, and its commit index.
    Entries { after: usize, entries: Vec<Entry>, commit: usize },
    /// The length of the sender's durable log.
    Have(usize),
}

#[derive(Default)]
struct Replica {
    /// Whether an entry is durable before it is sent or acknowledged.
    syncs: bool,
    journal: Option<Journal>,
    log: Vec<Entry>,
    /// On the leader: the length of each follower's log.
    followers: BTreeMap<NodeId, usize>,
    commit: usize,
    applied: usize,
    map: ReplicatedMap,
}

impl Replica {
    /// Reads the log from the disk.
    fn recover(&mut self, ctx: &mut Context<'_, Self>) -> Result<(), DiskError> {
        ctx.claim(Claim::Recovering);
        let (journal, log) = Journal::open(&mut ctx.disk(), "log")?;
        self.journal = Some(journal);
        log.into_iter().for_each(|entry| self.push(entry, ctx));
        ctx.claim(Claim::Durable { index: index(self.log.len()) });
        ctx.claim(Claim::Recovered { last: index(self.log.len()), applied: index(0), state: 0 });
        Ok(())
    }

    fn push(&mut self, entry: Entry, ctx: &mut Context<'_, Self>) {
        let digest = Digest::of(&entry);
        self.log.push(entry);
        let (index, generation) = (index(self.log.len()), Generation(1));
        ctx.claim(Claim::Append { index, generation, digest });
    }

    /// Appends entries, and makes them durable.
    fn append(
        &mut self,
        entries: impl Iterator<Item = Entry>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), DiskError> {
        let mut journal = self.journal.take().expect("it was opened at the start");
        for entry in entries {
            journal.append(&mut ctx.disk(), &entry)?;
            self.push(entry, ctx);
        }
        if self.syncs {
            journal.sync(&mut ctx.disk())?;
        }
        self.journal = Some(journal);
        ctx.claim(Claim::Durable { index: index(self.log.len()) });
        Ok(())
    }

    /// Applies committed entries.
    fn commit(&mut self, commit: usize, ctx: &mut Context<'_, Self>) {
        if commit <= self.commit {
            return;
        }
        self.commit = commit;
        ctx.claim(Claim::Commit { index: index(commit) });
        while self.applied < commit {
            let entry = &self.log[self.applied];
            self.applied += 1;
            let (index, digest) = (index(self.applied), Digest::of(entry));
            let request = self.map.apply(entry, ctx.machine());
            ctx.claim(Claim::Apply { index, digest, request });
        }
    }

    /// Sends missing entries to each follower.
    fn replicate(&self, ctx: &mut Context<'_, Self>) {
        for follower in ctx.peers() {
            let after = *self.followers.get(&follower).unwrap_or(&self.log.len());
            let (entries, commit) = (self.log[after..].to_vec(), self.commit);
            ctx.send(follower, Letter::Entries { after, entries, commit });
        }
    }

    fn handle(
        &mut self,
        from: NodeId,
        letter: Letter,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), DiskError> {
        match letter {
            Letter::Entries { after, entries, commit } => {
                if after <= self.log.len() {
                    let known = self.log.len() - after;
                    self.append(entries.into_iter().skip(known), ctx)?;
                    self.commit(commit.min(self.log.len()), ctx);
                }
                ctx.send(from, Letter::Have(self.log.len()));
            }
            Letter::Have(count) => {
                self.followers.insert(from, count);
                let mut counts: Vec<usize> = self.followers.values().copied().collect();
                counts.sort_unstable_by(|one, other| other.cmp(one));
                // Together with the leader, these followers are a majority.
                if let Some(&commit) = counts.get(ctx.cluster_size() / 2 - 1) {
                    self.commit(commit, ctx);
                }
            }
        }
        Ok(())
    }
}

fn index(count: usize) -> LogIndex {
    LogIndex(count as u64)
}

impl Node for Replica {
    type Message = Letter;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if self.recover(ctx).is_err() {
            return ctx.stop("its disk failed");
        }
        let role = if ctx.id() == LEADER { Role::Leader } else { Role::Follower };
        ctx.claim_role(Generation(1), role);
        ctx.set_timer((), HEARTBEAT);
    }

    fn on_message(&mut self, from: NodeId, letter: Letter, ctx: &mut Context<'_, Self>) {
        if self.handle(from, letter, ctx).is_err() {
            ctx.stop("its disk failed");
        }
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        if ctx.id() == LEADER {
            self.replicate(ctx);
        }
        ctx.set_timer((), HEARTBEAT);
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if ctx.id() != LEADER {
            return ctx.reply(request.token, Reply::NotLeader(Some(LEADER)));
        }
        let command = self.map.command(request);
        match self.append(std::iter::once(command), ctx) {
            Ok(()) => self.replicate(ctx),
            Err(_) => ctx.stop("its disk failed"),
        }
    }
}

fn logs() -> Cluster<Replica> {
    let replica =
        |config: &NodeConfig| Replica { syncs: config.is_on("synced-log"), ..Replica::default() };
    let nodes = Nodes::new("node", 3, replica).show(|node| Box::new((node.log.len(), node.commit)));

    // Not `log-matching`: if the leader loses an unsent entry, it writes another one at the same
    // index, in the same generation. Raft forbids that, because a follower may become leader.
    Cluster::new("logs", nodes)
        .clients(&workload::CAS_REGISTER)
        .survives([Fault::Crash, Fault::PowerFailure])
        .promises(&["linearizability", "durability", "leader-append-only", "leader-completeness"])
        .safeguard(
            "synced-log",
            "Entries are acknowledged before the disk has them, and a loss of power takes them back.",
        )
}

#[cfg(test)]
mod tests {
    use elara::testing::{expect_ok_on, load_for};

    #[test]
    fn it_loses_nothing() {
        let scenario = load_for(&super::logs(), "scenarios/everything.json");
        expect_ok_on(&super::logs(), &scenario, 1..=50);
    }
}
