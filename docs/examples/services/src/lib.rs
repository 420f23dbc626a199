//! A service with a missing sync, which does not depend on elara. `docs/guides/tokio-services.md` tests it.

pub mod counter;
