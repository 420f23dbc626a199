//! The keys of the faults that operators cause: `stop`, `upgrade`, `restore`, `damage` and
//! `administer`.

use std::time::Duration;

use elara_base::primitives::fault_kind::FaultKind;
use elara_base::primitives::names::{INITIAL_VERSION, interned};
use elara_base::primitives::sorted::SortedSet;
use elara_base::system::deployment::ServerKind;
use elara_simulation::world::fault::{ConcreteFault, DamageKind, FileDamage, Target, Upgrade};
use serde_json::json;

use crate::codec::{Codec, Named, POSITIVE_DURATION, SIZE, word, write_named};
use crate::distribution::DISTRIBUTION;
use crate::error::{Decoded, Problem};
use crate::json::Json;
use crate::keys::{Context, Keys};
use crate::servers::{COMMAND, check_command_text};
use crate::suggest::name_hint;
use crate::systems::ShellCommand;
use crate::target::TARGET;
use crate::values::text;
use crate::{Scenario, schema};

/// The maximal length of a pattern of paths, in bytes.
const PATTERN_MAX: usize = 1_000;

impl Scenario {
    /// The commands that a run executes: those of its system and of its faults, and where they run.
    #[must_use]
    #[doc(hidden)]
    pub fn commands(&self) -> Vec<ShellCommand> {
        let mut commands = self.system.commands();
        for (kind, text) in self.commands_of_faults() {
            commands.push(ShellCommand { option: kind.name(), text: text.into() });
        }
        commands.extend(self.stated_faults().filter_map(|fault| self.damage_as_command(fault)));
        commands.extend(self.inputs.iter().flat_map(ShellCommand::of_inputs));
        commands
    }

    /// Presents damage to the `files` of a server as a command that the user must approve: the
    /// damage could turn an approved script into a different one. `None` for any other fault.
    fn damage_as_command(&self, fault: &ConcreteFault) -> Option<ShellCommand> {
        let ConcreteFault::Damage(damage) = fault else { return None };
        let files = self.system.deployment.as_ref()?.servers.iter().flat_map(|kind| &kind.files);
        let paths = files.map(|(path, _)| path).filter(|path| damage.can_hit_settings(path));
        let paths: Vec<_> = paths.collect();
        if paths.is_empty() {
            return None;
        }

        let FileDamage { kind, offset, .. } = damage;
        let edit = json!({ "files": paths, "how": write_named(kind), "offset": offset });
        Some(ShellCommand { option: fault.kind().name(), text: edit.to_string() })
    }

    /// The faults that the scenario spells out, whether their times are stated or random. Kinds of
    /// faults that it only names, as in `{ "swarm": ["crash"] }`, are left out.
    fn stated_faults(&self) -> impl Iterator<Item = &ConcreteFault> {
        let faults = self.faults.iter().map(|scheduled| &scheduled.fault);
        faults.chain(self.nemesis.stated_faults())
    }

    /// The distinct commands of the scheduled and the random faults, each with its kind of fault.
    #[must_use]
    #[doc(hidden)]
    pub fn commands_of_faults(&self) -> SortedSet<(FaultKind, &str)> {
        self.stated_faults().filter_map(|fault| Some((fault.kind(), fault.command()?))).collect()
    }
}

pub fn grace_key(grace: &mut Duration, keys: &mut Keys<'_>) {
    keys.key("grace", "the time after which a process that has not ended is killed; default 10s")
        .synonyms(&["timeout", "grace-period", "kill-after"])
        .defaulted(grace, POSITIVE_DURATION);
}

pub fn upgrade_keys(upgrade: &mut Upgrade, keys: &mut Keys<'_>) {
    keys.key("upgrade", "the nodes, which are stopped and started one after the other")
        .required(&mut upgrade.target, TARGET);
    keys.key(
        "version",
        "the new version; `initial` is the first one; default: for each node the one after its own",
    )
    .synonyms(&["to"])
    .optional(&mut upgrade.version, VERSION);
    grace_key(&mut upgrade.grace, keys);
    keys.key(
        "restart",
        "the time from the end of a process until its node starts again; default 100ms",
    )
    .defaulted(&mut upgrade.restart, DISTRIBUTION);
    keys.key("gap", "the time from the start of one node until the next is stopped; default 2s")
        .synonyms(&["wait", "between"])
        .defaulted(&mut upgrade.gap, POSITIVE_DURATION);

    keys.check(|json, context| check_version(json, upgrade.version, context));
}

/// Rejects an upgrade of real servers to a version that they do not list. Other nodes accept any
/// name. A `version` of `None` means the next version of each node.
pub fn check_version(json: &Json, version: Option<&str>, context: &Context<'_>) -> Decoded<()> {
    let servers = context.deployment.get().filter(|servers| !servers.has_other_nodes());
    let Some(deployment) = servers else { return Ok(()) };
    let known: SortedSet<&str> =
        deployment.servers.iter().flat_map(ServerKind::version_names).collect();
    // The initial version is always among the known ones.
    if known.len() == 1 {
        let hint = "add \"versions\": { \"new\": COMMAND } to a kind in `servers`";
        return Err(Problem::at(json, "no kind of server has another version").hint(hint));
    }

    let Some(unknown) = version.filter(|version| !known.contains(version)) else { return Ok(()) };
    let problem = format!("no kind of server has the version `{unknown}`");
    Err(Problem::at_key(json, "version", problem).hint(name_hint(unknown, known)))
}

/// Whether a text can be the name of a version. It becomes the value of a variable.
pub fn is_version_name(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    (1..=64).contains(&name.len()) && name.bytes().all(is_plain)
}

const VERSION: Codec<&'static str> = Codec::new(
    schema::text,
    |json, _| match text(json)? {
        name if is_version_name(name) => Ok(interned(name)),
        _ => Err(Problem::expected(json, "the name of a version")
            .hint(format!("use letters, digits, `.`, `-` and `_`, as in `{INITIAL_VERSION}`"))),
    },
    |name, _| json!(name),
);

pub const PATH_PATTERN: Codec<&'static str> = Codec::new(
    schema::text,
    |json, _| match text(json)? {
        pattern if (1..=PATTERN_MAX).contains(&pattern.len()) => Ok(interned(pattern)),
        _ => Err(Problem::expected(json, "a pattern of paths").hint("write one such as \"*.wal\"")),
    },
    |pattern, _| json!(pattern),
);

impl Named for DamageKind {
    const TYPE_NAME: &'static str = "kind of damage";
    const NAMES: &'static [(&'static str, Self)] = &[
        ("flip", Self::Flip),
        ("zero", Self::Zero),
        ("truncate", Self::Truncate),
        ("remove", Self::Remove),
    ];
}

pub fn damage_keys(damage: &mut FileDamage, keys: &mut Keys<'_>) {
    keys.object("the damage", "The nodes, a file of theirs, and its damage.");
    keys.key("nodes", "the nodes").required(&mut damage.target, TARGET);
    keys.key("file", "a pattern of paths, such as `*.wal`; one of the matching files is drawn")
        .synonyms(&["path", "glob", "files"])
        .required(&mut damage.file, PATH_PATTERN);
    keys.key("how", "`flip` one bit, `zero` 512 bytes, `truncate` the file, or `remove` it")
        .synonyms(&["kind", "mode"])
        .required(&mut damage.kind, word());
    keys.key("offset", "the first damaged byte; drawn if left out")
        .optional(&mut damage.offset, SIZE);

    keys.check(|json, _| {
        if damage.kind == DamageKind::Remove && damage.offset.is_some() {
            return Err(
                Problem::at(json, "a file is removed as a whole").hint("leave `offset` out")
            );
        }
        Ok(())
    });
}

/// Lists the keys of the fault `administer`: a shell command, such as a compaction, that an extra
/// client machine runs against a real server.
pub fn administer_keys(server: &mut Target, command: &mut String, keys: &mut Keys<'_>) {
    keys.key("administer", "the command, which runs on an administrator's machine")
        .required(command, COMMAND);
    keys.key("on", "the server that `{server}` names; of several, one is drawn; default `any`")
        .synonyms(&["target", "nodes", "node"])
        .defaulted(server, TARGET);

    keys.check(|json, context| {
        let Some(deployment) = context.deployment.get() else {
            let hint = "describe the cluster with `servers` and `clients`, or use `reconfigure`";
            return Err(Problem::at(json, "only real servers can be administered").hint(hint));
        };
        check_command_text(json.get("administer").unwrap_or(json), deployment)
    });
}
