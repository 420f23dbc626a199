//! Generates the history of busy clients of a correct store, in which some outcomes are unknown.
//! The store shares no code with the checkers. In a broken history, it executes one operation on an
//! old copy of its data.

use std::collections::{BTreeMap, BTreeSet};

use elara_base::primitives::random::{Purpose, Stream};
use serde_json::{Value, json};

/// The parameters of a history.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub model: &'static str,
    pub operations: u64,
    pub clients: u64,
    /// The number of keys or accounts in use at a time.
    pub keys: u64,
    pub unknown_percent: u64,
    pub is_broken: bool,
    pub seed: u64,
}

#[derive(Clone)]
struct Request {
    function: &'static str,
    /// `None` for transactions and banks.
    key: Option<u64>,
    argument: Value,
}

#[derive(Clone, Default)]
struct Store {
    values: BTreeMap<u64, Value>,
    last_token: i64,
}

impl Store {
    /// The result of a request; `None` if it fails.
    fn execute(&mut self, model: &str, request: &Request) -> Option<Value> {
        let Request { function, key, argument } = request;
        let Some(key) = key else { return Some(self.execute_on_many_keys(function, argument)) };

        let value = self.values.entry(*key).or_insert_with(|| match model {
            "counter" | "g-counter" | "pn-counter" => json!(0),
            "set" | "queue" => json!([]),
            "kv" => json!(""),
            _ => Value::Null,
        });
        match (*function, &mut *value) {
            ("read" | "get", _) => return Some(value.clone()),
            ("write" | "put", _) => *value = argument.clone(),
            ("delete", _) => *value = Value::Null,
            ("cas", current) if *current == argument[0] => *value = argument[1].clone(),
            ("append", Value::String(text)) => text.push_str(argument.as_str().unwrap()),
            ("add" | "enqueue", Value::Array(elements)) => elements.push(argument.clone()),
            ("add", _) => *value = json!(number(value) + number(argument)),
            ("increment", _) => {
                *value = json!(number(value) + number(argument));
                return Some(value.clone());
            }
            ("dequeue", Value::Array(elements)) if elements.is_empty() => return Some(Value::Null),
            ("dequeue", Value::Array(elements)) => return Some(elements.remove(0)),
            ("acquire", Value::Null) if model == "mutex" => *value = argument.clone(),
            ("acquire", Value::Null) => {
                self.last_token += 1;
                *value = json!(self.last_token);
                return Some(value.clone());
            }
            ("release", Value::Null) => return None,
            ("release", holder) if argument.is_null() || argument == holder => {
                *value = Value::Null;
            }
            _ => return None,
        }
        Some(argument.clone())
    }

    fn execute_on_many_keys(&mut self, function: &str, argument: &Value) -> Value {
        let mut result = argument.clone();
        match function {
            "read" => result = json!(self.values.iter().collect::<Vec<_>>()),
            "transfer" => {
                for (account, sign) in [(&argument[0], -1), (&argument[1], 1)] {
                    let balance = self.values.entry(account.as_u64().unwrap()).or_default();
                    *balance = json!(number(balance) + sign * number(&argument[2]));
                }
            }
            _ => {
                for step in result.as_array_mut().unwrap() {
                    let value = self.values.entry(step[1].as_u64().unwrap()).or_default();
                    match (step[0].as_str().unwrap(), &mut *value) {
                        ("r", _) => step[2] = value.clone(),
                        ("w", _) => *value = step[2].clone(),
                        (_, Value::Array(elements)) => elements.push(step[2].clone()),
                        _ => *value = json!([step[2]]),
                    }
                }
            }
        }
        result
    }
}

fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or(0)
}

/// The next event of a client.
enum Stage {
    /// Holds the release that must follow an acquisition.
    Invoke(Option<Request>),
    Execute(Request),
    /// Holds the type of the completion, and the result.
    Complete(Request, &'static str, Value),
}

struct Generator {
    shape: Shape,
    random: Stream,
    invoked: u64,
    store: Store,
    /// The store after a quarter of a broken history, until an operation has used it.
    old_store: Option<Store>,
    lines: String,
}

/// The history as JSON lines.
pub fn generate(shape: Shape) -> String {
    let mut generator = Generator {
        shape,
        random: Stream::new(shape.seed, Purpose::User, shape.clients, shape.keys),
        invoked: 0,
        store: Store::default(),
        old_store: None,
        lines: String::new(),
    };

    let mut stages: Vec<Stage> = (0..shape.clients).map(|_| Stage::Invoke(None)).collect();
    let mut processes: Vec<u64> = (0..shape.clients).collect();
    let mut due: BTreeSet<(u64, usize)> = (0..stages.len()).map(|client| (0, client)).collect();
    while let Some((now, client)) = due.pop_first() {
        let stage = std::mem::replace(&mut stages[client], Stage::Invoke(None));
        let Some(next) = generator.advance(stage, &mut processes[client]) else { continue };
        let delay = if matches!(next, Stage::Invoke(_)) { 10 } else { generator.latency() };
        stages[client] = next;
        due.insert((now + delay, client));
    }
    generator.lines
}

impl Generator {
    /// Roughly exponential, with a mean of 1,000.
    fn latency(&mut self) -> u64 {
        700 * u64::from(self.random.word().trailing_zeros()) + self.random.below(600)
    }

    /// Plays one event of a client, and returns its next one; `None` if the client has finished.
    fn advance(&mut self, stage: Stage, process: &mut u64) -> Option<Stage> {
        Some(match stage {
            Stage::Invoke(_) if self.invoked == self.shape.operations => return None,
            Stage::Invoke(release) => {
                self.invoked += 1;
                if self.shape.is_broken && self.invoked == self.shape.operations / 4 {
                    self.old_store = Some(self.store.clone());
                }
                let request = release.unwrap_or_else(|| self.request());
                self.record(*process, "invoke", &request, &request.argument);
                Stage::Execute(request)
            }
            Stage::Execute(request) => {
                let (outcome, result) = self.execute(&request);
                Stage::Complete(request, outcome, result)
            }
            Stage::Complete(request, outcome, result) => {
                self.record(*process, outcome, &request, &result);
                if outcome == "info" {
                    *process += self.shape.clients;
                }
                let must_release = matches!(
                    (request.function, outcome),
                    ("acquire", "ok" | "info") | ("release", "info")
                );
                let release = Request { function: "release", argument: result, ..request };
                Stage::Invoke(must_release.then_some(release))
            }
        })
    }

    /// The type of the completion, and its value.
    fn execute(&mut self, request: &Request) -> (&'static str, Value) {
        let model = self.shape.model;
        if self.random.below(100) < self.shape.unknown_percent {
            if self.random.one_in(2) {
                self.store.execute(model, request);
            }
            return ("info", request.argument.clone());
        }

        if self.invoked > self.shape.operations / 2
            && let Some(stale) = self.stale_result(request)
        {
            self.old_store = None;
            return ("ok", stale);
        }
        match self.store.execute(model, request) {
            Some(result) => ("ok", result),
            None => ("fail", request.argument.clone()),
        }
    }

    /// The result on the old copy, if it is wrong by now. A lock is acquired as if it were new.
    fn stale_result(&self, request: &Request) -> Option<Value> {
        let mut old_store = self.old_store.clone()?;
        if request.function == "acquire" {
            old_store.values.clear();
        }
        let stale = old_store.execute(self.shape.model, request)?;
        let right = self.store.clone().execute(self.shape.model, request);
        (right.as_ref() != Some(&stale)).then_some(stale)
    }

    fn request(&mut self) -> Request {
        let Shape { model, keys, .. } = self.shape;
        let unique = self.invoked;
        let random = &mut self.random;
        let mut key = Some(random.below(keys));
        // As in Jepsen, few values are in use at a time, so that a CAS often succeeds.
        let [from, to] = [(); 2].map(|()| unique / 100 + random.below(5));

        let (function, argument) = match (model, random.below(6)) {
            ("rw-register" | "list-append" | "multi-register", _) => return self.transaction(),
            ("mutex", _) => ("acquire", json!(unique)),
            ("fenced-lock", _) => ("acquire", Value::Null),
            ("queue", 0..3) => ("dequeue", Value::Null),
            ("queue", _) => ("enqueue", json!(unique)),
            ("kv", 0..3) => ("get", Value::Null),
            ("kv", 3) => ("put", json!(format!("{unique};"))),
            ("kv", _) => ("append", json!(format!("{unique};"))),
            (_, 0..3) => ("read", Value::Null),
            ("register", _) => ("write", json!(unique)),
            ("cas-register" | "key-value", 3) => ("write", json!(to)),
            ("key-value", 4) if random.one_in(4) => ("delete", Value::Null),
            ("key-value", 4) => ("increment", json!(1)),
            ("cas-register" | "key-value", _) => ("cas", json!([from, to])),
            ("set", _) => ("add", json!(unique)),
            ("g-counter", _) => ("add", json!(1)),
            ("counter", _) => ("add", json!(1 + random.below(5))),
            ("pn-counter", _) => ("add", json!(random.one_of(&[-2, -1, 1, 2, 3, 4]))),
            ("bank", _) => ("transfer", json!([key, random.below(keys), 1 + random.below(9)])),
            _ => panic!("there is no generator for {model}"),
        };
        match model {
            "bank" => key = None,
            "queue" => key = Some(0),
            _ => {}
        }
        Request { function, key, argument }
    }

    fn transaction(&mut self) -> Request {
        let Shape { model, keys, .. } = self.shape;
        // As in Jepsen, new keys replace old ones.
        let first_key = if model == "multi-register" { 0 } else { self.invoked / 100 };
        let update = if model == "list-append" { "append" } else { "w" };

        let steps = (0..=self.random.below(4)).map(|step| {
            let key = first_key + self.random.below(keys);
            if self.random.one_in(2) {
                json!(["r", key, null])
            } else {
                json!([update, key, 4 * self.invoked + step])
            }
        });
        Request { function: "txn", key: None, argument: steps.collect() }
    }

    fn record(&mut self, process: u64, phase: &str, request: &Request, value: &Value) {
        let value = match request.key {
            Some(key) if self.shape.model != "queue" => json!([key, value]),
            _ => value.clone(),
        };
        let entry =
            json!({"process": process, "type": phase, "f": request.function, "value": value});
        self.lines += &entry.to_string();
        self.lines.push('\n');
    }
}
