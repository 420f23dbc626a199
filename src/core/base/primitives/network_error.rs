//! The failures around an outage that are not lost packets: those of names, routes and `accept`.

/// The effect of the fault `network-error` while it lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NetworkError {
    /// The look-up of another host's name fails, with `EAI_AGAIN`.
    LookupFails,
    /// Such a look-up succeeds late, as it does if the resolver must repeat its query.
    LookupSlow,
    /// It gives the address that the host had before its last restart.
    LookupStale,
    /// A new TCP connection to another host fails, with `EHOSTUNREACH`.
    HostUnreachable,
    /// `accept` fails once for each connection, with `EMFILE`. The connection stays in the backlog.
    AcceptFails,
}

impl NetworkError {
    /// All of them.
    pub const ALL: [Self; 5] = [
        Self::LookupFails,
        Self::LookupSlow,
        Self::LookupStale,
        Self::HostUnreachable,
        Self::AcceptFails,
    ];

    /// Its name in scenarios and traces.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::LookupFails => "lookup-fails",
            Self::LookupSlow => "lookup-slow",
            Self::LookupStale => "lookup-stale",
            Self::HostUnreachable => "host-unreachable",
            Self::AcceptFails => "accept-fails",
        }
    }
}
