//! The handlers of system calls. Each has the name, the arguments and the errors of its manual
//! page.

pub(crate) mod aio;
pub(crate) mod attributes;
pub(crate) mod descriptor;
pub(crate) mod epoll;
pub(crate) mod eventfd;
pub(crate) mod exec;
pub(crate) mod file;
pub(crate) mod futex;
pub(crate) mod identity;
pub(crate) mod inotify;
pub(crate) mod io;
pub(crate) mod lock;
pub(crate) mod mapping;
pub(crate) mod open;
pub(crate) mod path;
pub(crate) mod poll;
pub(crate) mod process;
pub(crate) mod resources;
pub(crate) mod shared_memory;
pub(crate) mod signal;
pub(crate) mod socket_messages;
pub(crate) mod sockets;
pub(crate) mod splice;
pub(crate) mod status;
pub(crate) mod time;
pub(crate) mod timerfd;
pub(crate) mod wait;
pub(crate) mod xattr;
