//! The cluster, as a script sees it: it can inject faults, and look at the nodes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use elara_base::node::context::Machine;
use elara_base::node::script::{ORDER_LINE, ScriptFault, ScriptOrder};
use elara_base::system::SystemConfig;

use crate::host::StateSlot;
use crate::process::Process;
use crate::remote::StoreType;
use crate::{HostContext, NodeId};

thread_local! {
    /// The states of the running hosts of this thread's run.
    static STATES: RefCell<BTreeMap<NodeId, StateSlot>> = const { RefCell::new(BTreeMap::new()) };
}

/// Lets test scripts read the state of a host that starts. Pass `None` when the host stops.
pub(crate) fn show_state(host: NodeId, state: Option<&StateSlot>) {
    STATES.with_borrow_mut(|states| match state {
        Some(state) => states.insert(host, Rc::clone(state)),
        None => states.remove(&host),
    });
}

/// The argument of a [script](crate::Cluster::script). `S` is the value that the service returns.
///
/// A fault is in effect when its call returns, and lasts until it is [healed](ActiveFault::heal).
/// If the first one begins within the scenario's `duration`, the recovery phase waits for the
/// script, for at most `recovery`. The test fails if the script needs faults after that.
///
/// The methods panic if they get no host or one that does not exist, or would halt a store.
///
/// ```
/// # use elara_tokio::net::{TcpListener, TcpStream};
/// elara_tokio::service(async |_| Ok(TcpListener::bind("0.0.0.0:7000").await?))
///     .script("operator", async |sim| {
///         let outage = sim.crash("n1").await;
///         assert!(TcpStream::connect("n1:7000").await.is_err());
///
///         outage.heal().await;
///         TcpStream::connect("n1:7000").await?;
///         Ok(())
///     })
///     .portable()
///     .expect_ok(1..=10);
/// ```
pub struct ScriptContext<S = ()> {
    host: HostContext,
    faults_begun: Cell<u32>,
    state_type: PhantomData<S>,
}

impl<S: 'static> ScriptContext<S> {
    pub(crate) const fn new(host: HostContext) -> Self {
        Self { host, faults_begun: Cell::new(0), state_type: PhantomData }
    }

    /// The machine of the script.
    #[must_use]
    pub const fn host(&self) -> &HostContext {
        &self.host
    }

    /// The nodes of the service, whether they run or not.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeId> {
        (0..self.host.nodes).map(NodeId).collect()
    }

    /// The nodes of the service, except these.
    #[must_use]
    pub fn nodes_except(&self, hosts: impl Hosts) -> Vec<NodeId> {
        let hosts = self.ids(hosts);
        self.nodes().into_iter().filter(|node| !hosts.contains(node)).collect()
    }

    /// The present address of a node.
    #[must_use]
    pub fn address(&self, node: NodeId) -> IpAddr {
        crate::network::faults::present_address(node)
    }

    /// Looks at the value that the service has returned on a node, through any partition. `None`
    /// if the node is down or still starting. `look` must only read memory: the node does not run
    /// for it, so it has none of its files.
    ///
    /// # Panics
    /// If the cluster is traced.
    #[track_caller]
    pub fn read<R>(&self, node: NodeId, look: impl FnOnce(&S) -> R) -> Option<R> {
        assert!(node.0 < self.host.nodes, "the service has no node with the index {}", node.0);
        assert!(
            !elara_sdk::is_traced(),
            "a script cannot read the memory of a traced node; ask it over the network"
        );

        let state = STATES.with_borrow(|states| states.get(&node).cloned())?;
        let state = state.get()?.downcast_ref().expect("all nodes run the service");
        Some(crate::runtime::waking_others(|| crate::confinement::run_reader(|| look(state))))
    }

    /// Loses all packets between two groups of hosts, also those in flight.
    pub async fn partition(&self, one: impl Hosts, other: impl Hosts) -> ActiveFault {
        self.begin(ScriptFault::Partition(self.sides(one, other))).await
    }

    /// Loses all packets in one direction.
    pub async fn partition_one_way(&self, from: impl Hosts, to: impl Hosts) -> ActiveFault {
        self.begin(ScriptFault::OneWay(self.sides(from, to))).await
    }

    /// Partitions hosts from the other nodes of the service, and from the stores. The script still
    /// reaches them.
    ///
    /// # Panics
    /// If no node or store is left.
    pub async fn isolate(&self, hosts: impl Hosts) -> ActiveFault {
        let isolated = self.ids(hosts);
        let mut others = self.nodes();
        others.extend(self.host.stores.iter().flat_map(|store| self.ids(store.name)));
        others.retain(|host| !isolated.contains(host));
        assert!(
            !others.is_empty(),
            "`isolate` cuts hosts off from the service's other nodes and its stores, but there are \
             none; to cut them off from the script or another host, call `partition`"
        );
        self.partition(isolated, others).await
    }

    /// Holds all packets between two groups of hosts. Healing releases them.
    pub async fn hold(&self, one: impl Hosts, other: impl Hosts) -> ActiveFault {
        self.begin(ScriptFault::Hold(self.sides(one, other))).await
    }

    /// Kills the processes of hosts. Their unsynced data survives. Healing restarts them.
    pub async fn crash(&self, hosts: impl Hosts) -> ActiveFault {
        self.begin(ScriptFault::Crash(self.hosts_to_stop(hosts))).await
    }

    /// Cuts the power of hosts, which may lose their unsynced data. Healing restarts them.
    pub async fn cut_power(&self, hosts: impl Hosts) -> ActiveFault {
        self.begin(ScriptFault::PowerFailure(self.hosts_to_stop(hosts))).await
    }

    /// Stops the processes of hosts, as SIGSTOP does. Healing lets them continue.
    pub async fn pause(&self, hosts: impl Hosts) -> ActiveFault {
        self.begin(ScriptFault::Pause(self.hosts_to_stop(hosts))).await
    }

    /// Starts those of these hosts that are down.
    pub async fn restart(&self, hosts: impl Hosts) {
        self.begin(ScriptFault::Restart(self.ids(hosts))).await;
    }

    /// Ends all faults, also those of the scenario, and starts all hosts that are down.
    pub async fn heal_all(&self) {
        self.begin(ScriptFault::Heal).await;
    }

    /// Injects a fault, and waits until it is in effect. Returns the handle that heals it.
    async fn begin(&self, fault: ScriptFault) -> ActiveFault {
        let number = self.faults_begun.get();
        self.faults_begun.set(number + 1);

        execute_order(ScriptOrder::Begin(number, fault)).await;
        ActiveFault(number)
    }

    /// The ids of these hosts, sorted and without duplicates.
    fn ids(&self, hosts: impl Hosts) -> Vec<NodeId> {
        let mut ids = hosts.ids(&self.host.config);
        ids.sort_unstable();
        ids.dedup();
        assert!(!ids.is_empty(), "a group of hosts is empty; name at least one");
        ids
    }

    /// The ids of hosts that are to be crashed, switched off or paused.
    fn hosts_to_stop(&self, hosts: impl Hosts) -> Vec<NodeId> {
        let ids = self.ids(hosts);
        assert!(!ids.contains(&self.host.id), "a script cannot stop its own host");

        let names = self.host.config.node_names();
        let is_hit = |store: &&StoreType| ids.iter().any(|id| names[id.index()] == store.name);
        if let Some(StoreType { name, .. }) = self.host.stores.iter().find(is_hit) {
            panic!("{name} is a store, which never stops; for an outage, call `isolate`");
        }
        ids
    }

    fn sides(&self, one: impl Hosts, other: impl Hosts) -> [Vec<NodeId>; 2] {
        let one = self.ids(one);
        let other = self.ids(other);
        if let Some(both) = one.iter().find(|host| other.contains(host)) {
            let name = &self.host.config.node_names()[both.index()];
            panic!("{name} is on both sides of a partition; leave it out of one");
        }
        [one, other]
    }
}

impl<S> fmt::Debug for ScriptContext<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the script on {}", self.host.name())
    }
}

/// A fault of a script. If this value is dropped, the fault goes on.
#[derive(Debug)]
pub struct ActiveFault(u32);

impl ActiveFault {
    /// Ends this fault and no other. Does nothing if it has ended.
    pub async fn heal(self) {
        execute_order(ScriptOrder::End(self.0)).await;
    }
}

/// Asks the simulation to begin or end a fault, and waits until it has. It does so once all tasks
/// of this host wait.
async fn execute_order(order: ScriptOrder) {
    let Some(process) = Process::current() else {
        // A traced node reaches the simulation through its standard output, as claims do.
        println!("\n{ORDER_LINE}{}", serde_json::to_string(&order).expect("it is plain data"));
        return tokio::time::sleep(Duration::from_millis(1)).await;
    };

    Machine::current(|machine| machine.order(order));
    // An empty disk job completes only after control has returned to the simulation.
    process.submit(|_| Ok(())).await.expect("a running node completes its jobs");
}

/// One host or several: a [`NodeId`], a name such as `"n1"`, or an array, a slice or a `Vec` of
/// these.
pub trait Hosts {
    /// Their ids in this run.
    #[doc(hidden)]
    fn ids(&self, config: &SystemConfig) -> Vec<NodeId>;
}

impl Hosts for NodeId {
    fn ids(&self, config: &SystemConfig) -> Vec<NodeId> {
        assert!(
            self.index() < config.node_names().len(),
            "there is no host with the index {}",
            self.0
        );
        vec![*self]
    }
}

impl Hosts for str {
    fn ids(&self, config: &SystemConfig) -> Vec<NodeId> {
        let ids = config.nodes_named(self);
        let names = config.node_names();
        assert!(!ids.is_empty(), "there is no host `{self}`; the hosts are {}", names.join(", "));
        ids
    }
}

impl Hosts for String {
    fn ids(&self, config: &SystemConfig) -> Vec<NodeId> {
        self.as_str().ids(config)
    }
}

impl<T: Hosts> Hosts for [T] {
    fn ids(&self, config: &SystemConfig) -> Vec<NodeId> {
        self.iter().flat_map(|hosts| hosts.ids(config)).collect()
    }
}

impl<T: Hosts, const N: usize> Hosts for [T; N] {
    fn ids(&self, config: &SystemConfig) -> Vec<NodeId> {
        self.as_slice().ids(config)
    }
}

impl<T: Hosts> Hosts for Vec<T> {
    fn ids(&self, config: &SystemConfig) -> Vec<NodeId> {
        self.as_slice().ids(config)
    }
}

impl<T: Hosts + ?Sized> Hosts for &T {
    fn ids(&self, config: &SystemConfig) -> Vec<NodeId> {
        (**self).ids(config)
    }
}
