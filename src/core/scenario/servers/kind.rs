//! The keys of one kind of server.

use std::time::Duration;

use elara_base::primitives::names::INITIAL_VERSION;
use elara_base::system::deployment::{Deployment, Readiness, ServerKind};
use elara_simulation::world::cluster::Topology;
use serde_json::json;

use crate::cluster::check_name;
use crate::codec::{
    Codec, FLAG, POSITIVE_DURATION, TEXT, number32, read_object, schema_of, write_object,
};
use crate::entries::{Variant, read_entries, read_pairs, variant, write_pairs};
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent, JsonEntry, shorten};
use crate::keys::{Context, Keys, Object, join_with_and};
use crate::maintenance::is_version_name;
use crate::schema;
use crate::servers::logs::{LOGS, read_regex};
use crate::servers::shipped::{SHIPPED, USE};
use crate::suggest::name_hint;
use crate::values::{count, list_of, text};

/// The maximal number of servers. Each is a real process, or several.
const SERVERS_MAX: u32 = 100;

impl Object for ServerKind {
    fn blank() -> Self {
        Self { count: 1, restart: Duration::from_secs(1), ..Self::default() }
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the server", "Servers that run the same command.");

        // `use` has been expanded before the keys are read, so its value is not needed here.
        keys.key(USE, "a shipped server, whose keys are the defaults")
            .synonyms(&["image", "from", "extends"])
            .optional(&mut None, SHIPPED);
        keys.key("count", "how many; default 1")
            .synonyms(&["nodes", "replicas", "size"])
            .defaulted(&mut self.count, number32::<1, SERVERS_MAX>());

        keys.key("run", "the command of the server, which must stay in the foreground")
            .synonyms(&["command", "program"])
            .required(&mut self.command.run, COMMAND);
        keys.key(
            "bootstrap",
            "the command with which the first server founds the cluster, instead of `run`",
        )
        .synonyms(&["first-run", "first-start"])
        .optional(&mut self.bootstrap, COMMAND);
        keys.key("depends-on", "the kinds that are ready and set up before it first starts")
            .synonyms(&["after", "needs", "requires"])
            .omit_default(&mut self.depends_on, NAMES);
        keys.key("setup", "a command that runs when these servers are ready, until it succeeds")
            .synonyms(&["migrate", "migration"])
            .optional(&mut self.setup, COMMAND);
        keys.key("environment", "the variables of the command")
            .synonyms(&["env"])
            .omit_default(&mut self.command.environment, ENVIRONMENT);

        keys.key(
            "versions",
            "the commands of further versions, each with its name, for the fault `upgrade`",
        )
        .omit_default(&mut self.versions, VERSIONS);

        keys.key("files", "the files on a new disk, each with its text or its lines")
            .omit_default(&mut self.files, FILES);
        keys.key("init", "a command that prepares a new disk, such as `initdb -D data`")
            .synonyms(&["initialize", "prepare", "format"])
            .optional(&mut self.init, COMMAND);

        keys.key(
            "ready",
            "its readiness check: a `port`, a line of its `log`, or a \
            `command` that succeeds",
        )
        .optional(&mut self.ready, READINESS);
        keys.key(
            "restart",
            "the delay before a server that has ended by itself starts again; default 1s",
        )
        .defaulted(&mut self.restart, POSITIVE_DURATION);

        keys.key("spared", "whether the nemesis, and targets such as `any`, leave it out")
            .synonyms(&["spare", "immune", "reliable"])
            .omit_default(&mut self.is_spared, FLAG);
        keys.key(
            "logs",
            "regular expressions over its log: `leader`, `follower`, `candidate`, `violation`, \
             `ignore`, and coverage points",
        )
        .omit_default(&mut self.logs, LOGS);
        keys.key("group", "kinds with the same group have one leader; default: the kind's name")
            .optional(&mut self.group, TEXT);
    }
}

pub const KINDS: Codec<Vec<ServerKind>> = Codec::new(
    || {
        // `run` may be left out if `use` provides it.
        let mut kind = schema_of::<ServerKind>();
        kind["required"] = json!([]);
        kind["anyOf"] = json!([{ "required": ["run"] }, { "required": [USE] }]);
        schema::map(None, &schema::any_of([kind, (SHIPPED.schema)()]))
    },
    read_kinds,
    |kinds, cluster| {
        kinds.iter().map(|kind| (kind.name.clone(), write_object(kind, cluster))).collect()
    },
);

/// Reads an entry of `servers`. Its key begins the host names of the servers, as in `db1`.
fn read_kind(entry: &JsonEntry, context: &Context<'_>) -> Decoded<ServerKind> {
    check_name(entry.id, "server", &entry.key)?;
    if entry.key == "c" || entry.key.contains('_') || entry.key.len() > 60 {
        let problem = format!("`{}1` cannot be the host name of a server", shorten(&entry.key));
        let hint = "use at most 60 letters, digits and `-`; `c` is taken by the clients";
        return Err(Problem::at_id(entry.id, problem).hint(hint));
    }
    if entry.key.eq_ignore_ascii_case("localhost") {
        let problem = "`localhost` is the name of each machine for itself";
        return Err(Problem::at_id(entry.id, problem).hint("give the kind another name"));
    }

    // An unknown name in `use` is reported first, because it is the reason why `run` is missing.
    if let Some(name) = entry.value.get(USE) {
        (SHIPPED.read)(name, context)?;
    }
    Ok(ServerKind { name: entry.key.clone(), ..read_object(&entry.value, context)? })
}

/// Reads the key `servers`. Each entry is a kind: servers that run the same command, such as `db1`
/// and `db2` of the kind `db`.
fn read_kinds(json: &Json, context: &Context<'_>) -> Decoded<Vec<ServerKind>> {
    let servers = read_entries(json, "the kinds of servers, each with its name", |entry| {
        read_kind(entry, context)
    })?;
    let deployment = Deployment { servers, ..Deployment::default() };

    if !(1..=SERVERS_MAX as usize).contains(&deployment.size()) {
        let problem = format!("there are {} servers", deployment.size());
        return Err(Problem::at(json, problem).hint(format!("declare 1 to {SERVERS_MAX}")));
    }

    // Host names ignore case, and a target may name a kind in the place of a server.
    let mut names = Topology::of_servers(&deployment).names;
    names.extend(deployment.servers.iter().map(|kind| kind.name.clone()));
    names.sort_by_key(|name| name.to_ascii_lowercase());
    if let Some([twice, _]) = names.windows(2).find(|pair| pair[0].eq_ignore_ascii_case(&pair[1])) {
        let problem = format!("two servers or kinds would be called `{twice}`");
        return Err(Problem::at(json, problem).hint("give one of the kinds another name"));
    }

    check_dependencies(json, &deployment.servers)?;
    Ok(deployment.servers)
}

/// Rejects a dependency on an unknown kind, and a cycle.
fn check_dependencies(json: &Json, kinds: &[ServerKind]) -> Decoded<()> {
    let depends_on_json = |kind: &ServerKind| {
        json.get(&kind.name).and_then(|object| object.get("depends-on")).unwrap_or(json)
    };
    let names = || kinds.iter().map(|kind| kind.name.as_str());

    for kind in kinds {
        if let Some(name) = kind.depends_on.iter().find(|name| names().all(|known| known != *name))
        {
            let problem = format!("there is no kind of server `{}`", shorten(name));
            return Err(Problem::at(depends_on_json(kind), problem).hint(name_hint(name, names())));
        }
    }

    // Remove kinds that cannot be on a cycle: those that depend on no remaining kind, and those on
    // which no remaining kind depends. If any kinds remain, they contain a cycle.
    let mut rest: Vec<&ServerKind> = kinds.iter().collect();
    while let Some(removable) = rest.iter().position(|kind| {
        let has_dependency = rest.iter().any(|other| kind.depends_on.contains(&other.name));
        let has_dependent = rest.iter().any(|other| other.depends_on.contains(&kind.name));
        !has_dependency || !has_dependent
    }) {
        rest.remove(removable);
    }

    let Some(first) = rest.first() else { return Ok(()) };
    let names = join_with_and(&rest.iter().map(|kind| kind.name.as_str()).collect::<Vec<_>>());
    let problem = format!("the dependencies of {names} form a cycle");
    Err(Problem::at(depends_on_json(first), problem).hint("remove one of them"))
}

const NAMES: Codec<Vec<String>> = Codec::new(
    || schema::any_of([schema::text(), schema::list(&schema::text())]),
    |json, _| match json.as_str() {
        Some(only) => Ok(vec![only.to_owned()]),
        None => list_of(|name| text(name).map(str::to_owned))(json),
    },
    |names, _| json!(names),
);

pub const COMMAND: Codec<String> = Codec { read: |json, _| read_command(json), ..TEXT };

fn read_command(json: &Json) -> Decoded<String> {
    match text(json)? {
        command if command.trim().is_empty() || command.contains('\0') => {
            Err(Problem::expected(json, "a command for a shell"))
        }
        command => Ok(command.to_owned()),
    }
}

pub const ENVIRONMENT: Codec<Vec<(String, String)>> = Codec::new(
    || schema::map(None, &schema::text()),
    |json, _| {
        read_pairs(json, "variables with their values", |entry| {
            let value = text(&entry.value)?;
            let is_in_name = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
            if entry.key.is_empty() || !entry.key.chars().all(is_in_name) || value.contains('\0') {
                let problem = format!("\"{}\" cannot be such a variable", shorten(&entry.key));
                return Err(Problem::at_id(entry.id, problem).hint("write \"NAME\": \"value\""));
            }
            Ok(value.to_owned())
        })
    },
    |pairs, _| write_pairs(pairs),
);

const VERSIONS: Codec<Vec<(String, String)>> = Codec::new(
    || schema::map(None, &schema::text()),
    |json, _| {
        read_pairs(json, "versions with their commands", |entry| {
            if entry.key == INITIAL_VERSION || !is_version_name(&entry.key) {
                let problem =
                    format!("a further version cannot be called \"{}\"", shorten(&entry.key));
                let hint =
                    "use letters, digits, `.`, `-` and `_`; `initial` is the version of `run`";
                return Err(Problem::at_id(entry.id, problem).hint(hint));
            }
            read_command(&entry.value)
        })
    },
    |pairs, _| write_pairs(pairs),
);

const FILES: Codec<Vec<(String, String)>> = Codec::new(
    || schema::map(None, &schema::any_of([schema::text(), schema::list(&schema::text())])),
    |json, _| read_pairs(json, "paths with their texts", read_file),
    |pairs, _| write_pairs(pairs),
);

/// Reads the content of an entry of `files`: a text, or a list of lines. The key is its path.
fn read_file(entry: &JsonEntry) -> Decoded<String> {
    let is_name =
        |name: &str| !["", ".", ".."].contains(&name) && !name.contains('\0') && name.len() < 256;
    if !entry.key.split('/').all(is_name) {
        let problem =
            format!("\"{}\" is no path below the server's directory", shorten(&entry.key));
        return Err(Problem::at_id(entry.id, problem).hint("write a path such as \"data/myid\""));
    }

    match &entry.value.content {
        JsonContent::List(_) => {
            let lines = list_of(|line| text(line).map(|line| format!("{line}\n")))(&entry.value)?;
            Ok(lines.concat())
        }
        _ => text(&entry.value).map(str::to_owned),
    }
}

const READINESS_CHECKS: [Variant; 3] = [
    Variant::new(
        "port",
        || schema::number("integer", 1, 65_535),
        "a TCP port",
        "The server listens there.",
    ),
    Variant::new(
        "log",
        schema::text,
        "a regular expression",
        "A line of the server's log matches it.",
    ),
    Variant::new(
        "command",
        schema::text,
        "a command",
        "It succeeds on the administrator's machine.",
    )
    .synonyms(&["run"]),
];

const READINESS: Codec<Readiness> = Codec::new(
    || schema::any_of(READINESS_CHECKS.map(schema::variant)),
    |json, _| match variant(json, "the readiness check", &READINESS_CHECKS)? {
        ("port", port) => count(1..=65_535)(port).map(|port| Readiness::Port(port as u16)),
        ("log", pattern) => read_regex(pattern).map(Readiness::Log),
        (_, command) => read_command(command).map(Readiness::Command),
    },
    |ready, _| match ready {
        Readiness::Port(port) => json!({ "port": port }),
        Readiness::Log(pattern) => json!({ "log": pattern }),
        Readiness::Command(command) => json!({ "command": command }),
    },
);
