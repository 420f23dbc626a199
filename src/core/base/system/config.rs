//! The configuration of a system in one run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::primitives::ids::{NodeId, Twins};
use crate::system::deployment::Deployment;
use crate::system::versions::{Rollout, VERSIONS};
use crate::system::{Description, OptionKind, OptionValue, Replacement};

/// The options of a system and the patterns that are off: the input of the node factory.
///
/// The methods that read an option panic if the description has no option of this name and kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SystemConfig {
    pub(super) system: Arc<Description>,
    options: Vec<(String, OptionValue)>,
    off: Vec<String>,
    node_names: Vec<String>,
    /// The number of nodes of each kind.
    kind_sizes: Vec<usize>,
    twins: Twins,
    workload: &'static str,
    fifo_tasks: bool,
    linux_backoff: bool,
    seed: u64,
    /// The real servers, and the number of their clients.
    deployment: Option<(Deployment, usize)>,
    reads: SettingReads,
}

/// For each option and then each safeguard, whether a node has read it. All clones share it.
#[derive(Clone, Debug)]
struct SettingReads(Arc<[AtomicBool]>);

/// Reading a configuration does not change it.
impl PartialEq for SettingReads {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for SettingReads {}

impl SystemConfig {
    /// Sets these options, and switches these patterns off. Other options have their defaults.
    ///
    /// # Panics
    /// If the system has no such option or pattern. Scenarios are validated before.
    #[must_use]
    #[doc(hidden)]
    pub fn new(
        system: &Arc<Description>,
        options: Vec<(String, OptionValue)>,
        off: Vec<String>,
    ) -> Self {
        for (name, value) in &options {
            let option = system.options.iter().find(|option| option.name == name);
            assert!(
                option.is_some_and(|option| option.kind.accepts(value)),
                "{system:?} has no {name}: {value:?}"
            );
        }

        for name in &off {
            let exists = system.ablations.iter().any(|ablation| ablation.name == name);
            assert!(exists, "{system:?} has no pattern {name} to switch off");
        }

        Self { options, off, ..Self::default_of(system) }
    }

    /// The default options, with all patterns on.
    #[must_use]
    pub fn default_of(system: &Arc<Description>) -> Self {
        let settings = system.options.len() + system.ablations.len();
        Self {
            reads: SettingReads((0..settings).map(|_| AtomicBool::new(false)).collect()),
            system: Arc::clone(system),
            options: Vec::new(),
            off: Vec::new(),
            node_names: Vec::new(),
            kind_sizes: Vec::new(),
            twins: Twins { identities: 0, originals: Vec::new() },
            workload: "",
            fifo_tasks: false,
            linux_backoff: false,
            seed: 0,
            deployment: None,
        }
    }

    /// Sets the names of the nodes.
    #[must_use]
    #[doc(hidden)]
    pub fn with_node_names(self, node_names: Vec<String>) -> Self {
        Self { node_names, ..self }
    }

    /// Sets the number of nodes of each kind. `originals` are the nodes that have a twin: a second
    /// machine with the same id, which imitates a Byzantine node.
    #[must_use]
    pub fn with_kinds(self, kind_sizes: Vec<usize>, originals: Vec<NodeId>) -> Self {
        let identities = kind_sizes.iter().sum::<usize>() as u32;
        Self { kind_sizes, twins: Twins { identities, originals }, ..self }
    }

    /// The number of nodes of each kind, without twins.
    #[must_use]
    pub fn kind_sizes(&self) -> &[usize] {
        &self.kind_sizes
    }

    /// The nodes that have a twin.
    #[must_use]
    pub const fn twins(&self) -> &Twins {
        &self.twins
    }

    /// Sets the name of the workload.
    #[must_use]
    #[doc(hidden)]
    pub fn with_workload(self, workload: &'static str) -> Self {
        Self { workload, ..self }
    }

    /// The `kind` of the scenario's workload; empty if it names none.
    #[must_use]
    pub const fn workload(&self) -> &'static str {
        self.workload
    }

    /// Sets whether async tasks run in the order in which they become ready, and not in one that
    /// the seed varies. It is the scenario's `cpu.fifo-tasks`.
    #[must_use]
    #[doc(hidden)]
    pub fn with_fifo_tasks(self, fifo_tasks: bool) -> Self {
        Self { fifo_tasks, ..self }
    }

    /// Whether async tasks run in the order in which they become ready.
    #[must_use]
    #[doc(hidden)]
    pub const fn has_fifo_tasks(&self) -> bool {
        self.fifo_tasks
    }

    /// The longest retransmission timeout of TCP on Linux, and so with `network.linux-backoff`.
    #[doc(hidden)]
    pub const LINUX_BACKOFF_MAX: Duration = Duration::from_secs(120);

    /// Sets whether TCP backs off as on Linux. It is the scenario's `network.linux-backoff`.
    #[must_use]
    #[doc(hidden)]
    pub fn with_linux_backoff(self, linux_backoff: bool) -> Self {
        Self { linux_backoff, ..self }
    }

    /// Whether TCP backs off as on Linux.
    #[must_use]
    #[doc(hidden)]
    pub const fn has_linux_backoff(&self) -> bool {
        self.linux_backoff
    }

    /// Sets the seed of the run.
    #[must_use]
    #[doc(hidden)]
    pub fn with_seed(self, seed: u64) -> Self {
        Self { seed, ..self }
    }

    /// The seed of the run, for a choice that all hosts must make alike.
    #[must_use]
    #[doc(hidden)]
    pub const fn seed(&self) -> u64 {
        self.seed
    }

    /// Sets the real servers, and the number of their clients.
    #[must_use]
    #[doc(hidden)]
    pub fn with_deployment(self, deployment: Deployment, clients: usize) -> Self {
        Self { deployment: Some((deployment, clients)), ..self }
    }

    /// The real servers and the number of their clients, if the scenario has `servers`.
    #[must_use]
    #[doc(hidden)]
    pub fn deployment(&self) -> Option<(&Deployment, usize)> {
        self.deployment.as_ref().map(|(deployment, clients)| (deployment, *clients))
    }

    /// The names of the nodes in the scenario, by node id; empty without a scenario.
    #[must_use]
    pub fn node_names(&self) -> &[String] {
        &self.node_names
    }

    /// The components that a node is built from. They are the default ones, except that for each
    /// design pattern that the scenario switches off, its function in `table` puts in a naive
    /// replacement.
    #[must_use]
    pub fn parts<Parts: Default>(&self, table: &[Replacement<Parts>]) -> Parts {
        let mut parts = Parts::default();
        for (_, apply) in table.iter().filter(|(ablation, _)| self.is_off(ablation.name)) {
            apply(&mut parts);
        }
        parts
    }

    /// Whether the scenario switches off the design pattern with this name, to show what fails
    /// without it.
    #[must_use]
    pub fn is_off(&self, pattern: &str) -> bool {
        self.off.iter().any(|name| name == pattern)
    }

    /// The value of a duration option.
    #[must_use]
    pub fn duration(&self, name: &str) -> Duration {
        match self.value(name) {
            Some(OptionValue::Duration(duration)) => duration,
            _ => self.panic_unknown_option(name, "time span"),
        }
    }

    /// The minimum and the maximum of a duration.
    #[must_use]
    pub fn duration_range(&self, name: &str) -> (Duration, Duration) {
        match self.value(name) {
            Some(OptionValue::DurationRange(low, high)) => (low, high),
            _ => self.panic_unknown_option(name, "range of time spans"),
        }
    }

    /// The value of a count or a size.
    #[must_use]
    pub fn number(&self, name: &str) -> u64 {
        match self.value(name) {
            Some(OptionValue::Count(number) | OptionValue::Size(number)) => number,
            _ => self.panic_unknown_option(name, "number"),
        }
    }

    /// The value of a [`OneOf`](OptionKind::OneOf) option.
    #[must_use]
    pub fn word(&self, name: &str) -> &'static str {
        match self.value(name) {
            Some(OptionValue::Word(word)) => word,
            _ => self.panic_unknown_option(name, "word"),
        }
    }

    /// The versions of the nodes. The run uses them, so the setting counts as read.
    #[must_use]
    #[doc(hidden)]
    pub fn rollout(&self) -> Rollout {
        match self.system.upgrades {
            Some(_) => Rollout::named(self.reading(VERSIONS).word(VERSIONS)),
            None => Rollout::None,
        }
    }

    /// The value of a text or command option.
    #[must_use]
    pub fn text(&self, name: &str) -> String {
        match self.value(name) {
            Some(OptionValue::Text(text)) => text,
            _ => self.panic_unknown_option(name, "text"),
        }
    }

    /// The value of the option `name`, which selects a node; `None` if the scenario does not set
    /// it.
    #[must_use]
    pub fn node(&self, name: &str) -> Option<NodeId> {
        match self.value(name) {
            Some(OptionValue::Node(node)) => Some(node),
            None if self.kind(name) == Some(OptionKind::Node) => None,
            _ => self.panic_unknown_option(name, "node"),
        }
    }

    /// The initial voters; `None`: all nodes. No other kind of option has a list of nodes as its
    /// value, so this needs no name.
    #[must_use]
    pub fn voters(&self) -> Option<&[NodeId]> {
        self.options.iter().find_map(|(_, value)| match value {
            OptionValue::Nodes(nodes) => Some(&nodes[..]),
            _ => None,
        })
    }

    /// The name of each option and safeguard, and whether a node has read it from its
    /// [`NodeConfig`](super::NodeConfig).
    #[doc(hidden)]
    pub fn setting_reads(&self) -> impl Iterator<Item = (&'static str, bool)> {
        self.settings().map(|(name, is_read)| (name, is_read.load(Ordering::Relaxed)))
    }

    /// Notes that a node reads this setting.
    pub(super) fn reading(&self, name: &str) -> &Self {
        if let Some((_, is_read)) = self.settings().find(|(setting, _)| *setting == name) {
            is_read.store(true, Ordering::Relaxed);
        }
        self
    }

    fn settings(&self) -> impl Iterator<Item = (&'static str, &AtomicBool)> {
        let options = self.system.options.iter().map(|option| option.name);
        let safeguards = self.system.ablations.iter().map(|safeguard| safeguard.name);
        options.chain(safeguards).zip(self.reads.0.iter())
    }

    fn kind(&self, name: &str) -> Option<OptionKind> {
        self.system.options.iter().find(|option| option.name == name).map(|option| option.kind)
    }

    /// The value that the scenario gives an option, or else its default.
    pub(super) fn value(&self, name: &str) -> Option<OptionValue> {
        let option = self.options.iter().find(|(option, _)| option == name);
        option.map(|(_, value)| value.clone()).or_else(|| self.kind(name)?.default_value())
    }

    fn panic_unknown_option(&self, name: &str, kind: &str) -> ! {
        panic!("{:?} has no setting `{name}` that is a {kind}", self.system)
    }
}
