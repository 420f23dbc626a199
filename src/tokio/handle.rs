//! The inside of our own types for sockets and files.

use std::sync::{Arc, OnceLock};

/// A socket or a file. Whether it is simulated depends on where it was opened.
#[derive(Debug)]
pub(crate) enum Either<R, S> {
    Real(R),
    Simulated(S),
}

/// A simulated socket, and tokio's own type `R` for it once a call has needed that.
#[derive(Debug)]
pub(crate) struct Shared<R, S> {
    pub socket: Arc<S>,
    pub as_tokio: OnceLock<R>,
}

impl<R, S> From<S> for Shared<R, S> {
    fn from(socket: S) -> Self {
        Self { socket: socket.into(), as_tokio: OnceLock::new() }
    }
}

impl<R, S> std::ops::Deref for Shared<R, S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.socket
    }
}

/// Evaluates the same expression for both variants of an [`Either`].
macro_rules! either {
    ($value:expr, $inner:ident => $result:expr) => {
        match $value {
            Either::Real($inner) => $result,
            Either::Simulated($inner) => $result,
        }
    };
}
pub(crate) use either;

/// A socket that is tokio's own `R`, or the simulated `S`.
pub(crate) type Socket<R, S> = Either<R, Shared<R, S>>;
