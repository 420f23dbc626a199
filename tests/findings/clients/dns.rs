//! hickory-resolver, over UDP and TCP.

#[path = "dns/server.rs"]
pub mod server;

#[path = "dns"]
pub mod v0_25 {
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
pub mod newest {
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
