//! Describes what the blocked threads of a program are waiting for.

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
use crate::processes::{Process, Thread, ThreadState};
use crate::table;
use crate::wait_queue::WaitQueue;

/// The maximum length of the result of [`Kernel::waits_for`].
const NAMED_MAX: usize = 3;

/// For each peer that has restarted, a time of this kernel before the restart.
type Restarts = SortedMap<NodeId, LocalTime>;

/// Something that a thread waits for, from most to least informative. The later variants are usual
/// in any idle program.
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
    /// The most informative things that its threads wait for, as nouns. Empty if a thread is busy.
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
                    // The name of the call explains a wait for no file, and the timeout of any
                    // wait.
                    if (files.is_empty() || wait.deadline.is_some())
                        && let Some(name) = table::name(request)
                    {
                        all.insert(awaited_by(name, wait));
                    }
                    all.extend(files);
                }
                ThreadState::Stalled { .. } => _ = all.insert(Awaited::EndOfStall),
                ThreadState::Spinning { .. } => _ = all.insert(Awaited::Thread),
                ThreadState::Running | ThreadState::BackingOff(_) => return Vec::new(),
            }
        }

        // A shell always waits for its child. The child's own waits are more informative.
        if all.len() > 1 {
            all.remove(&Awaited::Child);
        }
        all.iter().take(NAMED_MAX).map(Awaited::noun).collect()
    }

    /// Whether each thread waits for another one without a timeout, and no signal can end that.
    #[must_use]
    pub fn is_deadlocked(&self) -> bool {
        let waits_for_thread = |thread: &Thread| match &thread.state {
            ThreadState::Blocked { request, wait, .. } => {
                wait.deadline.is_none()
                    && table::name(request) == Some("futex")
                    && !self.process(thread.process).is_stopped
            }
            _ => false,
        };
        self.threads.values().all(waits_for_thread)
            && self.runnable_threads().next().is_none()
            && self.next_timer().is_none()
            && self.handled_stop_signal().is_none()
    }

    /// The sockets and pipes that end a wait, directly or through `epoll`.
    fn awaited_files(&self, process: &Process, wait: &Wait, restarts: &Restarts) -> Vec<Awaited> {
        let descriptions =
            || process.descriptors.iter().map(|(_, descriptor)| &descriptor.description);
        let epolls: Vec<_> = descriptions()
            .filter_map(|description| description.downcast::<Epoll>())
            .filter(|epoll| wait.includes(epoll.queue()))
            .collect();
        let ends_wait = |queue: &WaitQueue| {
            wait.includes(queue) || epolls.iter().any(|epoll| epoll.watches(queue))
        };

        let mut awaited = Vec::new();
        for description in descriptions() {
            let Some(queues) = description.file.queues() else { continue };
            let awaits_writable = ends_wait(&queues.writable);
            if !awaits_writable && !ends_wait(&queues.readable) {
                continue;
            }

            if let Some(socket) = description.downcast::<Socket>() {
                awaited.extend(self.awaited_on_socket(socket, awaits_writable, restarts));
            } else if description.downcast::<PipeEnd>().is_some() {
                awaited.push(Awaited::Pipe);
            }
        }
        awaited
    }

    /// The thing that a thread waits for on a socket. `None` for a socket without an IP address,
    /// and for a peer that is no node.
    fn awaited_on_socket(
        &self,
        Socket { protocol }: &Socket,
        awaits_writable: bool,
        restarts: &Restarts,
    ) -> Option<Awaited> {
        // `poll` waits on both queues, whichever events it wants. So a thread counts as a reader if
        // the socket listens, or is writable already.
        let is_reading =
            !awaits_writable || protocol.is_listening() || protocol.events() & POLLOUT != 0;
        let Ok(peer_address) = protocol.peer_address() else {
            let (_, port) = self.network.locate(&protocol.local_address())?;
            return Some(if is_reading { Awaited::Port(port) } else { Awaited::Connect });
        };

        let (peer, _) = self.network.locate(&peer_address)?;
        let peer = peer?;
        let name = self.identity.names[peer.index()].clone();
        if !is_reading {
            return Some(Awaited::Room(name));
        }

        // A connection is half-open if the peer has restarted since its last segment arrived.
        Some(match (protocol.heard_at(), restarts.get(&peer)) {
            (Some(heard), Some(&restart)) if heard <= restart => Awaited::HalfOpen(name),
            _ => Awaited::Data(name),
        })
    }
}

/// The thing that a blocked call waits for, judged by the name of the call.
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
