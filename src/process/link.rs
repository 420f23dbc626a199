//! A TCP connection of a program to another node: it links a local socket with the simulated network.

use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;

use elara_base::primitives::ids::NodeId;

use crate::connection::Connection;

#[derive(Debug)]
pub(crate) struct Link {
    pub connection: Connection,
    pub peer: NodeId,
    /// The inode of the program's socket, once it has one.
    pub socket: Option<u64>,
    pub stream: UnixStream,
    /// Received bytes that did not fit into the program's socket.
    pub unread: Vec<u8>,
    /// Whether data arrived after the program had closed its socket. The connection is then reset.
    pub is_broken: bool,
}

impl Link {
    pub const fn new(
        connection: Connection,
        peer: NodeId,
        socket: Option<u64>,
        stream: UnixStream,
    ) -> Self {
        Self { connection, peer, socket, stream, unread: Vec::new(), is_broken: false }
    }

    /// Delivers received bytes to the program. Returns whether there were any.
    pub fn deliver(&mut self) -> bool {
        let mut written = 0;
        while written < self.unread.len() {
            match self.stream.write(&self.unread[written..]) {
                Ok(count) => written += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(_) => {
                    self.is_broken = true;
                    return false;
                }
            }
        }
        self.unread.drain(..written);
        self.connection.on_read(written);
        if self.connection.has_received_all() && self.unread.is_empty() {
            let _ = self.stream.shutdown(Shutdown::Write);
        }
        written > 0
    }

    /// Whether the program can send data: the connection is open, and its buffer has space.
    pub fn can_send(&self) -> bool {
        let connection = &self.connection;
        !connection.is_opening() && !connection.is_closed() && connection.room() > 0
    }

    /// Reads the program's data, as far as the buffer has space. Returns the number of bytes.
    pub fn read_from_program(&mut self) -> usize {
        let mut read = 0;
        let mut bytes = [0; 16 * 1024];
        while self.can_send() {
            let room = self.connection.room().min(bytes.len());
            match self.stream.read(&mut bytes[..room]) {
                Ok(count @ 1..) => {
                    self.connection.write(&bytes[..count]);
                    read += count;
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Ok(_) | Err(_) => self.connection.close(),
            }
        }
        read
    }
}
