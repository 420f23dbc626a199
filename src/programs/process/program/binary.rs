//! A service that is its own binary, with its `main`, its threads and its signals.
//!
//! The binary is the main process of its node. So it gets the signal of a shutdown, and its end is
//! that of the node. The test program runs on the same machine, where it executes the operations of
//! the clients. It alone has the node's standard input and output.

use elara_base::command_line::quoted;
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::system::deployment::{CommandLine, Deployment, Placeholders, ServerKind};
use elara_base::words::log_lines::masked;
use elara_linux::{Launch, ProgramEnd, address_of};

use crate::command::in_shell;
use crate::operations::REPORT;
use crate::program::Program;
use crate::servers::logs::bugs;

impl Program {
    /// The binary of this node. Other hosts, such as a proxy, run only the test program.
    pub(super) fn binary(&self) -> Option<&CommandLine> {
        let binary = self.settings.binary.as_ref()?;
        (self.id.index() < self.config.kind_sizes()[0]).then_some(binary)
    }

    /// Turns the launch of the test program into one of both programs, if there is a binary.
    pub(super) fn with_binary(&self, launch: Launch) -> Launch {
        let Some(CommandLine { run, environment }) = self.binary() else { return launch };
        let variable =
            |(name, value): &(String, String)| quoted(&format!("{name}={}", self.fill(value)));
        let variables: Vec<String> = environment.iter().map(variable).collect();

        // The test program is no child of the binary, which may wait for all its children.
        let test = &self.settings.command;
        let report = format!(r#"printf '\n{REPORT}{{"ClientsEnded":%d}}\n' $?"#);
        let clients = format!("exec 3<&0; ({{ env {test} <&3 3<&-; {report}; }} &)");
        let main =
            format!("exec env {} {} </dev/null >&2 3<&-", variables.join(" "), self.fill(run));
        Launch {
            arguments: in_shell(&format!("{clients}; {main}")),
            plain_words: Vec::new(),
            ..launch
        }
    }

    /// Fills in the placeholders of a text, as if the nodes were a kind of server.
    fn fill(&self, text: &str) -> String {
        let names = &self.config.node_names()[..self.config.kind_sizes()[0]];
        let nodes = ServerKind { count: names.len() as u32, ..ServerKind::default() };
        let deployment = &Deployment { servers: vec![nodes], ..Deployment::default() }.among(names);

        let address = |machine| address_of(machine).to_string();
        let placeholders = Placeholders { deployment, machine: self.id, server: self.id, address };
        placeholders.fill(text).unwrap_or_else(|_| text.to_owned())
    }

    /// The first sign of a bug in these lines of a binary. tokio catches the panic of a task, so
    /// only the log shows it.
    pub(super) fn bug_in_log(&self, lines: &[String]) -> Option<Incident> {
        self.binary()?;
        let next = |index: usize| lines.get(index + 1).map(String::as_str);
        let text = (0..lines.len()).find_map(|index| bugs::find(&lines[index], next(index)))?;
        let signature = masked(bugs::place(&text).unwrap_or(&text), &[]);
        Some(Incident::new(IncidentKind::Crash, text, signature))
    }

    /// The end of the test program beside a binary. It may end only during a shutdown.
    pub(super) fn end_of_clients(&self) -> Option<ProgramEnd> {
        let code = self.exit_of_clients?;
        (!self.guest.is_stopping || code != 0).then_some(ProgramEnd::Exit(code))
    }
}
