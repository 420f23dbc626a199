//! A lock service: one node grants a lock, and only its holder may write to a store.
//! `docs/tutorials/lock-service.md` explains it.

use elara::prelude::*;

fn main() -> ExitCode {
    elara::cli::main(&[&locks()])
}

/// The node that grants the lock.
const LOCK: NodeId = NodeId(0);
/// The node that stores writes. All other nodes are workers.
const STORE: NodeId = NodeId(1);
/// How long a worker holds the lock.
const LEASE: Duration = Duration::from_secs(1);
/// How often a worker requests the lock, or writes.
const PAUSE: Duration = Duration::from_millis(50);

#[derive(Clone, Debug, Hash)]
enum Letter {
    /// Requests the lock.
    Acquire,
    /// Grants the lock with this token.
    Granted(u64),
    /// A write under the lock with this token.
    Write(u64),
}

#[derive(Debug, Default)]
struct Locks {
    /// Whether the store rejects writes with an old token.
    fences: bool,
    /// Whether a grant is durable before it is sent.
    syncs: bool,
    /// The newest token that this node has granted, received or seen.
    token: u64,
    /// When the lock expires, on this node's clock.
    until: Option<LocalTime>,
    /// One record for each token up to the newest.
    journal: Option<Journal>,
}

impl Node for Locks {
    type Message = Letter;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if [LOCK, STORE].contains(&ctx.id()) {
            let Ok((journal, records)) = Journal::open(&mut ctx.disk(), "locks") else {
                return ctx.stop("its disk failed");
            };
            self.journal = Some(journal);
            self.token = records.len() as u64;
            // A worker may still hold the last lock.
            self.until = Some(ctx.now() + LEASE);
        } else {
            ctx.set_timer((), PAUSE);
        }
    }

    fn on_message(&mut self, from: NodeId, letter: Letter, ctx: &mut Context<'_, Self>) {
        match letter {
            Letter::Acquire => {
                if self.until.is_some_and(|until| ctx.now() < until) {
                    return;
                }
                if self.next_token(ctx).is_err() {
                    return ctx.stop("its disk failed");
                }
                ctx.send(from, Letter::Granted(self.token));
            }
            Letter::Granted(token) => {
                (self.token, self.until) = (token, Some(ctx.now() + LEASE));
                ctx.claim(Claim::LeaseHeld { resource: 0, token });
            }
            Letter::Write(token) => {
                if self.fences && token < self.token {
                    return;
                }
                // After a restart, the store must still reject older tokens.
                if (self.token..token).any(|_| self.next_token(ctx).is_err()) {
                    return ctx.stop("its disk failed");
                }
                let holder = u64::from(from.0);
                ctx.claim(Claim::TokenAccepted { resource: 0, token, holder });
            }
        }
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        if self.until.is_some_and(|until| ctx.now() < until) {
            ctx.send(STORE, Letter::Write(self.token));
        } else {
            ctx.send(LOCK, Letter::Acquire);
        }
        ctx.set_timer((), PAUSE);
    }
}

impl Locks {
    /// Makes the next token durable.
    fn next_token(&mut self, ctx: &mut Context<'_, Self>) -> Result<(), DiskError> {
        self.token += 1;
        self.until = Some(ctx.now() + LEASE);
        let journal = self.journal.as_mut().expect("it was opened at the start");
        journal.append(&mut ctx.disk(), &[])?;
        if self.syncs { journal.sync(&mut ctx.disk()) } else { Ok(()) }
    }
}

fn locks() -> Cluster<Locks> {
    let nodes = Nodes::new("node", 3..=6, |config| Locks {
        fences: config.is_on("fencing"),
        syncs: config.id() == STORE || config.is_on("synced-locks"),
        ..Locks::default()
    });

    Cluster::new("locks", nodes)
        .survives([Fault::Crash, Fault::PowerFailure, Fault::ClockSkew])
        .promises(&["mutual-exclusion"])
        .safeguard("fencing", "The store takes every write, also one that was long under way.")
        .safeguard(
            "synced-locks",
            "A lock is given out before the disk has it, and again after a loss of power.",
        )
}

#[cfg(test)]
mod tests {
    use elara::testing::{expect_ok_on, load_for};

    #[test]
    fn the_store_has_one_writer_at_a_time() {
        let scenario = load_for(&super::locks(), "scenarios/everything.json");
        expect_ok_on(&super::locks(), &scenario, 1..=200);
    }

    #[test]
    fn the_store_still_fences_after_a_restart() {
        let scenario = load_for(&super::locks(), "scenarios/regressions/forgotten-fence.json");
        expect_ok_on(&super::locks(), &scenario, 1..=20);
    }
}
