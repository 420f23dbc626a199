//! The rest of tokio's interface for sockets, where a node serves the calls of the C library. A
//! simulated socket then gets a descriptor when a call needs one, and tokio's own type around that.

use std::io;
use std::ops::Deref;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::sync::Arc;

use super::{TcpListener, TcpStream, UdpSocket};
use crate::handle::Either;
use crate::posix::{Endpoint, descriptor_of_socket};

macro_rules! sockets {
    ($($socket:ident $endpoint:ident),*) => {$(
        impl $socket {
            /// Takes a socket of the standard library, which must not block.
            pub fn from_std(socket: std::net::$socket) -> io::Result<Self> {
                Ok(Self(Either::Real(socket.try_into()?)))
            }

            /// Turns it into a socket of the standard library, which does not block.
            pub fn into_std(self) -> io::Result<std::net::$socket> {
                match self.0 {
                    Either::Real(socket) => socket.into_std(),
                    Either::Simulated(_) => Ok(self.as_fd().try_clone_to_owned()?.into()),
                }
            }
        }

        impl TryFrom<std::net::$socket> for $socket {
            type Error = io::Error;

            fn try_from(socket: std::net::$socket) -> io::Result<Self> {
                Self::from_std(socket)
            }
        }

        impl From<tokio::net::$socket> for $socket {
            fn from(socket: tokio::net::$socket) -> Self {
                Self(Either::Real(socket))
            }
        }

        impl Deref for $socket {
            type Target = tokio::net::$socket;

            fn deref(&self) -> &Self::Target {
                match &self.0 {
                    Either::Real(socket) => socket,
                    Either::Simulated(shared) => shared.as_tokio.get_or_init(|| {
                        let endpoint = Endpoint::$endpoint(Arc::clone(&shared.socket));
                        let fd: OwnedFd = descriptor_of_socket(endpoint);
                        Self::Target::from_std(fd.into()).expect("the node's epoll takes it")
                    }),
                }
            }
        }

        impl AsFd for $socket {
            fn as_fd(&self) -> BorrowedFd<'_> {
                (**self).as_fd()
            }
        }

        impl AsRawFd for $socket {
            fn as_raw_fd(&self) -> RawFd {
                (**self).as_raw_fd()
            }
        }
    )*};
}

sockets!(TcpListener Listener, TcpStream Stream, UdpSocket Udp);
