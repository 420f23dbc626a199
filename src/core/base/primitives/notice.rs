//! The kinds of events that may hide a bug of real servers. Scenarios and traces both name them.

/// The kind of a notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NoticeKind {
    /// A program has not caught an exception.
    UncaughtException,
    /// A server, or a client that executes operations, has ended by itself.
    Exit,
    /// A client has printed no result in time, and was killed.
    KilledClient,
    /// A server has not ended after its stop signal, and was killed.
    IgnoredSignal,
    /// An operation has ended with an unknown outcome.
    UnknownResult,
    /// The command of the key `check` has failed before it succeeded.
    RetriedCheck,
}

impl NoticeKind {
    /// All kinds in order, with their names in scenarios and reports.
    pub const ALL: [(&str, Self); 6] = [
        ("uncaught-exception", Self::UncaughtException),
        ("exit", Self::Exit),
        ("killed-client", Self::KilledClient),
        ("ignored-signal", Self::IgnoredSignal),
        ("unknown-result", Self::UnknownResult),
        ("retried-check", Self::RetriedCheck),
    ];

    /// Its name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        let (name, _) = Self::ALL[self as usize];
        name
    }
}
