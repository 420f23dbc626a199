//! Real servers beside the hosts of a Rust test, such as a database beside its service.
//!
//! Both have the same TCP, so only the types of their messages differ. A service in process runs in
//! the sandbox, where no program can be traced. So each handler of a server passes through an
//! [`Outside`] function, and so does its destructor.

use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::Arc;

use elara_base::node::context::Context;
use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::node::effects::Outbox;
use elara_base::node::host::{Host, NodeHost};
use elara_base::node::intervention::InterventionOrder;
use elara_base::node::kernel::{KernelHooks, Orphan};
use elara_base::node::{Detached, Message, Node, Request, StackFrame, Symptoms};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::LocalTime;
use elara_base::system::SystemConfig;
use elara_base::system::deployment::Deployment;
use elara_base::system::inputs::RecordedInputs;
use elara_run::programs::Programs;
use elara_simulation::world::disk::DiskImage;
use elara_tcp::orphan::CarriesPacket;

use crate::guest::{GuestContext, take_orphans};
use crate::hosts::ProgramHost;
use crate::program::{ProgramMessage, Timer};
use crate::servers::{ProgramNode, ServerCluster};

/// Calls its argument on the thread that has started the run.
pub type Outside = fn(&mut dyn FnMut());

/// The machines of a run whose configuration has servers beside other nodes. `factory` builds one
/// of those at each of its starts.
#[must_use]
pub fn host<N>(
    config: &SystemConfig,
    outside: Outside,
    factory: impl Fn(NodeId) -> N + 'static,
) -> Box<dyn Host>
where
    N: Node<Message: Message + CarriesPacket> + KernelHooks<N>,
{
    let (deployment, _) = config.deployment().expect("the run has servers");
    let cluster = KeptOutside::new(outside, || Rc::new(ServerCluster::of(config)));
    let servers = NodeHost::with_kernel_hooks(move |id| Adapter {
        node: KeptOutside::new(outside, || ProgramNode::new(id, cluster.value())),
        outbox: Outbox::default(),
        message_type: PhantomData,
    });
    Box::new(servers.with_first_nodes(deployment.first_server(), factory))
}

fn call<R>(outside: Outside, code: impl FnOnce() -> R) -> R {
    let mut code = Some(code);
    let mut result = None;
    outside(&mut || result = code.take().map(|code| code()));
    result.expect("the code has run")
}

/// A value that is built, used and dropped outside the sandbox.
struct KeptOutside<T> {
    value: Option<T>,
    outside: Outside,
}

impl<T> KeptOutside<T> {
    fn new(outside: Outside, build: impl FnOnce() -> T) -> Self {
        Self { value: Some(call(outside, build)), outside }
    }

    const fn value(&self) -> &T {
        self.value.as_ref().expect("only the destructor takes it")
    }

    fn read<R>(&self, read: impl FnOnce(&T) -> R) -> R {
        call(self.outside, || read(self.value()))
    }

    fn change<R>(&mut self, change: impl FnOnce(&mut T) -> R) -> R {
        let value = self.value.as_mut().expect("only the destructor takes it");
        call(self.outside, || change(value))
    }
}

impl<T> Drop for KeptOutside<T> {
    fn drop(&mut self) {
        (self.outside)(&mut || self.value = None);
    }
}

/// The machine of a server or an administrator, in a cluster whose messages have the type `M`.
struct Adapter<M> {
    node: KeptOutside<ProgramNode>,
    outbox: Outbox<ProgramMessage, Timer>,
    message_type: PhantomData<M>,
}

impl<M: Message + CarriesPacket> Adapter<M> {
    fn handle(
        &mut self,
        ctx: &mut Context<'_, Self>,
        handler: impl FnOnce(&mut ProgramNode, &mut GuestContext<'_>),
    ) {
        let wrap = |message| match message {
            ProgramMessage::Packet(packet) => M::from(packet),
            ProgramMessage::Line(_) => unreachable!("servers send only packets"),
        };
        ctx.part(ctx.group(), &mut self.outbox, (wrap, |timer| timer), |ctx| {
            self.node.change(|node| handler(node, ctx));
        });
    }
}

impl<M: Message + CarriesPacket> Node for Adapter<M> {
    type Message = M;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.handle(ctx, ProgramNode::on_start);
    }

    fn on_message(&mut self, from: NodeId, message: M, ctx: &mut Context<'_, Self>) {
        let packet = message.packet().expect("a server is no store, and calls none").clone();
        self.handle(ctx, |node, ctx| node.on_message(from, packet.into(), ctx));
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        self.handle(ctx, |node, ctx| node.on_timer(timer, ctx));
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut Context<'_, Self>) {
        self.handle(ctx, |node, ctx| node.on_disk(ticket, result, ctx));
    }

    fn on_clock_step(&mut self, ctx: &mut Context<'_, Self>) {
        self.handle(ctx, ProgramNode::on_clock_step);
    }

    fn on_stop(&mut self, ctx: &mut Context<'_, Self>) {
        self.handle(ctx, ProgramNode::on_stop);
    }

    fn waits_for(&self) -> String {
        self.node.read(ProgramNode::waits_for)
    }
}

impl<M: Message + CarriesPacket> KernelHooks<Self> for Adapter<M> {
    fn on_invocation(&mut self, server: NodeId, request: Request, ctx: &mut Context<'_, Self>) {
        self.handle(ctx, |node, ctx| node.on_invocation(server, request, ctx));
    }

    fn on_intervention(
        &mut self,
        fault: u32,
        order: InterventionOrder,
        ctx: &mut Context<'_, Self>,
    ) {
        self.handle(ctx, |node, ctx| node.on_intervention(fault, order, ctx));
    }

    fn kill(&mut self) {
        self.node.change(ProgramNode::kill);
    }

    fn take_orphans(&mut self, machine: NodeId) -> Vec<Box<dyn Orphan<M>>> {
        self.node.read(|node| take_orphans(node.cluster().state.borrow().page_caches.get(&machine)))
    }

    fn symptoms(&self, now: LocalTime) -> Option<Symptoms> {
        self.node.read(|node| node.symptoms(now))
    }

    fn detach(&mut self) -> Option<Detached> {
        self.node.change(ProgramNode::detach)
    }
}

/// Answers the core's questions about the servers of a run in the sandbox.
pub struct ProgramsOutside {
    /// The system that runs the servers.
    pub kernel: ProgramHost,
    /// The way to the thread on which it does.
    pub outside: Outside,
}

impl Programs for ProgramsOutside {
    fn first_disks(&self, deployment: &Deployment) -> Result<Arc<[DiskImage]>, String> {
        call(self.outside, || self.kernel.first_disks(deployment))
    }

    fn has_host_error(&self) -> bool {
        call(self.outside, || self.kernel.has_host_error())
    }

    fn watch_calls(&self, runs: &mut dyn FnMut()) -> Vec<String> {
        self.kernel.watch_calls(runs)
    }

    fn place_of_disk_call(&self, node: NodeId, call: u64, run: &dyn Fn()) -> Option<String> {
        self.kernel.place_of_disk_call(node, call, run)
    }

    fn name_frames(&self, frames: Vec<&mut StackFrame>) {
        self.kernel.name_frames(frames);
    }

    fn own_inputs(&self) -> RecordedInputs {
        self.kernel.own_inputs()
    }
}
