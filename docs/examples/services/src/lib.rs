//! A service with a missing fsync, which does not depend on elara. `docs/guides/tokio-services.md` tests it.

pub mod counter;
