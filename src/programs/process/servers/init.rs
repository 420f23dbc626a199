//! Prepares the new disk of each server: writes the `files` of its kind, and runs its `init`.
//!
//! This happens in a simulation of its own, before time 0. Its machines do not hear each other, and
//! stop when they are done.

use std::cell::RefCell;
use std::rc::Rc;

use elara_base::node::Node;
use elara_base::node::disk::{DiskResult, DiskTicket, OpenMode};
use elara_base::node::host::{Host, NodeHost};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::system::deployment::{CommandLine, Deployment, ServerKind};
use elara_linux::{Launch, StartError};

use crate::guest::{Activity, Guest, GuestContext};
use crate::program::{ProgramMessage, Timer};
use crate::servers::ServerCluster;

/// For each server whose disk is not ready: its last output, and a clause about the reason, unless
/// it is still at work.
pub type UnreadyDisks = Rc<RefCell<SortedMap<NodeId, (Vec<String>, Option<String>)>>>;

/// The machines that prepare the disks, and the map in which they report their progress.
#[must_use]
pub fn host(deployment: &Deployment) -> (Box<dyn Host>, UnreadyDisks) {
    let cluster = Rc::new(ServerCluster::new(deployment, 0));
    let unready = UnreadyDisks::default();
    let shared = Rc::clone(&unready);

    let installer = move |id| Installer {
        id,
        cluster: Rc::clone(&cluster),
        unready: Rc::clone(&shared),
        guest: Guest::default(),
    };
    (Box::new(NodeHost::new(installer)), unready)
}

struct Installer {
    id: NodeId,
    cluster: Rc<ServerCluster>,
    unready: UnreadyDisks,
    guest: Guest,
}

impl Installer {
    fn kind(&self) -> &ServerKind {
        self.cluster.deployment.kind_of(self.id).expect("it is a server")
    }

    fn write_files(&self, ctx: &mut GuestContext<'_>) -> Result<(), String> {
        for (path, text) in &self.kind().files {
            write_file(path, &self.cluster.fill(text, self.id, self.id), ctx)
                .map_err(|error| format!("the file {path} cannot be written: {error}"))?;
        }
        Ok(())
    }

    /// Writes the files, and starts the `init` command if there is one.
    fn start(&self, ctx: &mut GuestContext<'_>) -> Result<Option<Guest>, String> {
        self.write_files(ctx)?;

        let Some(run) = self.kind().init.clone() else { return Ok(None) };
        let launch =
            self.cluster.launch(&CommandLine { run, ..self.kind().command.clone() }, self.id, ctx);
        // A watched disk call belongs to the run itself, not to this simulation.
        match Guest::start(Launch { watched_call: None, ..launch }, ctx) {
            Ok(guest) => Ok(Some(guest)),
            Err(StartError::Disk(error)) => Err(error.to_string()),
            Err(StartError::Program(reason)) => Err(reason),
        }
    }

    fn take_turn(&mut self, ctx: &mut GuestContext<'_>) {
        let Some(Activity { end, .. }) = self.guest.command_turn(ctx) else { return };
        match end {
            None => self.report(None),
            Some(end) => {
                let (reason, _) = self.guest.finish(&end, &[]);
                self.stop(if end.is_success() { Ok(()) } else { Err(reason.text) }, ctx);
            }
        }
    }

    /// Records that this disk is not ready. `reason` is `None` while `init` is still running.
    fn report(&self, reason: Option<String>) {
        let standard_error = self.guest.output.last_errors();
        self.unready.borrow_mut().insert(self.id, (standard_error, reason));
    }

    fn stop(&self, result: Result<(), String>, ctx: &mut GuestContext<'_>) {
        match result {
            Ok(()) => drop(self.unready.borrow_mut().remove(&self.id)),
            Err(reason) => self.report(Some(reason)),
        }
        ctx.stop("done");
    }
}

impl Node for Installer {
    type Message = ProgramMessage;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut GuestContext<'_>) {
        match self.start(ctx) {
            Ok(Some(guest)) => {
                self.guest = guest;
                self.guest.close_input();
                self.take_turn(ctx);
            }
            done => self.stop(done.map(drop), ctx),
        }
    }

    fn on_timer(&mut self, _: Timer, ctx: &mut GuestContext<'_>) {
        self.take_turn(ctx);
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut GuestContext<'_>) {
        self.guest.on_synced(ticket, result);
        self.take_turn(ctx);
    }
}

/// Writes a new file, and creates its missing parent directories.
fn write_file(path: &str, text: &str, ctx: &mut GuestContext<'_>) -> DiskResult {
    let mut disk = ctx.disk();
    for (end, _) in path.match_indices('/') {
        if disk.list(&path[..end]).is_err() {
            disk.create_directory(&path[..end])?;
        }
    }

    let file = disk.open(path, OpenMode::New)?;
    disk.write(file, 0, text.as_bytes())?;
    disk.close(file);
    Ok(())
}
