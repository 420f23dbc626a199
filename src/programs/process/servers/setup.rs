//! The steps before the first operation and the first fault. The first administrator takes them.
//!
//! Each kind of server is a *stage*: its servers get ready, the commands that test readiness
//! succeed, and then its `setup`. That lets the kinds start that depend on it. The scenario's own
//! `setup` is the last stage. A command is repeated until it succeeds, because a cluster that
//! listens may still be forming. In the end a log must show a leader, if there is a pattern for it.

use std::collections::VecDeque;
use std::time::Duration;

use elara_base::claim::Role;
use elara_base::primitives::ids::NodeId;
use elara_base::system::deployment::{Readiness, ServerKind};

use crate::protocol::excerpt;
use crate::servers::ServerCluster;

/// The interval at which the set-up polls the servers.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The pause after a command has failed. Each attempt costs the start of a program.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The pause grows by one interval after this many failures of a command.
const FAILURES_PER_INTERVAL: u32 = 8;

struct Stage {
    /// `None` for the last stage.
    kind: Option<ServerKind>,
    /// The commands that have not succeeded yet, each with the server of its placeholders.
    commands: VecDeque<(String, NodeId)>,
    /// How often the first of them has failed, and why at its last attempt.
    failure: Option<(u32, String)>,
}

/// The stages that are not over. A running command belongs to the first.
pub(super) struct Setup(VecDeque<Stage>);

impl Setup {
    /// Plans a stage for each kind of server, and then the last stage.
    pub fn new(cluster: &ServerCluster) -> Self {
        let deployment = &cluster.deployment;
        let mut stages = VecDeque::new();

        // Servers are numbered from 1 within their kind, so this visits each kind once.
        let first_servers = deployment.nodes().filter(|(.., number)| *number == 1);
        for (first, kind, _) in first_servers {
            let on_server = |command: &str, server| (cluster.fill(command, server, server), server);
            let mut commands = VecDeque::new();
            if let Some(Readiness::Command(test)) = &kind.ready {
                let servers = (first.0..first.0 + kind.count).map(NodeId);
                commands.extend(servers.map(|server| on_server(test, server)));
            }
            commands.extend(kind.setup.iter().map(|command| on_server(command, first)));
            stages.push_back(Stage { kind: Some(kind.clone()), commands, failure: None });
        }

        let commands =
            deployment.setup.iter().map(|command| (command.clone(), NodeId(0))).collect();
        stages.push_back(Stage { kind: None, commands, failure: None });
        Self(stages)
    }

    /// Whether the servers that a stage needs are ready.
    fn is_due(&self, stage: &Stage, cluster: &ServerCluster) -> bool {
        match &stage.kind {
            Some(kind) => {
                cluster.awaited_kind(kind).is_none()
                    && cluster.unready_servers(|other| other.name == kind.name).is_empty()
            }
            None => self.0.len() == 1 && cluster.unready_servers(|_| true).is_empty(),
        }
    }

    /// Ends the stages that are done. Returns the command to run now, with its server.
    pub fn advance(&mut self, cluster: &ServerCluster) -> Option<(String, NodeId)> {
        loop {
            let due = self.0.iter().position(|stage| self.is_due(stage, cluster))?;
            // Move that stage to the front, where `on_end` expects the running command.
            self.0.rotate_left(due);
            if let Some(command) = self.0[0].commands.front() {
                return Some(command.clone());
            }

            // This stage is done. Only the last stage has no kind, and nothing follows it.
            let kind = self.0.pop_front()?.kind?;
            cluster.state.borrow_mut().kinds_set_up.insert(kind.name);
        }
    }

    /// Takes the result of the running command, and returns the pause before the next step.
    pub fn on_end(&mut self, end: Result<(), String>, cluster: &ServerCluster) -> Duration {
        let stage = &mut self.0[0];
        let failures = stage.failure.take().map_or(0, |(count, _)| count);

        // After a success, go on to the next command. Its server counts as having been ready.
        let Err(why) = end else {
            let server = stage.commands.pop_front().map(|(_, server)| server);
            cluster.state.borrow_mut().ever_ready.extend(server);
            return POLL_INTERVAL;
        };

        stage.failure = Some((failures + 1, why));
        // Try the other stages first: this one may have a dependency that it does not declare.
        self.0.rotate_left(1);
        RETRY_INTERVAL * (1 + failures / FAILURES_PER_INTERVAL)
    }

    /// Whether clients and faults may begin. A leader is only required at the end, because the
    /// commands of the set-up may be needed to elect one.
    pub fn is_over(&self, cluster: &ServerCluster) -> bool {
        let needs_leader =
            cluster.deployment.servers.iter().any(|kind| kind.logs_role(Role::Leader));
        self.0.is_empty()
            && cluster.unready_servers(|_| true).is_empty()
            && (cluster.state.borrow().has_leader || !needs_leader)
    }

    /// Why the set-up is not over, as a clause.
    pub fn reason(&self, cluster: &ServerCluster) -> String {
        let mut due = self.0.iter().filter(|stage| self.is_due(stage, cluster));
        let command = due.find_map(|stage| {
            let (command, _) = stage.commands.front()?;
            Some((excerpt(command), &stage.failure))
        });

        let is_last_stage_waiting =
            self.0.iter().any(|stage| stage.kind.is_none() && !stage.commands.is_empty());
        let hint = if is_last_stage_waiting && cluster.deployment.servers.len() > 1 {
            " (`setup` waits for all servers; if one kind needs it, make it the `setup` of \
             another kind, and name that in `depends-on`)"
        } else {
            ""
        };

        match (&cluster.unready_servers(|_| true)[..], command) {
            ([], Some((command, Some((_, why))))) => format!("`{command}` failed: {why}"),
            ([], Some((command, None))) => format!("`{command}` did not end"),
            ([], None) => "no line of a log matched the pattern `leader`".to_owned(),
            ([server], _) => format!("{server} was not ready{hint}"),
            (servers, _) => format!("{} were not ready{hint}", servers.join(", ")),
        }
    }
}
