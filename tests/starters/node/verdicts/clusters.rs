//! Small clusters, one for each way in which many runs can end. `table.json` has their verdicts.

use std::process::{self, Command};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use elara::prelude::*;

/// Broadcasts its number of ticks, and remembers whether a message was overtaken.
#[derive(Debug)]
pub struct Peer {
    ticks: u64,
    last: u64,
    is_reordered: bool,
    raises: u64,
    on_tick: fn(&mut Self),
}

#[derive(Debug)]
struct Raise;

impl Node for Peer {
    type Message = u64;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), Duration::from_millis(100));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.ticks += 1;
        (self.on_tick)(self);
        ctx.broadcast(&self.ticks);
        self.on_start(ctx);
    }

    fn on_message(&mut self, _: NodeId, tick: u64, _: &mut Context<'_, Self>) {
        self.is_reordered |= tick < self.last;
        self.last = tick;
    }
}

fn peers(on_tick: fn(&mut Peer)) -> Nodes<Peer> {
    Nodes::new("peer", 2, move |_| Peer {
        ticks: 0,
        last: 0,
        is_reordered: false,
        raises: 0,
        on_tick,
    })
}

fn plain(name: &'static str) -> Cluster<Peer> {
    Cluster::new(name, peers(|_| {}))
}

fn passing(name: &'static str) -> Cluster<Peer> {
    plain(name).always("true", |_| true)
}

fn reordering(name: &'static str) -> Cluster<Peer> {
    plain(name).always("nothing-lost-or-reordered", |nodes| {
        let is_reordered = nodes.iter().any(|node| node.is_reordered);
        if is_reordered { Err("a tick is out of order".to_owned()) } else { Ok(()) }
    })
}

fn leak(peer: &mut Peer) {
    static TICKETS: AtomicU64 = AtomicU64::new(0);
    peer.ticks = TICKETS.fetch_add(1, Ordering::Relaxed);
}

/// Sends SIGINT to this process, as Ctrl-C does. A second one would end it at once.
fn interrupt() {
    static IS_SENT: AtomicBool = AtomicBool::new(false);
    if IS_SENT.swap(true, Ordering::Relaxed) {
        return;
    }

    let command = format!("kill -INT {}", process::id());
    assert!(Command::new("sh").args(["-c", &command]).status().expect("it starts").success());
    // Another thread handles the signal.
    thread::sleep(Duration::from_millis(500));
}

pub fn all() -> Vec<Cluster<Peer>> {
    let raising = || peers(|_| {}).action(|_, _| Raise, |peer, Raise, _| peer.raises += 1);
    let panicking = || peers(|peer| assert!(peer.ticks < 2, "a second tick"));
    vec![
        passing("passing"),
        plain("only-assertions"),
        passing("reached")
            .sometimes("reordered", |nodes| nodes.iter().any(|node| node.is_reordered)),
        reordering("some-known").known("issue 1", "nothing-lost-or-reordered", "out of order"),
        reordering("failing"),
        Cluster::new("panicking", panicking()),
        reordering("known-by-name").known("issue 1", "nothing-lost-or-reordered", "lost"),
        Cluster::new("known-by-file", panicking()).known("issue 1", "panic", "clusters"),
        Cluster::new("needy", raising())
            .eventually("raised", |nodes| nodes.iter().any(|node| node.raises > 0)),
        passing("unreached").sometimes("never", |_| false),
        plain("all-known")
            .always("fresh", |nodes| nodes.iter().all(|node| node.ticks == 0))
            .known("issue 1", "fresh", ""),
        Cluster::new("all-known-panics", panicking()).known("issue 1", "panic", r"clusters\.rs"),
        passing("cut-short").set("limits.events=5"),
        // Only the runs of the search get this far with invariants, and it catches the signal.
        plain("interrupted").shares("IS_SENT").always("true", |nodes| {
            if nodes.changed().any(|node| node.ticks == 20) {
                interrupt();
            }
            true
        }),
        Cluster::new("leaking", peers(leak)).shares("TICKETS").always("true", |_| true),
    ]
}
