//! Random histories: clients call a correct object through a server with bugs. So most histories
//! are legal or nearly so.

use std::fmt;

use elara_base::history::{EndedBy, HistoryEvent, Lateness, Operation, Phase, Value};
use elara_base::primitives::ids::{ClientId, RequestId};
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::Instant;
use elara_workloads::Workload;
use elara_workloads::level::Level;

use super::objects::{argument, execute, has_result, initial, number};

/// An operation with its two lines in the history. If it never ends, `end` is `Invoke`.
#[derive(Clone, Debug)]
pub struct Call {
    pub process: u64,
    pub operation: Operation,
    pub from: usize,
    pub to: usize,
    pub end: Phase,
    pub result: Value,
}

impl Call {
    pub fn is(&self, function: &str) -> bool {
        &*self.operation.function == function
    }

    pub fn is_ok(&self) -> bool {
        self.end == Phase::Ok
    }

    pub const fn argument(&self) -> &Value {
        &self.operation.value
    }

    pub fn precedes(&self, later: &Self) -> bool {
        self.is_ok() && self.to < later.from
    }
}

/// Lines are one millisecond apart.
pub const fn time_of(line: usize) -> Instant {
    Instant::from_nanos(line as u64 * 1_000_000)
}

/// A generated history.
pub struct RandomHistory {
    /// In the order of their invocations.
    pub calls: Vec<Call>,
    /// The first line of the final reads.
    pub recovery: usize,
    /// Whether polls have the form that consumers of several logs use.
    pub has_consumers: bool,
}

impl RandomHistory {
    pub fn lines(&self) -> Vec<HistoryEvent> {
        let line = |call: &Call, line, phase| {
            let Operation { function, mut key, mut value } = call.operation.clone();
            if phase == Phase::Ok {
                value = call.result.clone();
            }
            if function.ends_with("offsets") || call.is("poll") && self.has_consumers {
                value = Value::list([Value::list([std::mem::take(&mut key), value])]);
            }

            HistoryEvent {
                at: time_of(line),
                process: call.process,
                client: ClientId(call.process as u32),
                request: RequestId { session: call.process, sequence: call.from as u64 },
                phase,
                operation: Operation { function, key, value },
                version: 0,
                reason: "",
                lateness: Lateness::default(),
                ended_by: if phase == Phase::Invoke { EndedBy::Nothing } else { EndedBy::Answer },
            }
        };

        let mut lines = Vec::new();
        for call in &self.calls {
            lines.push(line(call, call.from, Phase::Invoke));
            if call.end != Phase::Invoke {
                lines.push(line(call, call.to, call.end));
            }
        }
        lines.sort_by_key(|line| line.at);
        lines
    }
}

impl fmt::Display for RandomHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Call { process, operation, from, to, end, result } in &self.calls {
            writeln!(f, "  {from}..{to} p{process} {operation}: {end} {result}")?;
        }
        write!(f, "  recovery from {}; consumers: {}", self.recovery, self.has_consumers)
    }
}

/// An operation fails or times out with probability 1/`trouble`, and hits a bug with 1/`bug`.
#[derive(Clone, Copy)]
pub struct Odds {
    pub trouble: u64,
    pub bug: u64,
}

#[derive(Clone, Copy)]
enum Stage {
    /// Has the index of the client's last call, if any.
    Idle(Option<usize>),
    Invoked(usize),
    Executed(usize),
}

struct Generator<'a> {
    workload: &'a Workload,
    level: &'a Level,
    odds: Odds,
    stream: Stream,
    /// All states that each key has had.
    states: Vec<Vec<Value>>,
    calls: Vec<Call>,
    /// The calls that were given up, and may still take effect.
    late: Vec<usize>,
    line: usize,
    is_recovering: bool,
}

/// A history of `size` operations, their follow-ups, and final reads.
pub fn generate(
    workload: &Workload,
    level: &Level,
    mut size: usize,
    odds: Odds,
    seed: u64,
) -> RandomHistory {
    let mut stream = Stream::new(seed, Purpose::User, 0, 0);
    let has_keys = level.name == "sequential" || level.looks_up_writers();
    let keys = if has_keys { 1 + stream.below(2) as usize } else { 1 };
    let mut clients = vec![Stage::Idle(None); 2 + stream.below(3) as usize];
    let states = vec![vec![initial(workload.name)]; keys];
    let mut generator = Generator {
        workload,
        level,
        odds,
        stream,
        states,
        calls: Vec::new(),
        late: Vec::new(),
        line: 0,
        is_recovering: false,
    };

    let mut turn = 0;
    while !clients.is_empty() {
        if turn >= clients.len() || generator.one_in(2) {
            turn = generator.stream.below(clients.len() as u64) as usize;
        }
        match generator.advance(clients[turn], &mut size) {
            Some(stage) => clients[turn] = stage,
            None => _ = clients.remove(turn),
        }
        if generator.one_in(4)
            && let Some(call) = generator.late.pop()
        {
            generator.serve(call);
        }
    }

    let recovery = generator.line;
    generator.is_recovering = true;
    let mut stage = Stage::Idle(None);
    let mut left = 1;
    while let Some(next) = generator.advance(stage, &mut left) {
        // One final read is enough, except for a queue, which is drained.
        let last = generator.calls.last().unwrap();
        if last.is("dequeue") && last.result != Value::Nil && generator.line < 40 {
            left = 1;
        }
        stage = next;
    }

    if generator.one_in(odds.bug) {
        generator.mix_up_results();
    }
    RandomHistory { has_consumers: generator.one_in(2), calls: generator.calls, recovery }
}

impl Generator<'_> {
    fn one_in(&mut self, count: u64) -> bool {
        self.stream.below(count) == 0
    }

    /// The next step of a client; `None` if it has finished. `left` operations may still be drawn.
    fn advance(&mut self, stage: Stage, left: &mut usize) -> Option<Stage> {
        match stage {
            Stage::Idle(last) => {
                let last = last.map(|call| self.calls[call].clone());
                let follow_up = last.as_ref().and_then(|last| self.follow_up(last));
                let operation = follow_up.or_else(|| {
                    *left = left.checked_sub(1)?;
                    Some(self.draw(last.as_ref()))
                })?;
                let answered = last.filter(|last| matches!(last.end, Phase::Ok | Phase::Fail));
                let process = answered.map_or(self.calls.len() as u64, |last| last.process);
                let bad_ends = [Phase::Fail, Phase::Fail, Phase::Info, Phase::Info, Phase::Invoke];
                let succeeds = self.is_recovering || !self.one_in(self.odds.trouble);
                let end = if succeeds { Phase::Ok } else { *self.stream.pick(&bad_ends).unwrap() };

                let from = self.line;
                self.line += 1;
                self.calls.push(Call { process, operation, from, to: 0, end, result: Value::Nil });
                Some(Stage::Invoked(self.calls.len() - 1))
            }
            Stage::Invoked(call) => {
                let end = self.calls[call].end;
                match end {
                    Phase::Ok => match self.serve(call) {
                        Some(result) => self.calls[call].result = result,
                        None => self.calls[call].end = Phase::Fail,
                    },
                    Phase::Fail if !self.one_in(self.odds.bug) => {}
                    Phase::Info | Phase::Invoke if self.one_in(2) => self.late.push(call),
                    _ => _ = self.serve(call),
                }
                Some(Stage::Executed(call))
            }
            // Delay the end of a failed call, so that others can see an effect that it wrongly had.
            Stage::Executed(call) if self.calls[call].end == Phase::Fail && !self.one_in(8) => {
                Some(stage)
            }
            Stage::Executed(call) => {
                self.calls[call].to = self.line;
                self.line += 1;
                Some(Stage::Idle(Some(call)))
            }
        }
    }

    /// The operation that the workload requires after `last`, if any.
    fn follow_up(&mut self, last: &Call) -> Option<Operation> {
        let (function, value) = match (self.workload.name, &*last.operation.function, last.end) {
            // The client dies.
            _ if self.one_in(8) => return None,
            (_, "dequeue", _) if last.result != Value::Nil => ("ack", &last.result),
            ("lock", "acquire", Phase::Ok) => ("read", last.argument()),
            ("lock", "read", Phase::Ok) => ("write", last.argument()),
            ("lock", "read" | "write", _) | ("lock", "acquire", Phase::Info) => {
                ("release", last.argument())
            }
            _ => return None,
        };
        let function = self.workload.function(function).unwrap();
        Some(Operation::new(function, last.operation.key.clone(), value.clone()))
    }

    /// Draws the next operation. It may be a retry of `last`, if the outcome of that is unknown.
    fn draw(&mut self, last: Option<&Call>) -> Operation {
        let Self { workload, level, .. } = *self;
        let needs_unique =
            level.looks_up_writers() || level.name == "fifo" || workload.name == "lock";
        if let Some(last) = last.filter(|last| last.end == Phase::Info && !last.is("ack"))
            && !needs_unique
            && self.one_in(3)
        {
            return last.operation.clone();
        }

        let reads = ["read", "get", "balances", "dequeue", "done", "poll", "watch"];
        let mut functions: Vec<_> = workload.drawn_functions().collect();
        if workload.name != "lock" {
            functions.extend(
                ["release", "commit-offsets"].iter().find_map(|name| workload.function(name)),
            );
            let read = reads.iter().find_map(|name| workload.function(name));
            if let Some(read) = read
                && (self.is_recovering || functions.len() > 4 && self.one_in(4))
            {
                functions = vec![read];
            }
        }

        functions.retain(|function| level.judges(function.name));
        let function = *self.stream.pick(&functions).unwrap();

        let fresh = if level.is_search() { self.stream.below(3) } else { self.calls.len() as u64 };
        let value = argument(workload.name, function.name, fresh as i64, &mut self.stream);
        Operation::new(function, self.stream.below(self.states.len() as u64) as i64, value)
    }

    /// Executes a call. A bug uses an old state, forgets the effect, does both, or executes it
    /// twice.
    fn serve(&mut self, call: usize) -> Option<Value> {
        let bug = self.one_in(self.odds.bug).then(|| self.stream.below(4));
        let uses_old_state = matches!(bug, Some(0 | 1));
        let forgets_effect = matches!(bug, Some(1 | 2));
        let executes_twice = bug == Some(3);

        let call = &self.calls[call];
        let states = &mut self.states[number(&call.operation.key) as usize];
        let state = if uses_old_state { self.stream.pick(states) } else { states.last() };
        let mut state = state.unwrap().clone();

        let result = execute(self.workload.name, &mut state, &call.operation)?;
        if executes_twice {
            execute(self.workload.name, &mut state, &call.operation);
        }
        if call.is("dequeue") && !call.is_ok() && result != Value::Nil && !self.level.is_search() {
            // The message becomes visible again.
            state = Value::list(state.elements().iter().chain([&result]).cloned());
        }

        if !forgets_effect && states.last() != Some(&state) {
            states.push(state);
        }
        Some(result)
    }

    /// Corrupts a result: a call gets the result of another one, which may be later, or an item of
    /// its list is removed or replaced.
    fn mix_up_results(&mut self) {
        let calls = &mut self.calls;
        let mut answered: Vec<usize> = (0..calls.len()).collect();
        answered.retain(|&call| calls[call].is_ok() && has_result(&calls[call].operation));
        self.stream.shuffle(&mut answered);
        let Some(one) = answered.pop() else { return };
        let function = calls[one].operation.function;
        let other = answered.into_iter().find(|&other| calls[other].is(&function)).unwrap_or(one);

        let [own, foreign] = [one, other].map(|call| calls[call].result.clone());
        let mut items = own.elements().to_vec();
        if !items.is_empty() && self.stream.below(2) == 0 {
            let index = self.stream.below(items.len() as u64) as usize;
            if calls[one].is("balances") {
                items[index] = Value::list([(index as i64).into(), 1.into()]);
            } else {
                items.remove(index);
            }
            calls[one].result = items.into();
        } else {
            calls[one].result = foreign;
            if self.stream.below(2) == 0 {
                calls[other].result = own;
            }
        }

        // An `ack` must still name the message that its client has received.
        for changed in [one, other] {
            let Call { process, result, .. } = calls[changed].clone();
            let next = calls[changed + 1..].iter_mut().find(|next| next.process == process);
            if let Some(ack) = next.filter(|next| next.is("ack")) {
                ack.operation.value = result.clone();
                ack.result = result;
            }
        }
    }
}
