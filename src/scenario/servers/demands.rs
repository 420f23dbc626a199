//! The keys `check` and `forbid`: the demands of a scenario with servers beyond its workload.

use elara_base::primitives::notice::NoticeKind;
use elara_base::system::deployment::Deployment;

use crate::codec::Codec;
use crate::keys::Keys;
use crate::named::{Named, names, read_named, write_named};
use crate::schema;
use crate::servers::COMMAND;
use crate::values::list_of;

impl Named for NoticeKind {
    const TYPE_NAME: &'static str = "notice";
    const NAMES: &'static [(&'static str, Self)] = &Self::ALL;
}

const NOTICES: Codec<Vec<NoticeKind>> = Codec::new(
    || schema::list(&schema::one_of(&names::<NoticeKind>())),
    |json, _| list_of(read_named)(json),
    |kinds, _| kinds.iter().map(write_named).collect(),
);

pub(super) fn keys(deployment: &mut Deployment, keys: &mut Keys<'_>) {
    keys.key("check", "a command that is repeated after the faults; it must succeed in `recovery`")
        .optional(&mut deployment.check, COMMAND);
    keys.key("forbid", "the notices that are violations, such as `killed-client` and `exit`")
        .omit_default(&mut deployment.forbid, NOTICES);
}
