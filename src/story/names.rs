//! Replaces ids by names: `c0's write of 5 to key 0` says more than `request s1.1` or `599ddc03bc0230e4`.

use crate::kernel::sorted::SortedMap;

use crate::claim::agreement::Agreement;
use crate::claim::{Claim, Role};
use crate::history::{Operation, Phase, Value, functions};
use crate::kernel::ids::RequestId;
use crate::run::report::{Event, Fact, RunReport};

/// The maximal number of causes between a request and its log entry.
const CAUSE_DEPTH_MAX: usize = 32;

const NO_OP: &str = "the no-op of a new leader";
const NEW_SESSION: &str = "new session";

/// The names of requests, and of the digests of entries.
pub(super) struct Names<'a> {
    run: &'a RunReport,
    requests: SortedMap<String, String>,
    digests: SortedMap<String, String>,
    /// The requests that reached a node, by the event of their delivery.
    arrivals: SortedMap<u64, RequestId>,
    pub words: crate::words::Words<'a>,
}

impl<'a> Names<'a> {
    pub fn new(run: &'a RunReport) -> Self {
        let requests = run.recording.history.iter().filter(|event| event.phase == Phase::Invoke);
        let requests = requests.map(|event| {
            let client = run.overview.endpoint_name(run.overview.client(event.client));
            (event.request.to_string(), format!("{client}'s {}", noun(&event.operation)))
        });
        let mut names = Self {
            run,
            requests: requests.collect(),
            digests: SortedMap::new(),
            arrivals: run.recording.trace.iter().filter_map(arrival).collect(),
            words: run.words(),
        };
        names.name_sessions();
        // An applied entry names its request, so those come first. The others are named by their cause, which is less exact:
        // entries that were appended together share one.
        for event in &run.recording.trace {
            if let Fact::Claimed(Claim::Apply { digest, request: Some(request), .. }) = event.fact {
                let name = names.request(request);
                names.digests.entry(format!("{digest:016x}")).or_insert(name);
            }
        }
        let mut elections = SortedMap::new();
        for event in &run.recording.trace {
            let Fact::Claimed(claim) = event.fact else { continue };
            let digest = match claim {
                Claim::Role { role: Role::Leader, .. } => {
                    elections.insert(event.node, event.cause);
                    continue;
                }
                Claim::Append { digest, .. }
                | Claim::Apply { digest, .. }
                | Claim::Agreement(Agreement::Proposed { value: digest, .. }) => digest,
                _ => continue,
            };
            let digest = format!("{digest:016x}");
            if names.digests.contains_key(&digest) {
                continue;
            }
            let name = if elections.get(&event.node) == Some(&event.cause) {
                NO_OP.into()
            } else {
                names.request_of(event).unwrap_or_else(|| "an entry of no client".into())
            };
            names.digests.insert(digest, name);
        }
        names
    }

    pub fn into_contents(self) -> SortedMap<String, String> {
        self.digests
    }

    pub fn into_short_contents(self) -> SortedMap<String, String> {
        let invoked = self.run.recording.history.iter().filter(|it| it.phase == Phase::Invoke);
        let operations: SortedMap<String, &Operation> =
            invoked.map(|event| (self.request(event.request), &event.operation)).collect();
        let short = |name: &str| match operations.get(name) {
            Some(Operation { function, value: Value::Int(value), .. }) => {
                Some(format!("{function} {value}"))
            }
            Some(operation) => Some(operation.function.to_string()),
            None if name == NO_OP => Some("no-op".into()),
            None => name.ends_with(NEW_SESSION).then(|| "session".into()),
        };
        self.digests
            .into_iter()
            .filter_map(|(digest, name)| Some((digest, short(&name)?)))
            .collect()
    }

    /// A client opens a session with request 0, which is not in its history.
    fn name_sessions(&mut self) {
        for event in &self.run.recording.trace {
            if let Fact::Requested(request) = event.fact
                && request.sequence == 0
                && let Some(delivered) = self.run.recording.event(event.cause)
                && let Fact::Delivered { from, .. } = delivered.fact
            {
                let name = format!("{}'s {NEW_SESSION}", self.run.overview.endpoint_name(from));
                self.requests.insert(request.to_string(), name);
            }
        }
    }

    /// The name of the request that caused an event, perhaps indirectly.
    pub fn request_of(&self, event: &Event) -> Option<String> {
        let mut cause = event.cause;
        for _ in 0..CAUSE_DEPTH_MAX {
            if let Some(request) = self.arrivals.get(&cause) {
                return Some(self.request(*request));
            }
            cause = self.run.recording.event(cause)?.cause;
        }
        None
    }

    fn request(&self, request: RequestId) -> String {
        let request = request.to_string();
        self.requests.get(&request).cloned().unwrap_or_else(|| format!("request {request}"))
    }

    /// Replaces the ids in a text by names.
    pub fn substitute(&self, text: &str) -> String {
        self.words.resolve(text)
    }
}

/// A request that reached a node, by the event of its delivery.
const fn arrival(event: &Event) -> Option<(u64, RequestId)> {
    match event.fact {
        Fact::Requested(request) => Some((event.cause, request)),
        _ => None,
    }
}

/// An operation as a noun.
pub(super) fn noun(operation: &Operation) -> String {
    let Operation { function, key, value } = operation;
    match (&**function, value) {
        (functions::WRITE, value) => format!("write of {value} to key {key}"),
        (functions::READ | functions::READ_BOUNDED | functions::READ_SESSION, _) => {
            format!("read of key {key}")
        }
        (functions::DELETE, _) => format!("deletion of key {key}"),
        (functions::INCREMENT, value) => format!("increment of key {key} by {value}"),
        (functions::APPEND, value) => format!("append of {value} to key {key}"),
        (functions::CAS, Value::List(values)) if values.len() == 2 => {
            format!("change of key {key} from {} to {}", values[0], values[1])
        }
        (functions::SEND, value) => format!("event {value} in log {key}"),
        (functions::POLL, from) => format!("poll of log {key} from offset {from} on"),
        (functions::TRANSFER, Value::List(values)) if values.len() == 3 => {
            format!("transfer of {} from account {} to account {}", values[2], values[0], values[1])
        }
        (functions::BALANCES, _) => "read of all accounts".into(),
        (functions::RECONFIGURE, _) => "change of the members".into(),
        (function, value) => {
            let argument = if *value == Value::Nil { String::new() } else { format!("({value})") };
            let on = if *key == Value::Nil { String::new() } else { format!(" on key {key}") };
            format!("{function}{argument}{on}")
        }
    }
}
