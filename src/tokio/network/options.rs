//! The options of a TCP socket that have an effect. A connection inherits those of its listener
//! when its SYN arrives, as on Linux.

use std::time::Duration;

use elara_tcp::connection::{Keepalive, RECEIVE_BUFFER, SEND_BUFFER, Settings};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TcpOptions {
    /// `SO_REUSEADDR`: two sockets that have it may share a port, unless one listens.
    pub reuses_address: bool,
    /// Whether closing sends a reset, as with `SO_LINGER` and a time of 0.
    pub resets_on_close: bool,
    /// The sizes of the buffers in bytes, if the program has set them.
    pub receive_bytes: Option<u32>,
    pub send_bytes: Option<u32>,
    pub keepalive: Option<Keepalive>,
    pub user_timeout: Option<Duration>,
}

impl TcpOptions {
    pub(super) fn send_buffer(&self) -> usize {
        self.send_bytes.map_or(SEND_BUFFER, |bytes| bytes as usize)
    }

    /// Passes the options on to the settings of a connection.
    pub(super) fn apply(&self, settings: &mut Settings) {
        settings.window = self.receive_bytes.map_or(RECEIVE_BUFFER, |bytes| bytes as usize);
        settings.keepalive = self.keepalive;
        settings.user_timeout = self.user_timeout;
    }
}
