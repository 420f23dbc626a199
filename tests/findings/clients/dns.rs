//! hickory-resolver, over UDP and TCP.

mod server;

#[path = "dns"]
mod old {
    use std::net::IpAddr;

    use hickory::TokioResolver;
    use hickory::config::{NameServerConfigGroup, ResolverConfig, ResolverOpts};
    use hickory_old as hickory;

    pub mod properties;

    fn resolver(servers: &[IpAddr], options: ResolverOpts) -> TokioResolver {
        let servers = NameServerConfigGroup::from_ips_clear(servers, 53, true);
        let config = ResolverConfig::from_parts(None, Vec::new(), servers);
        TokioResolver::builder_with_config(config, Default::default()).with_options(options).build()
    }
}

#[path = "dns"]
mod newest {
    use std::net::IpAddr;

    use hickory::TokioResolver;
    use hickory::config::{NameServerConfig, ResolverConfig, ResolverOpts};
    use hickory_new as hickory;

    pub mod properties;

    fn resolver(servers: &[IpAddr], options: ResolverOpts) -> TokioResolver {
        let servers = servers.iter().copied().map(NameServerConfig::udp_and_tcp).collect();
        let config = ResolverConfig::from_parts(None, Vec::new(), servers);
        let builder = TokioResolver::builder_with_config(config, Default::default());
        builder.with_options(options).build().expect("the settings are valid")
    }
}

#[test]
#[should_panic(expected = "a look-up outlasts the timeouts of all its attempts")]
fn the_old_release_outlasts_its_timeout() {
    old::properties::a_look_up_ends_in_time().expect_ok(1..=100);
}

#[test]
fn the_newest_release_ends_a_look_up_in_time() {
    newest::properties::a_look_up_ends_in_time().expect_ok(effort::seeds(20, 200));
}

#[test]
fn the_old_release_needs_only_one_server() {
    old::properties::one_server_is_enough().expect_ok(effort::seeds(20, 200));
}

/// See `docs/findings/hickory-resolver.md`.
#[test]
#[should_panic(expected = "a look-up fails although a server is reachable")]
fn the_newest_release_does_not_ask_the_remaining_servers() {
    newest::properties::one_server_is_enough().expect_ok(1..=300);
}

#[test]
fn runs_repeat() {
    crate::repeated::expect_the_same_run_elsewhere(newest::properties::a_look_up_ends_in_time());
}
