//! Real servers, their set-up and their clients, as plain data: the keys `servers`, `setup` and
//! `clients` of a scenario.
//!
//! The servers are the nodes of the cluster, ordered by kind. Each client and each administrator
//! has its own machine, which gets no faults. These machines have the ids after those of the nodes.
//!
//! The servers may also run *beside* the hosts of a Rust test. Then they are the last nodes, and
//! only the administrators run programs.

mod template;

use std::time::Duration;

use crate::primitives::ids::NodeId;
use crate::primitives::names::INITIAL_VERSION;
use crate::primitives::notice::NoticeKind;
use crate::primitives::role::Role;
pub use crate::system::deployment::template::{PLACEHOLDERS, Placeholders};

/// The request that makes an administrator run [`Deployment::check`], and the name of its checker.
pub const CHECK: &str = "check";

/// The coverage point of a check that has succeeded.
pub const CHECK_SUCCEEDED: &str = "check.succeeded";

/// The name of the capture that tells apart the groups in one log, such as shards.
pub const GROUP_CAPTURE: &str = "group";

/// The type of the messages that carry the data of TCP.
pub const TCP_DATA: &str = "tcp-data";

/// The types of all messages that servers send.
pub const PACKET_KINDS: [&str; 5] = ["tcp-open", TCP_DATA, "tcp-ack", "tcp-reset", "udp"];

/// Part of what a server waits for, if the other end has forgotten their connection.
pub const HALF_OPEN: &str = "a half-open connection";

/// The programs of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deployment {
    /// The real directory in which all commands start. Each machine sees its files, and changes
    /// only its own copies.
    pub folder: String,
    /// The kinds of servers; at least one. Clients are assigned to the servers of the first.
    pub servers: Vec<ServerKind>,
    /// The names of all nodes, if the servers run beside others. Otherwise it is empty.
    pub node_names: Vec<String>,
    /// A command that runs when all servers are ready, until it succeeds. Clients and faults wait
    /// for it.
    pub setup: Option<String>,
    /// The time after which a cluster that has not formed is given up.
    pub setup_timeout: Duration,
    /// Whether all that the servers have written becomes durable at the end of the set-up.
    pub is_setup_synced: bool,
    /// The keys of the scenario whose values a swarm draws, such as `network.delay`.
    pub drawn: Vec<&'static str>,
    /// The wall clock at the start, as the time since 1970; `None`: the kernel's default.
    pub date: Option<Duration>,
    /// A command that is repeated after the faults. It must succeed within `recovery`.
    pub check: Option<String>,
    /// The notices that are violations.
    pub forbid: Vec<NoticeKind>,
    /// The program of each client.
    pub client: CommandLine,
    /// The way to install the programs. It is shown if one of them does not start, and never
    /// executed.
    pub install: Option<String>,
}

/// A command for a shell, with its environment. Both may have [placeholders](Placeholders).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandLine {
    /// The command.
    pub run: String,
    /// The names and values of its variables.
    pub environment: Vec<(String, String)>,
}

/// Servers that run the same command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerKind {
    /// The name of the kind. Its servers are called `NAME1`, `NAME2` and so on.
    pub name: String,
    /// The number of its servers; at least 1.
    pub count: u32,
    /// The server. It must stay in the foreground.
    pub command: CommandLine,
    /// The command with which its first server founds the cluster. It replaces `command` until
    /// that server has been ready once.
    pub bootstrap: Option<String>,
    /// The kinds that must be ready and set up before its servers first start. There is no cycle.
    pub depends_on: Vec<String>,
    /// A command that runs when its servers are ready, until it succeeds, such as a migration.
    pub setup: Option<String>,
    /// The name of the group in which its servers elect a leader; by default, the kind's name.
    pub group: Option<String>,
    /// The names and commands of its further versions, for the fault `upgrade`. They have the same
    /// environment.
    pub versions: Vec<(String, String)>,
    /// The paths and texts of the files on a new disk. The texts may have placeholders.
    pub files: Vec<(String, String)>,
    /// A command that prepares a new disk, after the files are written. It has the server's
    /// environment, and no network.
    pub init: Option<String>,
    /// The condition for a server to be ready. By default, it is ready when it has started.
    pub ready: Option<Readiness>,
    /// The delay after which a server that has ended by itself is started again.
    pub restart: Duration,
    /// Whether the nemesis and random targets leave its servers out.
    pub is_spared: bool,
    /// Regular expressions over the lines of its log, each with its meaning. A meaning may occur
    /// several times.
    pub logs: Vec<(LogMeaning, String)>,
}

/// The meaning of a line of a server's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogMeaning {
    /// The server has this role from now on. A capture named [`GROUP_CAPTURE`] says in which of
    /// several groups. The first other capture is the term.
    Role(Role),
    /// The line shows a bug.
    Violation,
    /// The line shows no bug, even if it looks so.
    Ignore,
    /// The server has reached this coverage point.
    CoveragePoint(String),
}

impl LogMeaning {
    /// All but the coverage points.
    pub const FIXED: [Self; 5] = [
        Self::Role(Role::Leader),
        Self::Role(Role::Follower),
        Self::Role(Role::Candidate),
        Self::Violation,
        Self::Ignore,
    ];

    /// Its key in a scenario.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Role(role) => role.name(),
            Self::Violation => "violation",
            Self::Ignore => "ignore",
            Self::CoveragePoint(name) => name,
        }
    }
}

impl ServerKind {
    /// Whether the scenario has a regular expression for the log line with which these servers
    /// announce this role, such as leader.
    #[must_use]
    pub fn logs_role(&self, role: Role) -> bool {
        self.logs.iter().any(|(meaning, _)| *meaning == LogMeaning::Role(role))
    }

    /// The names of its versions, the initial one first.
    pub fn version_names(&self) -> impl Iterator<Item = &str> {
        [INITIAL_VERSION].into_iter().chain(self.versions.iter().map(|(name, _)| name.as_str()))
    }

    /// The command that starts such a server in this software version. Any version that `versions`
    /// does not list, such as the initial one, gets the main command.
    #[must_use]
    pub fn command_of(&self, version: &str) -> CommandLine {
        let found = self.versions.iter().find(|(name, _)| name == version);
        let run = found.map_or(&self.command.run, |(_, run)| run).clone();
        CommandLine { run, ..self.command.clone() }
    }
}

/// The condition for a server to be ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// It listens on this TCP port.
    Port(u16),
    /// A line of its log matches this regular expression.
    Log(String),
    /// This command succeeds on the machine of the administrator. Its placeholders are those of the
    /// server.
    Command(String),
}

impl Deployment {
    /// The same servers as the last nodes of a cluster with these names.
    #[must_use]
    pub fn among(&self, node_names: &[String]) -> Self {
        assert!(self.server_count() <= node_names.len(), "each server is a node");
        Self { node_names: node_names.to_vec(), ..self.clone() }
    }

    /// Whether the servers run beside other nodes.
    #[must_use]
    pub fn has_other_nodes(&self) -> bool {
        self.server_count() < self.size()
    }

    /// The number of servers of all kinds.
    #[must_use]
    pub fn server_count(&self) -> usize {
        self.servers.iter().map(|kind| kind.count as usize).sum()
    }

    /// The number of nodes: the servers, and any others.
    #[must_use]
    pub fn size(&self) -> usize {
        self.server_count().max(self.node_names.len())
    }

    /// The first server. The other nodes have the lower ids.
    #[must_use]
    pub fn first_server(&self) -> NodeId {
        NodeId((self.size() - self.server_count()) as u32)
    }

    /// The second host name of each server: that of its kind.
    #[must_use]
    pub fn aliases(&self) -> Vec<(NodeId, String)> {
        self.nodes().map(|(id, kind, _)| (id, kind.name.clone())).collect()
    }

    /// Each server, in order, with its kind and its number within the kind, from 1.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, &ServerKind, u32)> {
        let servers =
            self.servers.iter().flat_map(|kind| (1..=kind.count).map(move |number| (kind, number)));
        (self.first_server().0..)
            .zip(servers)
            .map(|(id, (kind, number))| (NodeId(id), kind, number))
    }

    /// The kind of a server and its number within the kind; `None` for any other machine.
    fn server(&self, machine: NodeId) -> Option<(&ServerKind, u32)> {
        self.nodes().find(|(id, ..)| *id == machine).map(|(_, kind, number)| (kind, number))
    }

    /// The kind of a server; `None` for any other machine.
    #[must_use]
    pub fn kind_of(&self, machine: NodeId) -> Option<&ServerKind> {
        self.server(machine).map(|(kind, _)| kind)
    }

    /// The host name of a server, such as `etcd2`, or of the machine of a client, such as `c0`.
    #[must_use]
    pub fn host_name(&self, machine: NodeId) -> String {
        if let Some(name) = self.node_names.get(machine.index()) {
            return name.clone();
        }
        match self.server(machine) {
            Some((kind, number)) => format!("{}{number}", kind.name),
            // The machines of clients are numbered after those of the servers.
            None => format!("c{}", machine.index() - self.size()),
        }
    }

    /// All texts of the scenario that decide which code runs on the user's machine, each after its
    /// key: `("servers.etcd.run", "etcd --name {name}")`.
    #[must_use]
    pub fn executed_texts(&self) -> Vec<(String, String)> {
        let mut texts = vec![("folder".to_owned(), self.folder.clone())];

        for kind in &self.servers {
            let mut add = |key: &str, text: &str| {
                texts.push((format!("servers.{}.{key}", kind.name), text.to_owned()));
            };

            add("run", &kind.command.to_text());
            for (key, command) in
                [("init", &kind.init), ("bootstrap", &kind.bootstrap), ("setup", &kind.setup)]
            {
                if let Some(command) = command {
                    add(key, command);
                }
            }
            for (name, command) in &kind.versions {
                add(&format!("versions.{name}"), command);
            }
            if let Some(Readiness::Command(command)) = &kind.ready {
                add("ready.command", command);
            }

            // A file of settings can name programs.
            for (name, text) in &kind.files {
                add(&format!("files.{name}"), text);
            }
        }

        for (key, command) in [("setup", &self.setup), ("check", &self.check)] {
            if let Some(command) = command {
                texts.push((key.to_owned(), command.clone()));
            }
        }
        texts.push(("clients.run".to_owned(), self.client.to_text()));
        texts
    }
}

impl CommandLine {
    /// The command after its variables, as in a shell: `PORT="80" serve`.
    fn to_text(&self) -> String {
        let variables = self.environment.iter().map(|(name, value)| format!("{name}={value:?} "));
        variables.chain([self.run.clone()]).collect()
    }
}
