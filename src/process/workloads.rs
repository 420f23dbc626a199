//! The workloads for programs: those of Maelstrom, each with its checkers.

use std::time::Duration;

use elara_base::history::functions;
use elara_base::node::host::Host;
use elara_base::node::unsynced::FileSystem;
use elara_base::system::{
    Assumption, Description, OptionKind, OptionSchema, SystemConfig, UsualOperations,
};
use elara_checkers::Checker;
use elara_checkers::histories::availability::EachFunctionSucceeds;
use elara_checkers::histories::eventual::{CONVERGES_WITHIN, Sum, Union};
use elara_checkers::histories::workloads::{Echo, Unique};

use crate::assertions::AssertionsHold;
use crate::exit::Exit;
use crate::names::NodeNames;
use crate::program::ProgramSettings;
use crate::protocol::Protocol;
use crate::protocol::checker::WellFormed;
use crate::servers;
use crate::servers::checkers::{CommandsSucceed, of_servers};
use crate::topology::TOPOLOGIES;

/// A workload: the requests of clients, and the checkers of the responses.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// The description of the system.
    pub description: &'static Description,
    protocol: Protocol,
    /// Its argument is the time in which replicas must converge.
    checkers: fn(Duration) -> Vec<Box<dyn Checker>>,
}

impl Workload {
    /// Creates the nodes of a run. The configuration must have their names.
    #[must_use]
    pub fn host(&self, config: &SystemConfig) -> Box<dyn Host> {
        if let Some((deployment, clients)) = config.deployment() {
            return servers::host(deployment, self.protocol, clients);
        }
        let names = NodeNames::Listed(config.node_names().into());
        let has_topology = self.protocol == Protocol::Broadcast;
        let settings = ProgramSettings {
            command: config.text(PROGRAM),
            protocol: self.protocol,
            names,
            topology: if has_topology { config.word("topology") } else { TOPOLOGIES[0] },
            service_delay: config.duration_range("service-delay"),
        };
        settings.host()
    }

    /// Creates the checkers of a run, in addition to those of every system.
    #[must_use]
    pub fn checkers(&self, config: &SystemConfig) -> Vec<Box<dyn Checker>> {
        let recovery = config.deployment().map(|(deployment, _)| deployment.recovery);
        let mut checkers =
            (self.checkers)(recovery.unwrap_or(CONVERGES_WITHIN).min(CONVERGES_WITHIN));
        if self.runs_commands() {
            let command = config.deployment().map_or("", |(deployment, _)| &deployment.client.run);
            checkers.push(Box::new(CommandsSucceed::of(command)));
        }
        checkers.push(Box::new(AssertionsHold::default()));
        if let Some((deployment, _)) = config.deployment() {
            checkers.push(Box::new(Exit::of_servers(deployment.recovery)));
            checkers.extend(of_servers(deployment));
        } else {
            checkers.push(Box::new(Exit::default()));
        }
        if !self.runs_commands() {
            checkers.push(Box::new(WellFormed::new(config.deployment().is_some())));
            checkers.push(Box::new(EachFunctionSucceeds::default()));
        }
        checkers
    }

    /// Checks before a run that its programs exist.
    ///
    /// # Errors
    /// The command that cannot be started, and the remedy.
    pub fn check(&self, config: &SystemConfig) -> Result<(), String> {
        match config.deployment() {
            Some((deployment, _)) => servers::check(deployment),
            None if self.runs_commands() => {
                Err("the workload `commands` needs a scenario with `servers` and `clients`".into())
            }
            None => crate::command::check(&config.text(PROGRAM)),
        }
    }

    /// Checks before a run that the command of an administrator can be started.
    ///
    /// # Errors
    /// The reason why it cannot, and the remedy.
    pub fn check_command(config: &SystemConfig, command: &str) -> Result<(), String> {
        let folder = config.deployment().map_or("", |(deployment, _)| &deployment.folder);
        crate::command::check_in(folder.as_ref(), command)
    }

    fn runs_commands(&self) -> bool {
        *self.description == COMMANDS
    }
}

/// The option that names the program.
pub const PROGRAM: &str = "program";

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

const fn program(name: &'static str, about: &'static str) -> Description {
    Description {
        about,
        text: "A program in any language, which reads messages on standard input and writes messages to standard output, as in \
               Maelstrom. Its folder is elara's disk.",
        options: &[PROGRAM_OPTION, SERVICE_DELAY],
        has_setup: true,
        first_node_number: Some(0),
        standard_functions: &[],
        relies_on: &[Assumption::FixedMembers, Assumption::NoWipedDisks],
        file_system: FileSystem::Ext4,
        ..Description::new(name)
    }
}

#[allow(clippy::unnecessary_wraps, reason = "it is the value of a field")]
const fn usual(
    weights: &'static [(&'static str, u32)],
    keys: Option<u64>,
    writes_per_key: Option<u64>,
) -> Option<UsualOperations> {
    Some(UsualOperations { weights, keys, writes_per_key })
}

static COMMANDS: Description = Description {
    text: "Real servers whose clients are any commands, such as `pytest`. Each command must end with the exit code 0.",
    options: &[],
    functions: &[functions::RUN],
    keys_max: 0,
    promises: Some(&[]),
    usual_operations: usual(&[(functions::RUN, 1)], None, None),
    ..program("commands", "Real servers, and commands that test them.")
};

/// A service on tokio. Its program is a test that uses the crate `elara-tokio`, which also writes its scenario.
pub static SERVICE: Description = Description {
    about: "A service on tokio, with the clients of its test.",
    text: "The test of a service writes its scenario: when it fails, or with `write_scenario`. The program is the test itself.",
    options: &[PROGRAM_OPTION],
    relies_on: &[Assumption::FixedMembers, Assumption::NoWipedDisks],
    file_system: FileSystem::Ext4,
    ..Description::new("service")
};

static ECHO: Description = Description {
    arguments: &[("echo", (0, 127))],
    functions: &["echo"],
    keys_max: 0,
    promises: Some(&["progress"]),
    usual_operations: usual(&[("echo", 1)], None, None),
    ..program("echo", "A program that returns the value of each request.")
};

static UNIQUE_IDS: Description = Description {
    functions: &["generate"],
    keys_max: 0,
    promises: Some(&["progress"]),
    usual_operations: usual(&[("generate", 1)], None, None),
    ..program("unique-ids", "A program that generates ids, none of them twice.")
};

static BROADCAST: Description = Description {
    options: &[PROGRAM_OPTION, SERVICE_DELAY, TOPOLOGY],
    functions: &[functions::BROADCAST],
    standard_functions: &["read"],
    keys_max: 0,
    converges: true,
    promises: Some(&["progress"]),
    usual_operations: usual(&[("broadcast", 1), ("read", 1)], None, None),
    ..program("broadcast", "A program that spreads each message to all nodes.")
};

static G_SET: Description = Description {
    functions: &[functions::ADD_ELEMENT],
    standard_functions: &["read"],
    keys_max: 0,
    converges: true,
    promises: Some(&["progress"]),
    usual_operations: usual(&[("add-element", 1), ("read", 1)], None, None),
    ..program("g-set", "A program that keeps a set to which elements are added.")
};

static PN_COUNTER: Description = Description {
    arguments: &[("add", (-5, 4))],
    functions: &["add"],
    standard_functions: &["read"],
    keys_max: 0,
    converges: true,
    promises: Some(&["progress"]),
    usual_operations: usual(&[("add", 1), ("read", 1)], None, None),
    ..program("pn-counter", "A program that counts up and down.")
};

static G_COUNTER: Description = Description {
    arguments: &[("add", (0, 4))],
    functions: &["add"],
    standard_functions: &["read"],
    keys_max: 0,
    converges: true,
    promises: Some(&["progress"]),
    // Maelstrom leaves out the negative half of the additions of `pn-counter`.
    usual_operations: usual(&[("add", 1), ("read", 2)], None, None),
    ..program("g-counter", "A program that only counts up.")
};

static LIN_KV: Description = Description {
    // Maelstrom never expects `null`. No client writes 0.
    arguments: &[(functions::CAS, (0, 0))],
    standard_functions: &["read", "write", "cas"],
    promises: Some(&["linearizability", "progress"]),
    usual_operations: usual(&[("read", 3), ("write", 1), ("cas", 2)], Some(3), None),
    ..program("lin-kv", "A program that is a linearizable key-value store.")
};

static TXN: Description = Description {
    functions: &["txn"],
    promises: Some(&["strict-serializable", "progress"]),
    usual_operations: usual(&[("txn", 1)], Some(10), Some(16)),
    ..program("txn-list-append", "A program that executes transactions on lists.")
};

static TXN_REGISTERS: Description = Description {
    functions: &["txn-rw"],
    // In a script, each transaction is a `txn`.
    standard_functions: &["txn"],
    promises: Some(&["strict-serializable", "progress"]),
    usual_operations: usual(&[("txn-rw", 1)], Some(10), Some(16)),
    ..program("txn-rw-register", "A program that executes transactions on registers.")
};

static KAFKA: Description = Description {
    functions: &["send", "poll", "list-committed-offsets"],
    promises: Some(&["consistent-offsets", "progress"]),
    // Maelstrom assigns logs once in 64 operations, which leaves most polls of a short run without any.
    usual_operations: usual(
        &[("send", 8), ("poll", 8), ("list-committed-offsets", 1)],
        Some(10),
        Some(16),
    ),
    ..program("kafka", "A program that keeps a log of messages for each key.")
};

/// All workloads.
pub static WORKLOADS: &[Workload] = &[
    Workload { description: &LIN_KV, protocol: Protocol::KeyValue, checkers: |_| Vec::new() },
    Workload { description: &TXN, protocol: Protocol::ListAppend, checkers: |_| Vec::new() },
    Workload { description: &TXN_REGISTERS, protocol: Protocol::Plain, checkers: |_| Vec::new() },
    Workload {
        description: &BROADCAST,
        protocol: Protocol::Broadcast,
        checkers: |time| {
            vec![Box::new(Union::of("all-messages-arrive", functions::BROADCAST).within(time))]
        },
    },
    Workload {
        description: &G_SET,
        protocol: Protocol::Set,
        checkers: |time| {
            vec![Box::new(Union::of("all-elements-stay", functions::ADD_ELEMENT).within(time))]
        },
    },
    Workload {
        description: &PN_COUNTER,
        protocol: Protocol::Counter,
        checkers: |time| vec![Box::new(Sum::default().within(time))],
    },
    Workload {
        description: &G_COUNTER,
        protocol: Protocol::Counter,
        checkers: |time| vec![Box::new(Sum::default().within(time))],
    },
    Workload { description: &KAFKA, protocol: Protocol::Plain, checkers: |_| Vec::new() },
    Workload {
        description: &UNIQUE_IDS,
        protocol: Protocol::Plain,
        checkers: |_| vec![Box::new(Unique::default())],
    },
    Workload {
        description: &ECHO,
        protocol: Protocol::Plain,
        checkers: |_| vec![Box::new(Echo::default())],
    },
    Workload { description: &COMMANDS, protocol: Protocol::Plain, checkers: |_| Vec::new() },
];
