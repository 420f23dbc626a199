//! Stands in for `servers.rs` in a build without elara's kernel, where no cluster has servers.

use elara::checker::Checker;
use elara::internal::{HostResult, PlannedRun, Programs};
use elara_base::node::host::Host;
use elara_base::primitives::ids::NodeId;
use elara_base::system::SystemConfig;
use elara_base::system::deployment::Deployment;

use crate::node::AsyncNode;

const NO_SERVERS: &str = "only the feature `traced` adds servers";

pub(crate) fn host(_: &SystemConfig, _: impl Fn(NodeId) -> AsyncNode) -> Box<dyn Host> {
    unreachable!("{NO_SERVERS}")
}

pub(crate) fn around_run(_: &PlannedRun<'_>, _: impl FnMut() -> HostResult) -> HostResult {
    unreachable!("{NO_SERVERS}")
}

pub(crate) fn checkers(_: &Deployment) -> Vec<Box<dyn Checker>> {
    unreachable!("{NO_SERVERS}")
}

pub(crate) fn programs() -> &'static dyn Programs {
    unreachable!("{NO_SERVERS}")
}
