//! The settings of a run, as one node of a user's cluster sees them.

use std::sync::Arc;
use std::time::Duration;

use crate::primitives::ids::NodeId;
use crate::primitives::names::INITIAL_VERSION;
use crate::system::SystemConfig;

/// The argument of the function that builds a node: the node's id, the cluster's layout, and the
/// settings that the seed or the scenario has chosen. Only its version changes during a run.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    machine: NodeId,
    system: Arc<SystemConfig>,
    /// The version of the process that is being built.
    version: Option<&'static str>,
}

impl NodeConfig {
    /// The configuration of the node on this machine.
    #[must_use]
    #[doc(hidden)]
    pub const fn new(machine: NodeId, system: Arc<SystemConfig>) -> Self {
        Self { machine, system, version: None }
    }

    /// The configuration of a process in this version.
    #[must_use]
    #[doc(hidden)]
    pub fn with_version(self, version: &'static str) -> Self {
        Self { version: Some(version), ..self }
    }

    /// Whether this process runs the old one of the cluster's two `versions`.
    ///
    /// # Panics
    /// If the cluster has no `versions`, or if the caller is not the function that builds the node.
    #[must_use]
    #[track_caller]
    pub fn is_old_version(&self) -> bool {
        let has_versions = self.system.system.upgrades.is_some();
        assert!(has_versions, "the cluster has only one version; add `.versions(..)` to it");
        let version = self.version.expect("only the function that builds a node has its version");
        version == INITIAL_VERSION
    }

    /// The node's id. Ids count from 0, through all kinds in the order in which they were added.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.system.twins().identity(self.machine)
    }

    /// Whether this is the twin of another node with the same id. It can use that to propose other
    /// values.
    #[must_use]
    pub fn is_twin(&self) -> bool {
        self.id() != self.machine
    }

    /// The number of nodes of all kinds, without twins.
    #[must_use]
    pub fn cluster_size(&self) -> usize {
        self.system.kind_sizes().iter().sum()
    }

    /// The ids of the nodes of a kind, in order.
    ///
    /// # Panics
    /// If the cluster has no such kind.
    #[must_use]
    #[track_caller]
    pub fn nodes_of(&self, kind: &str) -> Vec<NodeId> {
        let kinds = &self.system.system.kinds;
        let Some(position) = kinds.iter().position(|known| known.name == kind) else {
            let names: Vec<&str> = kinds.iter().map(|known| known.name).collect();
            panic!("the cluster has no kind of node `{kind}`, only `{}`", names.join("`, `"));
        };

        let sizes = self.system.kind_sizes();
        let first: usize = sizes[..position].iter().sum();
        (first..first + sizes[position]).map(|index| NodeId(index as u32)).collect()
    }

    /// Whether a safeguard or a switch is on.
    ///
    /// # Panics
    /// If the cluster has neither with this name.
    #[must_use]
    #[track_caller]
    pub fn is_on(&self, name: &str) -> bool {
        let description = &self.system.reading(name).system;
        // A safeguard is on unless the scenario turns it off, as `--without` does. A switch is an
        // option with the values `on` and `off`.
        if description.ablations.iter().any(|safeguard| safeguard.name == name) {
            return !self.system.is_off(name);
        }

        let is_switch = description.options.iter().any(|option| option.name == name)
            && SWITCH.contains(&self.system.word(name));
        assert!(is_switch, "the cluster has no safeguard or switch `{name}`");
        let on = SWITCH[0];
        self.system.word(name) == on
    }

    /// The value of a limit, which is at least 1.
    ///
    /// # Panics
    /// If the cluster has no such limit.
    #[must_use]
    pub fn limit(&self, name: &str) -> u64 {
        self.system.reading(name).number(name)
    }

    /// The value of a choice.
    ///
    /// # Panics
    /// If the cluster has no such choice.
    #[must_use]
    pub fn choice(&self, name: &str) -> &'static str {
        self.system.reading(name).word(name)
    }

    /// The value of a parameter that is a duration.
    ///
    /// # Panics
    /// If the cluster has no such parameter.
    #[must_use]
    pub fn duration(&self, name: &str) -> Duration {
        self.system.reading(name).duration(name)
    }

    /// The value of a parameter that is a number.
    ///
    /// # Panics
    /// If the cluster has no such parameter.
    #[must_use]
    pub fn number(&self, name: &str) -> u64 {
        self.system.reading(name).number(name)
    }

    /// The value of a parameter that is a text.
    ///
    /// # Panics
    /// If the cluster has no such parameter.
    #[must_use]
    pub fn text(&self, name: &str) -> String {
        self.system.reading(name).text(name)
    }
}

/// The values of a switch.
pub const SWITCH: &[&str] = &["on", "off"];
