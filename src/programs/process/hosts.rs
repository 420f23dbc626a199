//! The three ways in which programs are the nodes of a run. Each goes with any workload.

use std::sync::Arc;
use std::time::Duration;

use elara_base::node::host::Host;
use elara_base::node::unsynced::FileSystem;
use elara_base::system::{
    Assumption, Description, HostProfile, OptionKind, OptionSchema, PROGRAM_HOST, Presentation,
    SwarmKind, SystemConfig,
};
use elara_checkers::Checker;
use elara_checkers::exit::ExitChecker;
use elara_checkers::histories::availability::EachFunctionSucceeds;
use elara_tcp::packet::PACKET_NAMES;
use elara_workloads::commands::COMMANDS;
use elara_workloads::set::BROADCAST;

use crate::assertions::AssertionsHold;
use crate::names::NodeNames;
use crate::program::ProgramSettings;
use crate::protocol::Protocol;
use crate::protocol::checker::WellFormed;
use crate::servers;
use crate::servers::checkers::{CommandsSucceed, of_servers};
use crate::topology::TOPOLOGIES;

/// One of [`maelstrom`], [`servers()`] and [`service`], perhaps with further workloads.
#[derive(Clone, Debug)]
pub struct ProgramHost(pub Arc<Description>);

impl ProgramHost {
    /// Creates the nodes of a run. The configuration must have their names.
    #[must_use]
    pub fn nodes(&self, config: &SystemConfig) -> Box<dyn Host> {
        if config.deployment().is_some() {
            return servers::host(config);
        }
        // Without servers, the nodes are a service on tokio, or else Maelstrom programs.
        if !self.0.host.is_defined_by_workload {
            return ProgramSettings::of_service(&config.text(PROGRAM), config).host(config);
        }

        let settings = ProgramSettings {
            command: config.text(PROGRAM),
            protocol: Protocol::Maelstrom,
            names: NodeNames(config.node_names().into()),
            topology: (config.workload() == BROADCAST.name).then(|| config.word("topology")),
            service_delay: config.duration_range("service-delay"),
            decode_view: None,
            settings: None,
            binary: None,
            has_linux_backoff: config.has_linux_backoff(),
        };
        settings.host(config)
    }

    /// Creates the checkers of the programs of a run; without a workload, all that a run can have.
    #[must_use]
    pub fn own_checkers(&self, config: &SystemConfig) -> Vec<Box<dyn Checker>> {
        let host = self.0.host;
        let deployment = config.deployment().map(|(deployment, _)| deployment);

        let mut checkers: Vec<Box<dyn Checker>> = Vec::new();
        // The name is empty if there is no workload.
        if host.has_client_programs && ["", COMMANDS.name].contains(&config.workload()) {
            let command = deployment.map_or("", |deployment| &deployment.client.run);
            checkers.push(Box::new(CommandsSucceed::of(command)));
        }

        checkers.push(Box::new(AssertionsHold::default()));
        checkers.push(Box::new(ExitChecker::new(config)));

        if host.is_black_box() || deployment.is_some() {
            checkers.extend(of_servers(deployment));
        }
        // Replies are checked only if they follow a workload's protocol. Plain commands have none.
        if host.is_defined_by_workload && config.workload() != COMMANDS.name {
            checkers.push(Box::new(WellFormed::new(host.has_client_programs)));
            checkers.push(Box::new(EachFunctionSucceeds::default()));
        }
        checkers
    }
}

/// Checks before a run that its programs exist.
///
/// # Errors
/// The command that cannot be started, and the remedy.
pub fn check(config: &SystemConfig) -> Result<(), String> {
    match config.deployment() {
        Some((deployment, _)) => servers::check(deployment),
        None => crate::command::check(&config.text(PROGRAM)),
    }
}

/// Checks before a run that the command of an administrator can be started.
///
/// # Errors
/// The reason why it cannot, and the remedy.
pub fn check_command(command: &str) -> Result<(), String> {
    crate::command::check_program(command)
}

/// The option that names the program.
pub const PROGRAM: &str = "command";

const PROGRAM_OPTION: OptionSchema = OptionSchema {
    name: PROGRAM,
    kind: OptionKind::Command,
    about: "the command line of the program, such as `python3 node.py`",
    exceeds: &[],
};

const SERVICE_DELAY: OptionSchema = OptionSchema {
    name: "service-delay",
    kind: OptionKind::DurationRange(Duration::from_millis(1), Duration::from_millis(5)),
    about: "how long a message to or from a service such as `lin-kv` takes",
    exceeds: &[],
};

const TOPOLOGY: OptionSchema = OptionSchema {
    name: "topology",
    kind: OptionKind::OneOf(&TOPOLOGIES),
    about: "the neighbours that the message `topology` suggests",
    exceeds: &[],
};

/// A program for Maelstrom.
#[must_use]
pub fn maelstrom() -> Description {
    Description {
        about: "A program in any language, as in Maelstrom: `elara run --node COMMAND --workload \
            NAME`.",
        options: vec![PROGRAM_OPTION, SERVICE_DELAY, TOPOLOGY],
        generation_name: "term",
        host: HostProfile::MAELSTROM_PROGRAMS,
        survives: SwarmKind::common_on(HostProfile::MAELSTROM_PROGRAMS),
        promises: Some(vec!["progress"]),
        relies_on: vec![Assumption::FixedMembers, Assumption::NoWipedDisks],
        file_system: FileSystem::Ext4,
        presentation: Presentation {
            text: "It reads messages on standard input and writes messages to standard output. Its \
                folder is elara's disk.",
            message_names: &[PACKET_NAMES],
            ..Presentation::NONE
        },
        ..Description::new(PROGRAM_HOST)
    }
}

/// Real servers.
#[must_use]
pub fn servers() -> Description {
    Description {
        name: "servers",
        about: "Real servers and their clients: `elara new --server NAME`.",
        options: Vec::new(),
        host: HostProfile::REAL_SERVERS,
        // Whether they can repair a wiped disk is for the scenario to say, by its faults.
        relies_on: vec![Assumption::FixedMembers],
        // Any server meets these faults in production, and most servers claim to survive them.
        survives: [
            SwarmKind::PARTITIONS,
            SwarmKind::POWER_FAILURES,
            &[SwarmKind::Crash, SwarmKind::Pause, SwarmKind::Freeze, SwarmKind::ResetConnections],
            &[SwarmKind::SlowLink, SwarmKind::Slower, SwarmKind::ClockStep],
        ]
        .concat(),
        presentation: Presentation {
            text: "Their scenario has the keys `servers` and `clients` instead of `system`.",
            ..maelstrom().presentation
        },
        ..maelstrom()
    }
}

/// A service on tokio. Its program is a test that uses the crate `elara-tokio`, which also writes
/// its scenario.
#[must_use]
pub fn service() -> Description {
    Description {
        about: "A service on tokio, with the clients of its test.",
        options: vec![PROGRAM_OPTION],
        host: HostProfile::TRACED_SERVICES,
        survives: SwarmKind::common_on(HostProfile::TRACED_SERVICES),
        generation_name: "term",
        relies_on: vec![Assumption::FixedMembers, Assumption::NoWipedDisks],
        file_system: FileSystem::Ext4,
        presentation: Presentation {
            text: "The test of a service writes its scenario when it fails. The program is the \
                test itself.",
            message_names: &[PACKET_NAMES],
            ..Presentation::NONE
        },
        ..Description::new("service")
    }
}
