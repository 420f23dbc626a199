//! The handlers of system calls. Each has the name, the arguments and the errors of its manual page.

pub(crate) mod exec;
pub(crate) mod futex;
pub(crate) mod identity;
pub(crate) mod process;
pub(crate) mod resources;
pub(crate) mod signal;
pub(crate) mod time;
pub(crate) mod wait;
