//! The workloads for programs: those of Maelstrom, each with its checkers.

use std::rc::Rc;

use serde_json::{Value as Json, json};

use crate::checkers::Checker;
use crate::checkers::histories::workloads::{Echo, Sum, Union, Unique};
use crate::exit::Exit;
use crate::kernel::ids::NodeId;
use crate::node::host::{Host, Nodes};
use crate::program::Program;
use crate::protocol::Protocol;
use crate::system::{Assumption, Description, OptionKind, OptionSchema, SystemConfig};

/// A workload: the requests of clients, and the checkers of the responses.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// The description of the system.
    pub description: &'static Description,
    /// The default workload of a scenario.
    pub clients: fn() -> Json,
    protocol: Protocol,
    checkers: fn() -> Vec<Box<dyn Checker>>,
}

impl Workload {
    /// Creates the nodes of a run.
    #[must_use]
    pub fn host(&self, config: &SystemConfig) -> Box<dyn Host> {
        let (command, protocol) = (config.text(PROGRAM), self.protocol);
        let shared = Rc::default();
        let node = move |_: NodeId| Program::new(command.clone(), protocol, Rc::clone(&shared));
        Box::new(Nodes::new(node))
    }

    /// Creates the checkers of a run, in addition to those of every system.
    #[must_use]
    pub fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let mut checkers = (self.checkers)();
        checkers.push(Box::new(Exit::default()));
        checkers
    }
}

/// A workload with five clients, which send these operations to any node. `more` contains further keys.
fn clients(operations: &Json, more: &Json) -> Json {
    let mut workload = json!({
        "clients": [{ "count": 5 }],
        "operations": operations,
        "routing": "roaming",
        "think": { "exponential": "100ms" },
    });
    if let (Json::Object(workload), Json::Object(more)) = (&mut workload, more) {
        workload.extend(more.clone());
    }
    workload
}

/// The number of operations per client in workloads whose last reads must show all updates. With this limit, the updates end soon
/// after the faults, and have time to spread before these reads.
const LIMIT: u64 = 220;

/// The option that names the program.
pub const PROGRAM: &str = "program";

static OPTIONS: [OptionSchema; 1] = [OptionSchema {
    name: PROGRAM,
    kind: OptionKind::Text(""),
    about: "the command line of the program, such as `python3 node.py`",
    exceeds: &[],
}];

const fn program(name: &'static str, about: &'static str) -> Description {
    Description {
        about,
        text: "A program in any language, which reads messages on standard input and writes messages to standard output, as in \
               Maelstrom. Its folder is elara's disk.",
        options: &OPTIONS,
        standard_functions: &[],
        relies_on: &[Assumption::FixedMembers, Assumption::NoWipedDisks],
        ..Description::new(name)
    }
}

static ECHO: Description = Description {
    arguments: &[("echo", (0, 1_000_000))],
    functions: &["echo"],
    promises: Some(&["progress"]),
    ..program("echo", "A program that returns the value of each request.")
};

static UNIQUE_IDS: Description = Description {
    functions: &["generate"],
    promises: Some(&["progress"]),
    ..program("unique-ids", "A program that generates ids, none of them twice.")
};

static BROADCAST: Description = Description {
    arguments: &[("broadcast", (0, 1_000_000))],
    functions: &["broadcast"],
    standard_functions: &["read"],
    promises: Some(&["progress"]),
    ..program("broadcast", "A program that spreads each message to all nodes.")
};

static G_SET: Description = Description {
    arguments: &[("add-element", (0, 1_000_000))],
    functions: &["add-element"],
    standard_functions: &["read"],
    promises: Some(&["progress"]),
    ..program("g-set", "A program that keeps a set to which elements are added.")
};

static PN_COUNTER: Description = Description {
    arguments: &[("add", (-5, 5))],
    functions: &["add"],
    standard_functions: &["read"],
    promises: Some(&["progress"]),
    ..program("pn-counter", "A program that counts up and down.")
};

static G_COUNTER: Description = Description {
    arguments: &[("add", (0, 5))],
    functions: &["add"],
    standard_functions: &["read"],
    promises: Some(&["progress"]),
    ..program("g-counter", "A program that only counts up.")
};

static LIN_KV: Description = Description {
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
    functions: &["send", "poll", "commit-offsets", "list-committed-offsets"],
    promises: Some(&["consistent-offsets", "progress"]),
    ..program("kafka", "A program that keeps a log of messages for each key.")
};

/// All workloads.
pub static WORKLOADS: &[Workload] = &[
    Workload {
        description: &LIN_KV,
        clients: || clients(&json!({ "read": 2, "write": 1, "cas": 1 }), &json!({ "keys": 5 })),
        protocol: Protocol::KeyValue,
        checkers: Vec::new,
    },
    Workload {
        description: &TXN,
        clients: || clients(&json!({ "txn": 1 }), &json!({ "keys": 5, "once": true })),
        protocol: Protocol::Plain,
        checkers: Vec::new,
    },
    Workload {
        description: &TXN_REGISTERS,
        clients: || clients(&json!({ "txn-rw": 1 }), &json!({ "keys": 5, "once": true })),
        protocol: Protocol::Plain,
        checkers: Vec::new,
    },
    Workload {
        description: &BROADCAST,
        clients: || {
            clients(&json!({ "broadcast": 1, "read": 1 }), &json!({ "keys": 1, "limit": LIMIT }))
        },
        protocol: Protocol::Broadcast,
        checkers: || vec![Box::new(Union::of("all-messages-arrive", "broadcast"))],
    },
    Workload {
        description: &G_SET,
        clients: || {
            clients(&json!({ "add-element": 1, "read": 1 }), &json!({ "keys": 1, "limit": LIMIT }))
        },
        protocol: Protocol::Plain,
        checkers: || vec![Box::new(Union::of("all-elements-stay", "add-element"))],
    },
    Workload {
        description: &PN_COUNTER,
        clients: || clients(&json!({ "add": 1, "read": 1 }), &json!({ "keys": 1, "limit": LIMIT })),
        protocol: Protocol::Plain,
        checkers: || vec![Box::new(Sum::default())],
    },
    Workload {
        description: &G_COUNTER,
        clients: || clients(&json!({ "add": 1, "read": 1 }), &json!({ "keys": 1, "limit": LIMIT })),
        protocol: Protocol::Plain,
        checkers: || vec![Box::new(Sum::default())],
    },
    Workload {
        description: &KAFKA,
        clients: || {
            let operations = json!({
                "send": 4, "poll": 4, "commit-offsets": 1, "list-committed-offsets": 1,
            });
            clients(&operations, &json!({ "keys": 2 }))
        },
        protocol: Protocol::Plain,
        checkers: Vec::new,
    },
    Workload {
        description: &UNIQUE_IDS,
        clients: || clients(&json!({ "generate": 1 }), &json!({ "keys": 1 })),
        protocol: Protocol::Plain,
        checkers: || vec![Box::new(Unique::default())],
    },
    Workload {
        description: &ECHO,
        clients: || clients(&json!({ "echo": 1 }), &json!({ "keys": 1 })),
        protocol: Protocol::Plain,
        checkers: || vec![Box::new(Echo::default())],
    },
];
