//! One call to a store: a request and a reply on the simulated network.
//!
//! ```text
//!   caller                         store
//!   waits, with a timeout  -- request -->  takes the work, and runs it as a task
//!   takes the result      <--  reply  --   puts the result
//! ```
//!
//! Both messages only refer to the [`Call`], which holds the work and the result. So nothing is
//! encoded, a duplicated request finds no work left, and a request that has left does not depend on
//! its caller. Each stage also writes a note, from which explanations are made.

use std::any::Any;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use elara_base::node::context::{Context, Machine};
use elara_base::node::note::{CallId, CallStage, Note, NoteKind};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::text::Text;
use tokio::sync::Notify;
use tokio::task::spawn_local;

use crate::host::StateSlot;
use crate::message::HostMessage;
use crate::node::AsyncNode;
use crate::panics;
use crate::process::Process;

/// A longer first word of a label is not taken for the name of a method.
const METHOD_BYTES_MAX: usize = 32;

/// A method whose name begins with one of these is taken to change nothing. That only guides the
/// choice of the calls that an explanation shows.
const READ_VERBS: [&str; 9] =
    ["get", "head", "list", "read", "load", "scan", "peek", "fetch", "exists"];

tokio::task_local! {
    /// The client's request that this task handles.
    pub(crate) static HANDLING: RequestId;
}

/// The result of a call, without its type, and its text if anybody will read that.
pub(crate) struct Outcome {
    pub value: Box<dyn Any + Send>,
    pub text: String,
    pub is_refused: bool,
}

/// Runs on the store. Its flag says whether the outcome needs a text.
pub(crate) type Work =
    Box<dyn FnOnce(StateSlot, bool) -> Pin<Box<dyn Future<Output = Outcome>>> + Send>;

/// The state of a call, which its caller, its store and its messages share.
pub(crate) struct Call {
    pub id: CallId,
    pub label: String,
    store: NodeId,
    work: Mutex<Option<Work>>,
    result: Mutex<Option<Box<dyn Any + Send>>>,
    result_text: OnceLock<String>,
    has_reply: Notify,
}

impl Call {
    /// Sends `work` from this process to a store, and waits for its result. `None` after the
    /// timeout.
    pub async fn make(
        process: Arc<Process>,
        store: NodeId,
        label: String,
        timeout: Duration,
        work: Work,
    ) -> Option<Box<dyn Any + Send>> {
        let call = Arc::new(Self {
            id: CallId { caller: process.host.id, number: process.network().next_number() },
            label,
            store,
            work: Mutex::new(Some(work)),
            result: Mutex::new(None),
            result_text: OnceLock::new(),
            has_reply: Notify::new(),
        });

        process.report_call(&call, call.first_stage());

        let mut wait = Wait { process, call: &call, end: Some(CallStage::Dropped) };
        if tokio::time::timeout(timeout, call.has_reply.notified()).await.is_err() {
            wait.end = Some(CallStage::TimedOut);
            return None;
        }

        wait.end = None;
        Some(take(&call.result).expect("the store has put the result before its reply"))
    }

    /// The stage `Sent`, with what the label says about the call. Its second word is the object.
    fn first_stage(&self) -> CallStage {
        let object = self.label.split_whitespace().nth(1).unwrap_or_default();
        let folder = object.trim_end_matches(|letter| letter != '/');
        CallStage::Sent {
            object: Digest::of(&(self.store, object)),
            folder: Digest::of(&(self.store, folder)),
            is_read: READ_VERBS.iter().any(|verb| self.method().starts_with(verb)),
            handling: HANDLING.try_with(|request| *request).ok(),
        }
    }

    /// The first word of the label, or else `call`. It becomes a kind of message, of which there
    /// must be few.
    pub fn method(&self) -> &str {
        let word = self.label.split_whitespace().next().unwrap_or_default();
        let is_letter = |letter: char| letter.is_ascii_alphabetic() || "-_".contains(letter);
        let is_name = (1..=METHOD_BYTES_MAX).contains(&word.len()) && word.chars().all(is_letter);
        if is_name { word } else { "call" }
    }

    /// The text of the result; empty before the store has run the call, and without a trace.
    pub fn result_text(&self) -> &str {
        self.result_text.get().map_or("", String::as_str)
    }

    /// Handles the request on the store, whose value is in `slot`.
    pub fn on_request(self: Arc<Self>, slot: StateSlot) {
        let Some(work) = take(&self.work) else { return };
        spawn_local(async move {
            let process = Process::current().expect("a task runs in its process");
            let _blame = Blame { process: &process, call: &self };

            let needs_text = Machine::current(|machine| machine.is_log_read());
            let Outcome { value, text, is_refused } = work(slot, needs_text).await;
            *self.result.lock().expect("no code panics with this lock") = Some(value);
            self.result_text.get_or_init(|| text);
            process.report_call(&self, CallStage::Executed { is_refused });
        });
    }

    /// Handles the reply on the caller. It has no effect if nobody waits any more.
    pub fn on_reply(&self) {
        self.has_reply.notify_one();
    }

    /// Writes the note of a stage, and directly after it sends the stage's message, if it has one.
    pub fn emit(self: Arc<Self>, stage: CallStage, ctx: &mut Context<'_, AsyncNode>) {
        let is_result = matches!(stage, CallStage::Executed { .. });
        let text = if is_result { self.result_text() } else { &self.label };
        ctx.note(|| Note::from(Text::quotation(text)).kind(NoteKind::Call(self.id, stage)));

        match stage {
            CallStage::Sent { .. } => ctx.send(self.store, HostMessage::Request(self)),
            CallStage::Executed { .. } => ctx.send(self.id.caller, HostMessage::Reply(self)),
            CallStage::TimedOut | CallStage::Dropped => {}
        }
    }
}

fn take<T>(cell: &Mutex<Option<T>>) -> Option<T> {
    cell.lock().expect("no code panics with this lock").take()
}

/// The caller's wait for a reply. It reports its end, unless the reply has come.
struct Wait<'a> {
    process: Arc<Process>,
    call: &'a Arc<Call>,
    end: Option<CallStage>,
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        if let Some(stage) = self.end {
            self.process.report_call(self.call, stage);
        }
    }
}

/// Adds the call to the message of a panic, if its work has one.
struct Blame<'a> {
    process: &'a Process,
    call: &'a Call,
}

impl Drop for Blame<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let caller = &self.process.host.config.node_names()[self.call.id.caller.index()];
            panics::add_remark(&format!("in {caller}'s call `{}`", self.call.label));
        }
    }
}
