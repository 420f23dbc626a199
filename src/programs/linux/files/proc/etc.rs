//! Replacements for the files in `/etc` that would reveal the real machine: its name, its users,
//! its resolver and its time zone.

use std::fmt::Write as _;

use elara_base::primitives::digest::Digest;
use elara_base::primitives::network_error::NetworkError;

use crate::call::Call;
use crate::files::HOME;
use crate::files::proc::Source::{self, Computed, Link, Text};
use crate::identity::{GROUP, USER, USER_NAME};
use crate::inputs::note_placement_seen;
use crate::network::address_of;

/// The files, by path.
pub(super) const FILES: &[(&str, Source)] = &[
    ("/etc/gai.conf", Text("")),
    ("/etc/group", Computed(|_| format!("root:x:0:\n{USER_NAME}:x:{GROUP}:\nnogroup:x:65534:\n"))),
    ("/etc/host.conf", Text("multi on\n")),
    ("/etc/hostname", Computed(|call| format!("{}\n", call.kernel.identity.host_name()))),
    ("/etc/hosts", Computed(hosts)),
    // Runtimes take the zone's name from this link. If its target is missing, they use UTC too.
    ("/etc/localtime", Link("/usr/share/zoneinfo/Etc/UTC")),
    ("/etc/machine-id", Computed(machine_id)),
    ("/etc/mtab", Link("../proc/self/mounts")),
    (
        "/etc/nsswitch.conf",
        Text(
            "passwd: files\ngroup: files\nhosts: files dns\nnetworks: files\nprotocols: files\n\
             services: files\n",
        ),
    ),
    ("/etc/passwd", Computed(users)),
    // elara answers queries to any address itself.
    ("/etc/resolv.conf", Text("nameserver 127.0.0.1\noptions timeout:1 attempts:1\n")),
    ("/etc/timezone", Text("Etc/UTC\n")),
];

fn hosts(call: &Call<'_>) -> String {
    note_placement_seen();
    let mut text = String::from("127.0.0.1 localhost\n::1 ip6-localhost ip6-loopback\n");
    // Without the other hosts, the resolver asks the name server, which has this fault.
    let fails = call.machine.has_network_error(NetworkError::LookupFails);
    let is_listed = |node| !fails || node == call.kernel.identity.node;
    for (node, name) in
        call.kernel.identity.hosts().into_iter().filter(|(node, _)| is_listed(*node))
    {
        writeln!(text, "{} {name}", address_of(node)).expect("a string grows");
    }
    text
}

fn users(_: &Call<'_>) -> String {
    format!(
        "root:x:0:0:root:/root:/bin/sh\n\
         {USER_NAME}:x:{USER}:{GROUP}:{USER_NAME}:{HOME}:/bin/sh\n\
         nobody:x:65534:65534:nobody:/nonexistent:/usr/sbin/nologin\n"
    )
}

fn machine_id(call: &Call<'_>) -> String {
    note_placement_seen();
    let half = |number: u8| Digest::of(&(call.kernel.identity.node, number));
    format!("{:016x}{:016x}\n", half(0), half(1))
}
