//! Real servers, their set-up and their clients, each on a machine of its own.
//!
//! ```text
//! elara's client --operation--> client program --the user's library, TCP--> server
//!                <---result----
//! ```
//!
//! - [`init`]: the new disk of a server.
//! - `server`: a server under its supervisor. `logs`: the meaning of its log.
//! - `setup`: the first administrator waits for the servers, and runs the set-up. Clients and
//!   faults begin after that.
//! - `client`: a program that executes one operation after the other. `results`: its answers.
//! - `check`: the command that must succeed after the faults. `forbid`: notices as violations.
//! - `exceptions`: the uncaught exceptions of servers and clients.
//! - [`checkers`]: the verdict of clients that are plain commands.
//! - [`beside`]: the same servers in the cluster of a Rust test.
//!
//! An *administrator* is an extra client machine that runs the set-up, the check and an operator's
//! commands. A *kind* is a set of servers with the same command.

pub mod beside;
mod check;
pub mod checkers;
mod client;
mod exceptions;
mod forbid;
pub mod init;
pub(crate) mod logs;
mod results;
mod server;
mod setup;

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;

use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::node::host::{Host, NodeHost};
use elara_base::node::intervention::InterventionOrder;
use elara_base::node::kernel::{KernelHooks, Orphan};
use elara_base::node::{Detached, Node, Request, Symptoms};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::LocalTime;
use elara_base::system::SystemConfig;
use elara_base::system::deployment::{
    CHECK, CommandLine, Deployment, Placeholders, Readiness, ServerKind,
};
use elara_linux::{Launch, PageCache, address_of};

use crate::command;
use crate::guest::{Guest, GuestContext, take_orphans};
use crate::program::{ProgramMessage, Timer};
use crate::servers::check::CheckCommand;
use crate::servers::client::ClientProgram;
use crate::servers::server::Server;
use crate::servers::setup::Setup;

/// The machines of a run that has only real servers and their clients.
pub(crate) fn host(config: &SystemConfig) -> Box<dyn Host> {
    let cluster = Rc::new(ServerCluster::of(config));
    Box::new(NodeHost::with_kernel_hooks(move |id| ProgramNode::new(id, &cluster)))
}

/// Checks before a run that the folder and the programs of all commands exist.
///
/// # Errors
/// The command that cannot be started, and the remedy.
pub fn check(deployment: &Deployment) -> Result<(), String> {
    if !command::real_file(Path::new(".")).is_some_and(|folder| folder.is_dir()) {
        return Err(format!(
            "there is no directory {}; correct the key `folder`",
            deployment.folder
        ));
    }

    let checked = checkable_commands(deployment)
        .into_iter()
        .try_for_each(|command| command::check_program(command));
    checked.map_err(|why| match install_hint(deployment) {
        Some(hint) => format!("{why}. {hint}"),
        None => why,
    })
}

/// The commands whose programs must exist before the run. A command with a `PATH` of its own, or
/// one that `init` or the set-up may create, can only be found when it starts.
fn checkable_commands(deployment: &Deployment) -> Vec<&String> {
    let has_path = |line: &CommandLine| line.environment.iter().any(|(name, _)| name == "PATH");
    let is_local = |command: &str| command.starts_with("./");
    let client_has_path = has_path(&deployment.client);
    let mut commands = Vec::new();

    // These run with the environment of the clients.
    if !client_has_path {
        commands.push(&deployment.client.run);
        commands.extend(&deployment.setup);
        commands.extend(deployment.servers.iter().flat_map(|kind| &kind.setup));
        commands.extend(
            deployment.check.iter().filter(|run| deployment.setup.is_none() || !is_local(run)),
        );
    }

    for kind in &deployment.servers {
        if !has_path(&kind.command) {
            let versions = kind.versions.iter().map(|(_, run)| run);
            let runs = [&kind.command.run].into_iter().chain(&kind.bootstrap).chain(versions);
            commands.extend(runs.filter(|run| kind.init.is_none() || !is_local(run)));
            commands.extend(&kind.init);
        }
        if !client_has_path && let Some(Readiness::Command(command)) = &kind.ready {
            commands.push(command);
        }
    }
    commands
}

fn install_hint(deployment: &Deployment) -> Option<String> {
    let install = deployment.install.as_ref()?;
    Some(format!("To install what the scenario needs: {install}"))
}

/// Whether a shell, a loader or an interpreter says with this line that it lacks a program or a
/// library.
fn reports_missing_program(line: &str) -> bool {
    let signs = [
        "error while loading shared libraries",
        "No module named",
        "Cannot find module",
        "cannot load such file",
        "Could not find or load main class",
    ];
    line.ends_with(" not found") || signs.iter().any(|sign| line.contains(sign))
}

/// All that the machines of a run share.
struct ServerCluster {
    deployment: Deployment,
    /// The machine of the first administrator. Those of the others follow.
    administrator: NodeId,
    /// Whether the TCP of all machines backs off as on Linux.
    has_linux_backoff: bool,
    state: RefCell<ServerClusterState>,
}

#[derive(Default)]
struct ServerClusterState {
    /// The memory that each machine keeps when its program is killed.
    page_caches: SortedMap<NodeId, PageCache>,
    /// The servers that have passed their readiness check since their last start.
    ready: SortedSet<NodeId>,
    /// For each server, the restarts of the others since its own start.
    restarts: SortedMap<NodeId, PeerRestarts>,
    /// The servers that have ever been ready.
    ever_ready: SortedSet<NodeId>,
    /// The kinds that are ready and set up, so that those which depend on them may start.
    kinds_set_up: SortedSet<String>,
    /// The names of the groups in which logs have shown a role, by id.
    groups: Vec<String>,
    /// Whether a log has shown a leader.
    has_leader: bool,
    is_set_up: bool,
    /// Whether the program of a client has printed a result.
    has_result: bool,
    /// How often the programs of clients have ended before that.
    early_exits: u32,
}

/// The restarts of other servers, by the clock of one server. A connection that has been silent
/// since such a restart is half-open.
#[derive(Default)]
struct PeerRestarts {
    /// The time of its latest turn.
    now: LocalTime,
    /// For each other server, the value of `now` at its latest start.
    by_peer: SortedMap<NodeId, LocalTime>,
}

impl ServerCluster {
    fn new(deployment: &Deployment, clients: usize) -> Self {
        let administrator = NodeId((deployment.size() + clients) as u32);
        Self {
            deployment: deployment.clone(),
            administrator,
            has_linux_backoff: false,
            state: RefCell::default(),
        }
    }

    /// The servers and the clients of a run.
    fn of(config: &SystemConfig) -> Self {
        let (deployment, clients) = config.deployment().expect("the run has servers");
        Self { has_linux_backoff: config.has_linux_backoff(), ..Self::new(deployment, clients) }
    }

    /// Notes that a server has a new kernel, which knows no connections.
    fn note_start(&self, server: NodeId) {
        let restarts = &mut self.state.borrow_mut().restarts;
        for other in restarts.values_mut() {
            other.by_peer.insert(server, other.now);
        }
        restarts.insert(server, PeerRestarts::default());
    }

    /// The name of a kind that `kind` depends on, and that is not set up yet.
    fn awaited_kind<'k>(&self, kind: &'k ServerKind) -> Option<&'k String> {
        kind.depends_on.iter().find(|name| !self.state.borrow().kinds_set_up.contains(*name))
    }

    /// The names of the servers that have started and are not ready, among the kinds that
    /// `includes` accepts.
    fn unready_servers(&self, includes: impl Fn(&ServerKind) -> bool) -> Vec<String> {
        let mut names = Vec::new();
        for (id, kind, _) in self.deployment.nodes() {
            let has_started = self.awaited_kind(kind).is_none();
            if includes(kind) && has_started && !self.state.borrow().ready.contains(&id) {
                names.push(self.deployment.host_name(id));
            }
        }
        names
    }

    /// Fills in the placeholders of a command or a file on `machine`. `server` is the server that
    /// the machine talks to, or the machine itself.
    fn fill(&self, text: &str, machine: NodeId, server: NodeId) -> String {
        let address = |machine| address_of(machine).to_string();
        let placeholders = Placeholders { deployment: &self.deployment, machine, server, address };
        // The scenario's texts were checked, so only a text that was filled in before can fail,
        // such as a readiness command. It then stays as it is.
        placeholders.fill(text).unwrap_or_else(|_| text.to_owned())
    }

    /// The host names of the servers, the clients and the administrators.
    fn host_names(&self, ctx: &GuestContext<'_>) -> Rc<[String]> {
        ctx.nodes().map(|machine| self.deployment.host_name(machine)).collect()
    }

    /// The launch of a command on the machine of `ctx`, with the placeholders of `server` filled
    /// in.
    fn launch(&self, line: &CommandLine, server: NodeId, ctx: &GuestContext<'_>) -> Launch {
        let fill = |text: &str| self.fill(text, ctx.id(), server);
        let variables =
            line.environment.iter().map(|(name, value)| format!("{name}={}", fill(value)));

        let page_cache = self.state.borrow_mut().page_caches.entry(ctx.id()).or_default().clone();
        let folder = Path::new(".");
        let launch = command::launch(&fill(&line.run), folder, &variables.collect::<Vec<_>>());

        let aliases = self.deployment.aliases();
        let has_linux_backoff = self.has_linux_backoff;
        let launch = Launch { aliases, date: self.deployment.date, has_linux_backoff, ..launch };
        command::on_node(launch, ctx.id(), self.host_names(ctx), page_cache)
    }
}

/// The program on one machine.
enum ProgramNode {
    Server(Server),
    Client(ClientProgram),
    Check(Box<CheckCommand>),
}

impl ProgramNode {
    fn new(id: NodeId, cluster: &Rc<ServerCluster>) -> Self {
        if cluster.deployment.kind_of(id).is_some() {
            return Self::Server(Server::new(id, Rc::clone(cluster)));
        }
        let setup = (id == cluster.administrator).then(|| Setup::new(cluster));
        Self::Client(ClientProgram::new(id, Rc::clone(cluster), setup))
    }

    fn cluster(&self) -> &ServerCluster {
        match self {
            Self::Server(server) => &server.cluster,
            Self::Client(client) => &client.cluster,
            Self::Check(check) => &check.cluster,
        }
    }

    fn guest(&mut self) -> &mut Guest {
        match self {
            Self::Server(server) => &mut server.guest,
            Self::Client(client) => &mut client.guest,
            Self::Check(check) => &mut check.guest,
        }
    }

    fn take_turn(&mut self, ctx: &mut GuestContext<'_>) {
        match self {
            Self::Server(server) => server.take_turn(ctx),
            Self::Client(client) => client.take_turn(ctx),
            Self::Check(check) => check.take_turn(ctx),
        }
    }
}

impl Node for ProgramNode {
    type Message = ProgramMessage;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut GuestContext<'_>) {
        match self {
            Self::Server(server) => server.start(ctx),
            Self::Client(client) => client.continue_setup(ctx),
            Self::Check(_) => unreachable!("the check takes over a machine that runs"),
        }
    }

    fn on_message(&mut self, from: NodeId, message: ProgramMessage, ctx: &mut GuestContext<'_>) {
        let ProgramMessage::Packet(packet) = message else {
            unreachable!("servers send only packets")
        };
        self.guest().receive(from, packet, ctx);
        self.take_turn(ctx);
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut GuestContext<'_>) {
        // `Timer::Setup` retries whatever this machine waits for. Any other timer wakes its kernel.
        match (timer, self) {
            (Timer::Setup(_), Self::Client(client)) => client.continue_setup(ctx),
            (Timer::Setup(_), Self::Check(check)) => check.attempt(ctx),
            (Timer::Setup(_), Self::Server(server)) => server.start(ctx),
            (_, member) => member.take_turn(ctx),
        }
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut GuestContext<'_>) {
        self.guest().on_synced(ticket, result);
        self.take_turn(ctx);
    }

    fn on_clock_step(&mut self, ctx: &mut GuestContext<'_>) {
        self.take_turn(ctx);
    }

    fn on_stop(&mut self, ctx: &mut GuestContext<'_>) {
        match self {
            Self::Server(server) => server.request_stop(ctx),
            Self::Client(administrator) => administrator.give_up(),
            Self::Check(_) => unreachable!("all faults have ended before the check"),
        }
    }

    fn waits_for(&self) -> String {
        match self {
            Self::Server(server) => server.waits_for(),
            Self::Client(client) => client.waits_for(),
            Self::Check(_) => String::new(),
        }
    }
}

impl KernelHooks<Self> for ProgramNode {
    fn on_invocation(&mut self, server: NodeId, request: Request, ctx: &mut GuestContext<'_>) {
        // A machine that runs the check gets only further requests for the check.
        if let Self::Check(check) = self {
            return check.start_attempts(&request, ctx);
        }

        let Self::Client(client) = self else { unreachable!("only clients invoke operations") };
        if ctx.id() < client.cluster.administrator || request.operation.function != CHECK {
            return client.invoke(server, request, ctx);
        }

        // The check takes over the machine of this administrator.
        client.give_up();
        let cluster = Rc::clone(&client.cluster);
        *self = Self::Check(Box::new(CheckCommand::begin(cluster, &request, ctx)));
    }

    fn on_intervention(
        &mut self,
        fault: u32,
        order: InterventionOrder,
        ctx: &mut GuestContext<'_>,
    ) {
        let Self::Server(server) = self else { unreachable!("no fault strikes a client") };
        server.intervene(fault, order, ctx);
    }

    fn kill(&mut self) {
        self.guest().kill();
    }

    fn take_orphans(&mut self, machine: NodeId) -> Vec<Box<dyn Orphan<ProgramMessage>>> {
        take_orphans(self.cluster().state.borrow().page_caches.get(&machine))
    }

    fn symptoms(&self, now: LocalTime) -> Option<Symptoms> {
        let mut symptoms = match self {
            Self::Server(server) => server.symptoms(now)?,
            Self::Client(client) => client.symptoms()?,
            Self::Check(check) => check.symptoms.clone()?,
        };

        if symptoms.standard_error.iter().any(|line| reports_missing_program(line)) {
            symptoms.hint = install_hint(&self.cluster().deployment).unwrap_or(symptoms.hint);
        }
        Some(symptoms)
    }

    fn detach(&mut self) -> Option<Detached> {
        self.guest().detach()
    }
}
