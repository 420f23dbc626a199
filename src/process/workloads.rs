//! The workloads for programs: those of Maelstrom, each with its checkers.

use std::time::Duration;

use elara_base::history::functions;
use elara_base::node::host::Host;
use elara_base::node::unsynced::FileSystem;
use elara_base::system::{Assumption, Description, OptionKind, OptionSchema, SystemConfig};
use elara_checkers::Checker;
use elara_checkers::histories::availability::EachFunctionSucceeds;
use elara_checkers::histories::eventual::{Sum, Union};
use elara_checkers::histories::workloads::{Echo, Unique};
use serde_json::{Value as Json, json};

use crate::exit::Exit;
use crate::names::NodeNames;
use crate::program::ProgramSettings;
use crate::protocol::Protocol;
use crate::protocol::checker::WellFormed;
use crate::topology::TOPOLOGIES;

/// A workload: the requests of clients, and the checkers of the responses.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// The description of the system.
    pub description: &'static Description,
    /// The keys of a scenario's `workload` that say which operations clients draw.
    pub operations: fn() -> Json,
    protocol: Protocol,
    checkers: fn() -> Vec<Box<dyn Checker>>,
}

impl Workload {
    /// Creates the nodes of a run. The configuration must have their names.
    #[must_use]
    pub fn host(&self, config: &SystemConfig) -> Box<dyn Host> {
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
    pub fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let mut checkers = (self.checkers)();
        checkers.push(Box::new(Exit::default()));
        checkers.push(Box::new(WellFormed::default()));
        checkers.push(Box::new(EachFunctionSucceeds::default()));
        checkers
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

static ECHO: Description = Description {
    arguments: &[("echo", (0, 127))],
    functions: &["echo"],
    keys_max: 0,
    promises: Some(&["progress"]),
    ..program("echo", "A program that returns the value of each request.")
};

static UNIQUE_IDS: Description = Description {
    functions: &["generate"],
    keys_max: 0,
    promises: Some(&["progress"]),
    ..program("unique-ids", "A program that generates ids, none of them twice.")
};

static BROADCAST: Description = Description {
    options: &[PROGRAM_OPTION, SERVICE_DELAY, TOPOLOGY],
    functions: &[functions::BROADCAST],
    standard_functions: &["read"],
    keys_max: 0,
    converges: true,
    promises: Some(&["progress"]),
    ..program("broadcast", "A program that spreads each message to all nodes.")
};

static G_SET: Description = Description {
    functions: &[functions::ADD_ELEMENT],
    standard_functions: &["read"],
    keys_max: 0,
    converges: true,
    promises: Some(&["progress"]),
    ..program("g-set", "A program that keeps a set to which elements are added.")
};

static PN_COUNTER: Description = Description {
    arguments: &[("add", (-5, 4))],
    functions: &["add"],
    standard_functions: &["read"],
    keys_max: 0,
    converges: true,
    promises: Some(&["progress"]),
    ..program("pn-counter", "A program that counts up and down.")
};

static G_COUNTER: Description = Description {
    arguments: &[("add", (0, 4))],
    functions: &["add"],
    standard_functions: &["read"],
    keys_max: 0,
    converges: true,
    promises: Some(&["progress"]),
    ..program("g-counter", "A program that only counts up.")
};

static LIN_KV: Description = Description {
    // Maelstrom never expects `null`. No client writes 0.
    arguments: &[(functions::CAS, (0, 0))],
    standard_functions: &["read", "write", "cas"],
    promises: Some(&["linearizability", "progress"]),
    ..program("lin-kv", "A program that is a linearizable key-value store.")
};

static TXN: Description = Description {
    functions: &["txn"],
    promises: Some(&["strict-serializable", "progress"]),
    ..program("txn-list-append", "A program that executes transactions on lists.")
};

static TXN_REGISTERS: Description = Description {
    functions: &["txn-rw"],
    // In a script, each transaction is a `txn`.
    standard_functions: &["txn"],
    promises: Some(&["strict-serializable", "progress"]),
    ..program("txn-rw-register", "A program that executes transactions on registers.")
};

static KAFKA: Description = Description {
    functions: &["send", "poll", "list-committed-offsets"],
    promises: Some(&["consistent-offsets", "progress"]),
    ..program("kafka", "A program that keeps a log of messages for each key.")
};

/// All workloads.
pub static WORKLOADS: &[Workload] = &[
    Workload {
        description: &LIN_KV,
        operations: || json!({ "operations": { "read": 3, "write": 1, "cas": 2 }, "keys": 3 }),
        protocol: Protocol::KeyValue,
        checkers: Vec::new,
    },
    Workload {
        description: &TXN,
        operations: || json!({ "operations": { "txn": 1 }, "keys": 10, "writes-per-key": 16 }),
        protocol: Protocol::ListAppend,
        checkers: Vec::new,
    },
    Workload {
        description: &TXN_REGISTERS,
        operations: || json!({ "operations": { "txn-rw": 1 }, "keys": 10, "writes-per-key": 16 }),
        protocol: Protocol::Plain,
        checkers: Vec::new,
    },
    Workload {
        description: &BROADCAST,
        operations: || json!({ "operations": { "broadcast": 1, "read": 1 } }),
        protocol: Protocol::Broadcast,
        checkers: || vec![Box::new(Union::of("all-messages-arrive", functions::BROADCAST))],
    },
    Workload {
        description: &G_SET,
        operations: || json!({ "operations": { "add-element": 1, "read": 1 } }),
        protocol: Protocol::Set,
        checkers: || vec![Box::new(Union::of("all-elements-stay", functions::ADD_ELEMENT))],
    },
    Workload {
        description: &PN_COUNTER,
        operations: || json!({ "operations": { "add": 1, "read": 1 } }),
        protocol: Protocol::Counter,
        checkers: || vec![Box::new(Sum::default())],
    },
    Workload {
        description: &G_COUNTER,
        // Maelstrom leaves out the negative half of the additions of `pn-counter`.
        operations: || json!({ "operations": { "add": 1, "read": 2 } }),
        protocol: Protocol::Counter,
        checkers: || vec![Box::new(Sum::default())],
    },
    Workload {
        description: &KAFKA,
        operations: || {
            // Maelstrom assigns logs once in 64 operations, which leaves most polls of a short run without any.
            let operations = json!({ "send": 8, "poll": 8, "list-committed-offsets": 1 });
            json!({ "operations": operations, "keys": 10, "writes-per-key": 16 })
        },
        protocol: Protocol::Plain,
        checkers: Vec::new,
    },
    Workload {
        description: &UNIQUE_IDS,
        operations: || json!({ "operations": { "generate": 1 } }),
        protocol: Protocol::Plain,
        checkers: || vec![Box::new(Unique::default())],
    },
    Workload {
        description: &ECHO,
        operations: || json!({ "operations": { "echo": 1 } }),
        protocol: Protocol::Plain,
        checkers: || vec![Box::new(Echo::default())],
    },
];
