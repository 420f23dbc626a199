//! The keys `check` and `forbid`: the demands of a scenario with servers beyond its workload.

use elara_base::primitives::notice::NoticeKind;
use elara_base::system::deployment::Deployment;

use crate::codec::words;
use crate::keys::Keys;
use crate::named::Named;
use crate::servers::COMMAND;

impl Named for NoticeKind {
    const TYPE_NAME: &'static str = "notice";
    const NAMES: &'static [(&'static str, Self)] = &Self::ALL;
}

/// Lists `check` and `forbid`, which add to the checks of the workload.
pub(super) fn verdict_keys(deployment: &mut Deployment, keys: &mut Keys<'_>) {
    keys.key("check", "a command that is repeated after the faults; it must succeed in `recovery`")
        .optional(&mut deployment.check, COMMAND);
    keys.key("forbid", "the notices that are violations, such as `killed-client` and `exit`")
        .omit_default(&mut deployment.forbid, words());
}
