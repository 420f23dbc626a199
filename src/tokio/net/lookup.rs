//! Name lookup: the names of the hosts, and `localhost`.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};

use crate::network::resolver::{LookupError, Resolver};
use crate::process::Process;

/// The message of `std` with glibc for `EAI_AGAIN`.
const TEMPORARY_FAILURE: &str =
    "failed to lookup address information: Temporary failure in name resolution";

/// An address, or a name with a port: the same types as for [`tokio::net::ToSocketAddrs`].
pub trait ToSocketAddrs: tokio::net::ToSocketAddrs {
    /// Its addresses in a simulated cluster.
    #[doc(hidden)]
    fn resolve_with(&self, resolver: &mut Resolver) -> io::Result<Vec<SocketAddr>>;
}

/// As [`tokio::net::lookup_host`].
pub async fn lookup_host<T: ToSocketAddrs>(
    host: T,
) -> io::Result<impl Iterator<Item = SocketAddr>> {
    let addresses = match Process::current() {
        Some(process) => {
            let mut resolver = Resolver::new(process);
            let addresses = host.resolve_with(&mut resolver);
            if !resolver.delay.is_zero() {
                tokio::time::sleep(resolver.delay).await;
            }
            addresses?
        }
        None => tokio::net::lookup_host(host).await?.collect(),
    };
    Ok(addresses.into_iter())
}

/// Tries the addresses of a host in turn. Returns the first success, or else the last error.
pub(super) async fn try_each<T, F: Future<Output = io::Result<T>>>(
    host: impl ToSocketAddrs,
    attempt: impl Fn(SocketAddr) -> F,
) -> io::Result<T> {
    let mut last = None;
    for address in lookup_host(host).await? {
        match attempt(address).await {
            Ok(result) => return Ok(result),
            Err(error) => last = Some(error),
        }
    }
    Err(last.unwrap_or_else(|| invalid("could not resolve to any address")))
}

pub(super) fn invalid(problem: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, problem)
}

macro_rules! plain_addresses {
    ($($address:ty),*) => {$(
        impl ToSocketAddrs for $address {
            fn resolve_with(&self, _: &mut Resolver) -> io::Result<Vec<SocketAddr>> {
                // These types already hold IP addresses, so `std` only converts them. It never asks
                // the real resolver.
                Ok(std::net::ToSocketAddrs::to_socket_addrs(self)?.collect())
            }
        }
    )*};
}

plain_addresses!(SocketAddr, SocketAddrV4, SocketAddrV6, &[SocketAddr]);
plain_addresses!((IpAddr, u16), (Ipv4Addr, u16), (Ipv6Addr, u16));

impl ToSocketAddrs for (&str, u16) {
    fn resolve_with(&self, resolver: &mut Resolver) -> io::Result<Vec<SocketAddr>> {
        let (name, port) = *self;
        let addresses = resolver.look_up(name).map_err(|error| match error {
            LookupError::Unknown => {
                io::Error::other(format!("the simulated network has no host `{name}`"))
            }
            LookupError::Temporary => io::Error::other(TEMPORARY_FAILURE),
        })?;
        Ok(addresses.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
    }
}

impl ToSocketAddrs for (String, u16) {
    fn resolve_with(&self, resolver: &mut Resolver) -> io::Result<Vec<SocketAddr>> {
        (self.0.as_str(), self.1).resolve_with(resolver)
    }
}

impl ToSocketAddrs for str {
    fn resolve_with(&self, resolver: &mut Resolver) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = self.parse() {
            return Ok(vec![address]);
        }

        let (name, port) =
            self.rsplit_once(':').ok_or_else(|| invalid("invalid socket address"))?;
        let port: u16 = port.parse().map_err(|_| invalid("invalid port value"))?;
        (name, port).resolve_with(resolver)
    }
}

impl ToSocketAddrs for String {
    fn resolve_with(&self, resolver: &mut Resolver) -> io::Result<Vec<SocketAddr>> {
        self.as_str().resolve_with(resolver)
    }
}

impl<T: ToSocketAddrs + ?Sized> ToSocketAddrs for &T {
    fn resolve_with(&self, resolver: &mut Resolver) -> io::Result<Vec<SocketAddr>> {
        (**self).resolve_with(resolver)
    }
}
