//! async-nats, over TLS.

#[path = "nats/server.rs"]
pub mod server;

#[path = "nats"]
pub mod v0_46 {
    use nats_old as async_nats;
    pub mod properties;
}

#[path = "nats"]
pub mod v0_49 {
    use nats_mid as async_nats;
    pub mod properties;
}

#[path = "nats"]
pub mod newest {
    use nats_new as async_nats;
    pub mod properties;
}
