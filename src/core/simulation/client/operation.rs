//! One operation of a client: its attempts, and its outcome.
//!
//! An *attempt* is one request to one node. It is *in doubt* if it may still take effect. *Near*
//! nodes are those in the client's region, and come first in `nodes`. An operation with a *pinned*
//! node goes only to that node. To *reinvoke* is to repeat an operation as a new one in the
//! history. A *follow-up* is an operation that the generator derives from an answer.

use std::time::Duration;

use elara_base::history::{
    EndedBy, HistoryEvent, Lateness, Operation, Phase, Value, ValueShape, functions,
};
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::time::Instant;

use crate::client::script::ScriptedOperation;
use crate::client::workload::Routing;
use crate::client::{Action, Client, OperationSource, RequestState, SessionSupport, State};

/// The number of redirections that a client follows without a pause.
const QUICK_REDIRECTS_MAX: usize = 2;

/// The way in which an operation ends.
enum Completion {
    Ok {
        value: Value,
        version: u64,
    },
    /// A node replied that the operation had no effect.
    Fail(&'static str),
    /// A node replied that the outcome is unknown.
    Info(&'static str),
    /// The client gave up: `info` if an attempt is in doubt, otherwise `fail`.
    GivenUp(&'static str, EndedBy),
}

impl Client {
    /// Sends the operation that has waited for its session.
    pub(super) fn on_session_opened(&mut self, now: Instant, actions: &mut Vec<Action>) {
        let State::Waiting { request_state, .. } = &mut self.state else {
            unreachable!("a session is opened for an operation");
        };
        *request_state = RequestState::Sent;
        self.session_open = true;
        self.backing_off = false;
        // From now on, late replies to the request for the session are ignored.
        self.first_attempt = self.attempt + 1;
        self.send_attempt(now, actions);
    }

    /// Ends the current operation, or prepares its next attempt, as the reply demands.
    pub(super) fn on_operation_reply(
        &mut self,
        reply: Reply,
        token: ReplyToken,
        now: Instant,
        actions: &mut Vec<Action>,
    ) {
        // A final read asks each node. One that refers clients elsewhere has none to answer.
        let is_referred = matches!(reply, Reply::NotLeader(_)) && token.attempt == self.attempt;
        if is_referred && self.routing != Routing::Fixed {
            self.pinned_node = None;
        }

        match reply {
            Reply::Ok { value, version } => {
                self.complete(Completion::Ok { value, version }, now, actions);
            }
            Reply::Fail(reason) => self.complete(Completion::Fail(reason), now, actions),
            Reply::Unknown(reason) if !self.retries_forever || !self.may_retry() => {
                self.complete(Completion::Info(reason), now, actions);
            }
            // The remaining replies only steer the next attempt. Ignore them if it was already sent
            // or scheduled.
            _ if token.attempt != self.attempt || self.backing_off => {}
            Reply::Unknown(reason) => {
                self.last_refusal = reason;
                if let State::Waiting { request_state, .. } = &mut self.state {
                    request_state.mark_in_doubt();
                }
                self.back_off(now, actions);
            }
            Reply::SessionExpired => {
                self.session_open = false;
                self.complete(
                    Completion::GivenUp("session-expired", EndedBy::Refusal),
                    now,
                    actions,
                );
            }
            // A hint counts as a refusal if the operation is pinned, if the hinted node serves no
            // clients, or if the client has been redirected too often.
            Reply::NotLeader(Some(leader))
                if self.pinned_node.is_none()
                    && self.nodes.contains(&leader)
                    && self.refusals < 2 * self.nodes.len() =>
            {
                // Follow the hint at once, unless hints form a loop.
                self.refusals += 1;
                self.last_refusal = "not-leader";
                self.leader = Some(leader);
                self.backing_off = true;
                let pause = if self.refusals > QUICK_REDIRECTS_MAX {
                    self.backoff(now)
                } else {
                    Duration::ZERO
                };
                actions.push(Action::Wake(now + pause));
            }
            Reply::NotLeader(_) => self.on_refusal("no-leader", now, actions),
            Reply::Refused(reason) => self.on_refusal(reason, now, actions),
        }
    }

    /// Handles an attempt that a node refused. The operation ends when all near nodes have refused.
    /// With `retries_forever` set, the client cycles through all nodes instead.
    fn on_refusal(&mut self, reason: &'static str, now: Instant, actions: &mut Vec<Action>) {
        self.refusals += 1;
        self.last_refusal = reason;

        if self.retries_forever {
            self.refusals = 0;
            self.round_robin_index = (self.round_robin_index + 1) % self.nodes.len();
            // `back_off` rotates only the near nodes, so a far one is tried as presumed leader.
            if self.round_robin_index >= self.near_count {
                self.leader = Some(self.nodes[self.round_robin_index]);
                self.backing_off = true;
                actions.push(Action::Wake(now + self.backoff(now)));
                return;
            }
        } else if self.refusals >= self.near_count || self.pinned_node.is_some() {
            self.leader = None;
            self.end_with_refusal(now, actions);
            return;
        }
        self.back_off(now, actions);
    }

    pub(super) fn end_with_refusal(&mut self, now: Instant, actions: &mut Vec<Action>) {
        self.complete(Completion::GivenUp(self.last_refusal, EndedBy::Refusal), now, actions);
    }

    /// The pause after an attempt that has failed. In the recovery phase, it grows with the time
    /// without progress.
    pub(super) fn backoff(&self, now: Instant) -> Duration {
        self.stretch_wait(self.options.backoff, now)
    }

    /// The node to which the client is bound, if its routing is `fixed`.
    pub fn fixed_node(&self) -> Option<NodeId> {
        (self.routing == Routing::Fixed).then_some(self.own_node)
    }

    /// Whether the client waits for an answer from this node, and would notice at once if the node
    /// were down. A client with a fixed node does: it has no other node to try, so it would test
    /// nothing until its timeout.
    pub fn is_connected_to(&self, node: NodeId) -> bool {
        self.routing == Routing::Fixed && self.pinned_node == Some(node) && self.awaits_reply()
    }

    /// Ends the current operation, because its node has stopped.
    pub fn on_connection_reset(&mut self, now: Instant, actions: &mut Vec<Action>) {
        let State::Waiting { request_state, .. } = &mut self.state else {
            unreachable!("only an operation that was invoked has a connection");
        };
        request_state.mark_in_doubt();
        self.complete(Completion::GivenUp("connection reset", EndedBy::Refusal), now, actions);
    }

    /// Stops waiting for the outcome of the current operation, if there is one.
    pub(super) fn abandon(&mut self, now: Instant, actions: &mut Vec<Action>) {
        if let State::Waiting { request_state, .. } = &mut self.state {
            if !self.backing_off {
                request_state.mark_in_doubt();
            }
            self.complete(Completion::GivenUp("given up", EndedBy::Timeout), now, actions);
        }
    }

    /// Abandons the membership change that this client was given, and never repeats it.
    pub fn give_up(&mut self, now: Instant, actions: &mut Vec<Action>) {
        self.abandon(now, actions);
        self.to_reinvoke = None;
        self.source = OperationSource::Single(None);
        self.state = State::Done;
    }

    /// Tries another node after a pause.
    fn back_off(&mut self, now: Instant, actions: &mut Vec<Action>) {
        self.backing_off = true;
        self.rotate_nodes();
        actions.push(Action::Wake(now + self.backoff(now)));
    }

    /// Sends the next attempt after a refusal or an unanswered attempt, or gives up.
    pub(super) fn retry(&mut self, now: Instant, actions: &mut Vec<Action>) {
        let State::Waiting { invoked_at, request_state, .. } = &mut self.state else {
            unreachable!("only an operation that was invoked is retried");
        };

        let has_timed_out = !self.retries_forever && now >= *invoked_at + self.options.timeout;

        // Unless this wake-up ends a back-off, it is the timeout of the last attempt.
        let unanswered = !std::mem::take(&mut self.backing_off);
        if unanswered {
            request_state.mark_in_doubt();
            self.refusals = 0;
            self.rotate_nodes();
        }

        if has_timed_out || (unanswered && !self.may_retry()) {
            self.complete(Completion::GivenUp("timeout", EndedBy::Timeout), now, actions);
        } else {
            self.send_attempt(now, actions);
        }
    }

    /// Whether the current request may be retried although it may have been executed: it changes
    /// nothing, its session suppresses duplicates, or it is a reconfiguration, which is idempotent.
    /// A client with a fixed node retries only when it must get an answer.
    pub(super) fn may_retry(&self) -> bool {
        let State::Waiting { operation, .. } = &self.state else {
            unreachable!("only an operation that was invoked is retried");
        };
        let is_harmless = self.sessions == SessionSupport::Required
            || operation.is_read()
            || operation.function == functions::RECONFIGURE;
        is_harmless && (self.routing != Routing::Fixed || self.retries_forever)
    }

    /// Records the invocation of the next operation, and sends its first attempt. Without a next
    /// operation, the client is done.
    pub(super) fn invoke_next(&mut self, now: Instant, actions: &mut Vec<Action>) {
        if self.to_reinvoke.is_some() {
            self.reinvoked_attempt = self.attempt + 1;
        }

        // At a fixed rate, each new operation has an intended start, which gives its lateness.
        let is_new = self.to_reinvoke.is_none() && self.follow_up.is_none();
        let due = match &mut self.schedule {
            Some(schedule) if is_new => schedule.advance(),
            _ => None,
        };
        let Some(mut operation) = self.take_operation() else {
            self.state = State::Done;
            return;
        };

        // The generator adds the arguments that come from earlier answers.
        self.generator.complete(&mut operation);
        self.invocations += 1;
        let request_state = self.begin_request(&operation);
        self.refusals = 0;
        self.backing_off = false;
        self.first_attempt = self.attempt + 1;

        let mut event = self.history_event(Phase::Invoke, operation.clone(), now);
        event.lateness = due.map(|due| Lateness(now.since(due))).unwrap_or_default();
        self.state = State::Waiting { operation, invoked_at: now, request_state };
        actions.push(Action::Record(event));
        self.send_attempt(now, actions);
    }

    /// The next operation: the last one again if it still needs a definite answer, or else one that
    /// the generator has derived from an answer, or else a new one. `None` if there are no more.
    fn take_operation(&mut self) -> Option<Operation> {
        if let Some(operation) = self.to_reinvoke.take() {
            return Some(operation);
        }
        // A follow-up keeps the pinned node of the operation before it.
        if let Some((_, operation)) = self.follow_up.take() {
            return Some(operation);
        }

        self.pinned_node = self.fixed_node();
        match &mut self.source {
            OperationSource::Random
                if self.options.limit.is_some_and(|limit| self.invocations >= limit) =>
            {
                None
            }
            OperationSource::Random => self.draw_operation(),
            OperationSource::Script(script) => {
                let ScriptedOperation { to, operation, .. } = script.pop_front()?;
                let to = to.map(|name| name.fixed().expect("it has waited for the role"));
                self.scripted_node = to;
                if self.pinned_node.is_some() && to.is_some() {
                    self.pinned_node = to;
                }
                Some(operation)
            }
            OperationSource::Single(request) => {
                request.take().or_else(|| self.next_task_operation())
            }
        }
    }

    /// Assigns the next sequence number, or starts a new session. Reads need no session, because
    /// they are idempotent.
    fn begin_request(&mut self, operation: &Operation) -> RequestState {
        if self.sessions == SessionSupport::Required {
            if operation.is_read() {
                return RequestState::Sent;
            }
            if !self.session_open {
                // The request that opens the session has number 0, and this update follows it.
                self.session += 1;
                self.sequence = 1;
                return RequestState::OpeningSession;
            }
        }

        self.sequence += 1;
        RequestState::Sent
    }

    /// Sends the current request, with the same id in each attempt, and sets the attempt's timeout.
    /// A request that cannot be retried gets the whole timeout of the operation.
    pub(super) fn send_attempt(&mut self, now: Instant, actions: &mut Vec<Action>) {
        self.attempt += 1;
        if let Some(work) = &mut self.recovery {
            work.on_attempt(now);
        }

        let base_timeout =
            if self.may_retry() { self.options.retry } else { self.update_timeout() };
        let attempt_timeout = self.stretch_wait(base_timeout, now);
        let State::Waiting { operation, invoked_at, request_state } = &self.state else {
            unreachable!("only an operation that was invoked is attempted");
        };

        let remaining = (*invoked_at + self.options.timeout).since(now);
        let wait =
            if self.retries_forever { attempt_timeout } else { attempt_timeout.min(remaining) };

        let operation = match request_state {
            RequestState::OpeningSession => {
                Operation::new(functions::OPEN_SESSION, Value::Nil, Value::Nil)
            }
            RequestState::Sent | RequestState::InDoubt => operation.clone(),
        };
        let to = self.route(&operation);
        let request = Request {
            id: self.request_id(&operation),
            operation,
            token: ReplyToken { client: self.endpoint, attempt: self.attempt },
        };

        actions.push(Action::Send(to, request));
        actions.push(Action::Wake(now + wait));
    }

    /// Chooses the node that gets the current attempt.
    fn route(&mut self, operation: &Operation) -> NodeId {
        if let Some(node) = self.pinned_node {
            self.scripted_node = None;
            return node;
        }

        let is_roaming = match self.routing {
            Routing::Leader | Routing::Fixed => false,
            Routing::ReadsNear => operation.is_read(),
            Routing::Roaming => true,
        };
        // Draw even if the script names the node, so that later draws are the same.
        let random_index = if is_roaming && self.attempt == self.first_attempt {
            Some(self.stream.below(self.near_count as u64) as usize)
        } else {
            None
        };

        // Later attempts start from the scripted node too: it becomes the first near node, or else
        // the presumed leader.
        if let Some(node) = self.scripted_node.take() {
            let near = &mut self.nodes[..self.near_count];
            match near.iter().position(|&other| other == node) {
                Some(index) if is_roaming || self.leader.is_none() => near.rotate_left(index),
                _ => self.leader = Some(node),
            }
            return node;
        }

        // Later attempts continue after the drawn node, so that each node gets a request before any
        // node gets a second one.
        if let Some(index) = random_index {
            // A reinvoked operation ignores the draw and takes the next node, so that it cannot
            // keep picking dead ones.
            if self.attempt != self.reinvoked_attempt {
                self.nodes[..self.near_count].rotate_left(index);
            }
            return self.nodes[0];
        }
        self.leader.unwrap_or(self.nodes[0])
    }

    /// Forgets the leader: the next request goes to another near node.
    fn rotate_nodes(&mut self) {
        self.leader = None;
        self.nodes[..self.near_count].rotate_left(1);
    }

    /// The request id of an operation. Reads are numbered separately, so that the numbers of a
    /// session's updates have no gaps. The request that opens a session has number 0.
    fn request_id(&self, operation: &Operation) -> RequestId {
        if operation.function == functions::OPEN_SESSION {
            return RequestId { session: self.session, sequence: 0 };
        }
        if self.sessions == SessionSupport::Required && operation.is_read() {
            return RequestId {
                session: self.session | RequestId::READ,
                sequence: self.invocations,
            };
        }
        RequestId { session: self.session, sequence: self.sequence }
    }

    fn history_event(&self, phase: Phase, operation: Operation, now: Instant) -> HistoryEvent {
        HistoryEvent {
            at: now,
            process: self.process,
            client: self.id,
            request: self.request_id(&operation),
            phase,
            operation,
            version: 0,
            reason: "",
            ended_by: EndedBy::Nothing,
            lateness: Lateness::default(),
        }
    }

    /// Records the end of the current operation, and pauses until the next one.
    fn complete(&mut self, completion: Completion, now: Instant, actions: &mut Vec<Action>) {
        let waiting = std::mem::replace(&mut self.state, State::Thinking);
        let State::Waiting { operation, request_state, invoked_at } = waiting else {
            unreachable!("only an operation that was invoked can end");
        };

        let is_definite = matches!(completion, Completion::Ok { .. } | Completion::Fail(_));
        self.pace.on_completion(is_definite, invoked_at);
        if is_definite {
            self.end_warm_up(now);
        }

        // With `once`, an update is never invoked twice, because checkers need unique values. A
        // task of the recovery phase repeats its own operations.
        let is_final = is_definite || (self.options.once && !operation.is_read());
        if self.retries_forever && !is_final && !self.is_repeated_by_task() {
            self.to_reinvoke = Some(operation.clone());
        }

        let (phase, reason, ended_by) = match completion {
            Completion::Ok { .. } => (Phase::Ok, "", EndedBy::Answer),
            Completion::Fail(reason) => (Phase::Fail, reason, EndedBy::Answer),
            Completion::Info(reason) => (Phase::Info, reason, EndedBy::Answer),
            Completion::GivenUp(reason, ended_by) if request_state == RequestState::InDoubt => {
                (Phase::Info, reason, ended_by)
            }
            Completion::GivenUp(reason, ended_by) => (Phase::Fail, reason, ended_by),
        };

        let argument = operation.value.clone();
        let mut event =
            HistoryEvent { reason, ended_by, ..self.history_event(phase, operation, now) };
        if let Completion::Ok { value, version } = completion {
            event.version = version;
            // If the result only acknowledges, the history repeats the argument instead.
            if event.operation.function.definition().result != ValueShape::Argument {
                event.operation.value = value;
            }
        } else if phase == Phase::Info {
            // The operation may still be pending, so the client continues as a new process; after
            // an update, also in a new session.
            self.process += self.process_stride;
            self.session_open &= event.operation.is_read();
        }

        // The generator may derive a follow-up from this answer. If there is none, an earlier
        // follow-up stays, because it may have been waiting behind this reinvocation.
        if let Some(next) = self.generator.learn(&argument, &event) {
            self.follow_up = Some(next);
        }
        self.advance_task(&event);

        actions.push(Action::Record(event));
        self.first_attempt = self.attempt + 1;
        self.think(now, actions);
    }
}
