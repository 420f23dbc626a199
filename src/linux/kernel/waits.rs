//! The blocked system calls of a program, in words.

use std::collections::BTreeSet;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::LocalTime;
use elara_base::system::deployment::HALF_OPEN;
use nix::libc::POLLOUT;

use crate::call::Wait;
use crate::epoll::Epoll;
use crate::kernel::Kernel;
use crate::network::Socket;
use crate::pipes::PipeEnd;
use crate::processes::{Process, ThreadState};
use crate::table;
use crate::wait_queue::WaitQueue;

/// The number of things that are named.
const NAMED_MAX: usize = 3;

type Restarts = SortedMap<NodeId, LocalTime>;

/// Something that a thread waits for. The later ones are usual in any idle program.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Awaited {
    Continuation,
    HalfOpen(String),
    EndOfStall,
    FileLock,
    Disk,
    Connect,
    Room(String),
    Data(String),
    Port(u16),
    Pipe,
    Thread,
    Timer,
    Signal,
    Child,
    Call(&'static str),
}

impl Awaited {
    fn noun(&self) -> String {
        match self {
            Self::Continuation => "SIGCONT".into(),
            Self::HalfOpen(peer) => {
                format!("data from {peer} on {HALF_OPEN} ({peer} forgot it when it restarted)")
            }
            Self::EndOfStall => "the end of `pause-thread`".into(),
            Self::FileLock => "a file lock".into(),
            Self::Disk => "its disk".into(),
            Self::Connect => "a connection to be established".into(),
            Self::Room(peer) => format!("room to send to {peer}"),
            Self::Data(peer) => format!("data from {peer}"),
            Self::Port(port) => format!("a client on port {port}"),
            Self::Pipe => "a pipe".into(),
            Self::Thread => "another thread".into(),
            Self::Timer => "a timer".into(),
            Self::Signal => "a signal".into(),
            Self::Child => "a child process".into(),
            Self::Call(name) => format!("`{name}` to return"),
        }
    }
}

impl Kernel {
    /// The most telling things that its threads wait for, as nouns. None if a thread is busy.
    /// `restarts` has the peers that have restarted, each with a time of this kernel before that.
    #[must_use]
    pub fn waits_for(&self, restarts: &Restarts) -> Vec<String> {
        let mut all = BTreeSet::new();
        for thread in self.threads.values() {
            let process = self.process(thread.process);
            match &thread.state {
                _ if process.is_stopped => _ = all.insert(Awaited::Continuation),
                ThreadState::Blocked { request, wait, .. } => {
                    let files = self.awaited_files(process, wait, restarts);
                    if files.is_empty() || wait.deadline.is_some() {
                        all.extend(table::name(request).map(|name| awaited_by(name, wait)));
                    }
                    all.extend(files);
                }
                ThreadState::Stalled { .. } => _ = all.insert(Awaited::EndOfStall),
                ThreadState::Spinning { .. } => _ = all.insert(Awaited::Thread),
                ThreadState::Running | ThreadState::Napping(_) => return Vec::new(),
            }
        }
        // The waits of the child say more than that of its shell.
        if all.len() > 1 {
            all.remove(&Awaited::Child);
        }
        all.iter().take(NAMED_MAX).map(Awaited::noun).collect()
    }

    /// The sockets and pipes that end a wait, directly or through `epoll`.
    fn awaited_files(&self, process: &Process, wait: &Wait, restarts: &Restarts) -> Vec<Awaited> {
        let files = || process.descriptors.iter().map(|(_, it)| &it.description);
        let epolls = files().filter_map(|it| it.downcast::<Epoll>());
        let epolls: Vec<_> = epolls.filter(|it| wait.includes(it.queue())).collect();
        let wakes =
            |it: &WaitQueue| wait.includes(it) || epolls.iter().any(|epoll| epoll.watches(it));
        let awaited = files().filter_map(|description| {
            let queues = description
                .file
                .queues()
                .filter(|it| wakes(&it.readable) || wakes(&it.writable))?;
            match description.downcast::<Socket>() {
                Some(socket) => self.awaited_at(socket, wakes(&queues.writable), restarts),
                None => description.downcast::<PipeEnd>().map(|_| Awaited::Pipe),
            }
        });
        awaited.collect()
    }

    fn awaited_at(
        &self,
        Socket { protocol }: &Socket,
        may_write: bool,
        restarts: &Restarts,
    ) -> Option<Awaited> {
        // `poll` waits on both queues, whichever events it wants.
        let reads = !may_write || protocol.is_listening() || protocol.events() & POLLOUT != 0;
        let Ok(peer) = protocol.peer_address() else {
            let (_, port) = self.network.locate(&protocol.local_address())?;
            return Some(if reads { Awaited::Port(port) } else { Awaited::Connect });
        };

        let peer = self.network.locate(&peer)?.0?;
        let name = self.identity.names[peer.index()].clone();
        Some(match (protocol.heard_at(), restarts.get(&peer)) {
            _ if !reads => Awaited::Room(name),
            (Some(heard), Some(&restart)) if heard <= restart => Awaited::HalfOpen(name),
            _ => Awaited::Data(name),
        })
    }
}

fn awaited_by(call: &'static str, wait: &Wait) -> Awaited {
    match call {
        "flock" | "fcntl" => Awaited::FileLock,
        "fsync" | "fdatasync" | "msync" | "sync" | "syncfs" => Awaited::Disk,
        "wait4" | "waitid" => Awaited::Child,
        _ if wait.deadline.is_some() => Awaited::Timer,
        "futex" => Awaited::Thread,
        "pause" | "rt_sigsuspend" | "rt_sigtimedwait" => Awaited::Signal,
        _ => Awaited::Call(call),
    }
}
