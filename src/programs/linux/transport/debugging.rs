//! The real threads of a program, for the person who debugs it.

use nix::libc;
use nix::sys::ptrace;
use nix::sys::signal::Signal;

use crate::transport::{Tracee, Tracer};

impl Tracer {
    /// Leaves threads stopped, with their own registers and without a tracer. The filter stays, and
    /// without a tracer it fails each call at which it would stop. So they remain confined if a
    /// debugger lets them run.
    pub fn detach(&mut self, mut tracees: Vec<&mut Tracee>) {
        // These steps fail only if somebody has killed the process, or if there is no Yama.
        for tracee in &mut tracees {
            // Without this call, the security module Yama lets only ancestors attach. The call also
            // leaves the thread stopped for a trap's signal, which `detach` needs: only such a stop
            // can be left with another signal.
            let _ = self.execute(tracee, libc::SYS_prctl, &[libc::PR_SET_PTRACER as u64, u64::MAX]);
            let _ = ptrace::setregs(tracee.id, tracee.registers);
        }

        // Without a tracer, elara cannot tell who kills them, so it expects their end.
        self.killed.clone_from(&self.living);

        // The first signal stops a whole process, so all calls come before it.
        for tracee in tracees {
            let _ = ptrace::detach(tracee.id, Signal::SIGSTOP);
        }
    }
}
