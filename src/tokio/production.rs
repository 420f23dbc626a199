//! The crate without the simulator: tokio's own items, as far as the simulator has them too.

/// TCP, UDP and name lookup.
pub mod net {
    pub use tokio::net::{TcpListener, TcpStream, ToSocketAddrs, UdpSocket, lookup_host};

    /// The halves of a stream.
    pub mod tcp {
        pub use tokio::net::tcp::{
            OwnedReadHalf, OwnedWriteHalf, ReadHalf, ReuniteError, WriteHalf,
        };
    }
}

/// Files and directories.
pub mod fs {
    pub use std::fs::{FileType, Metadata};

    pub use tokio::fs::{
        DirEntry, File, OpenOptions, ReadDir, copy, create_dir, create_dir_all, hard_link,
        metadata, read, read_dir, read_to_string, remove_dir, remove_dir_all, remove_file, rename,
        try_exists, write,
    };
}

/// Blocking work.
pub mod task {
    pub use tokio::task::{block_in_place, spawn_blocking};
}

/// Signals.
pub mod signal {
    pub use tokio::signal::ctrl_c;
}
