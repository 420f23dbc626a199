//! Queues. Real ones redeliver and reorder, so most levels count messages instead of searching for
//! an order. A message is:
//!
//! - *unexpected* if it is delivered though nobody has enqueued it. No level allows that.
//! - *lost* if its enqueue was acknowledged, and the final drain ends without it.
//! - *duplicated* if it is delivered more often than it was enqueued.
//! - *reordered* if one that was enqueued after it is delivered before it.
//!
//! Source: Jepsen's checker `total-queue`, which is the level `at-least-once`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use elara_base::history::{
    Function, FunctionName, HistoryEvent, Operation, Phase, Phrases, Value, ValueShape,
};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};
use elara_base::words::count_of;
use elara_checkers::models::Queue;
use elara_checkers::{
    Checker, ClientCall, ClientCalls, Figure, FigureValue, Patience, Property, Verdict, Violation,
    ViolationKind, When,
};

use crate::Workload;
use crate::generator::{Choices, OperationGenerator};
use crate::level::{Conditions, Level};

pub(crate) static QUEUE: Workload = Workload {
    // The backlog grows, so that a fault finds messages to lose.
    functions: &[(&ENQUEUE, 3), (&DEQUEUE, 2)],
    further_functions: &[&ACK, &DRAIN],
    generators: |plan| plan.each(&Consumer::default()),
    levels: || {
        let strict = |level| Level { functions: &["enqueue", "dequeue", "ack"], ..level };
        [&Level::searches(&Queue).map(strict)[..], &delivery_levels()].concat()
    },
    level_of_runs: Some("at-least-once"),
    ..Workload::new("queue", "A message queue, empty at first. In the end the clients drain it.")
};

pub(crate) static JOB_QUEUE: Workload = Workload {
    functions: &[(&ENQUEUE_JOB, 1)],
    further_functions: &[&DONE],
    generators: |plan| plan.each(&draw),
    // Workers run side by side, so jobs have no order.
    levels: || delivery_levels()[..3].into(),
    has_many_objects: false,
    ..Workload::new(
        "job-queue",
        "A queue whose consumers are servers: workers that record each job that they do.",
    )
};

static ENQUEUE: Function = Function {
    result: ValueShape::Argument,
    request: &["message"],
    example: [r#"{"type": "enqueue", "message": 7}"#, "{}"],
    words: |it| {
        Phrases::new(it, "enqueue of $value[ on key $key]", "enqueues $value[ on key $key]")
    },
    ..Function::new("enqueue", "Adds a message.")
};

static DEQUEUE: Function = Function {
    argument: ValueShape::Nil,
    result: ValueShape::State,
    reply: Some("message"),
    example: [r#"{"type": "dequeue"}"#, r#"{"message": 7}"#],
    words: |it| Phrases::new(it, "dequeue[ on key $key]", "dequeues[ on key $key]"),
    ..Function::new("dequeue", "Takes a message without waiting; nil if there is none.")
};

static ACK: Function = Function {
    request: &["message"],
    example: [r#"{"type": "ack", "message": 7}"#, "{}"],
    words: |it| Phrases::new(it, "ack of $value", "acks $value"),
    ..Function::follow_up(
        "ack",
        "Follows each delivery, and removes the message for good. Fails if the client no longer holds it.",
    )
};

static DRAIN: Function = Function {
    argument: ValueShape::Nil,
    result: ValueShape::List,
    observes: |_| true,
    ..Function::new("drain", "In Jepsen's histories: takes all messages.")
};

static ENQUEUE_JOB: Function = Function {
    about: "Adds a job.",
    final_reads: |_| vec![Operation::new(&DONE, Value::Nil, Value::Nil)],
    ..ENQUEUE
};

static DONE: Function = Function {
    result: ValueShape::List,
    reply: Some("messages"),
    example: [r#"{"type": "done"}"#, r#"{"messages": [2, 7, 7]}"#],
    words: |it| Phrases::new(it, "read of the finished jobs", "reads the finished jobs"),
    ..Function::read("done", "The final read: returns each job as often as workers have done it.")
};

fn draw(function: FunctionName, choices: &mut Choices<'_>) -> Operation {
    let message = if function.is(&DEQUEUE) { Value::Nil } else { choices.unique().into() };
    Operation::new(function, Value::Nil, message)
}

/// Acks what it dequeues. In each round of final operations it dequeues until it gets nothing.
#[derive(Clone, Default)]
struct Consumer {
    is_draining: bool,
    /// An estimate of the queue's length, by all clients.
    backlog: Rc<Cell<usize>>,
}

impl OperationGenerator for Consumer {
    fn draw(&mut self, function: FunctionName, choices: &mut Choices<'_>) -> Operation {
        draw(function, choices)
    }

    fn learn(&mut self, _: &Value, ended: &HistoryEvent) -> Option<(Duration, Operation)> {
        let Operation { function, value, .. } = &ended.operation;
        if !function.is(&DEQUEUE) {
            self.backlog.update(|length| length + usize::from(function.is(&ENQUEUE)));
            return None;
        }
        if *value == Value::Nil {
            self.is_draining &= ended.phase == Phase::Info;
            return None;
        }
        self.backlog.update(|length| length.saturating_sub(1));
        Some((Duration::ZERO, Operation::new(&ACK, Value::Nil, value.clone())))
    }

    fn begin_final(&mut self) -> Vec<Operation> {
        self.is_draining = true;
        Vec::new()
    }

    fn next_final(&mut self) -> Option<Operation> {
        self.is_draining.then(|| Operation::new(&DEQUEUE, Value::Nil, Value::Nil))
    }

    fn final_left(&self) -> (usize, Duration) {
        (usize::from(self.is_draining) * (self.backlog.get() + 1), Duration::ZERO)
    }
}

fn delivery_levels() -> [Level; 4] {
    [
        Level::new("at-least-once", "No message is lost, and none is unexpected.", |it| {
            Deliveries::boxed(Promise::AtLeastOnce, it)
        }),
        Level::new(
            "at-most-once",
            "No message is delivered twice, and none is unexpected.",
            |it| Deliveries::boxed(Promise::AtMostOnce, it),
        ),
        Level::new(
            "exactly-once",
            "At least once, and a message comes again only if its ack did not succeed.",
            |it| Deliveries::boxed(Promise::ExactlyOnce, it),
        ),
        Level::new(
            "fifo",
            "At least once, and messages are first delivered in the order of their enqueues.",
            |it| Deliveries::boxed(Promise::Fifo, it),
        ),
    ]
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Promise {
    AtLeastOnce,
    AtMostOnce,
    ExactlyOnce,
    Fifo,
}

/// All that has happened to one message.
#[derive(Default)]
struct Fate {
    /// The number of its enqueues that have not failed.
    attempts: usize,
    /// Those that were acknowledged.
    enqueued: Vec<ClientCall>,
    /// Each delivery, and whether it counts as consumed: its ack succeeded, or it needed none, or the
    /// message had been acked before.
    deliveries: Vec<(ClientCall, bool)>,
    /// Its acks that succeeded.
    acks: Vec<ClientCall>,
}

struct Deliveries {
    promise: Promise,
    patience: Patience,
    calls: ClientCalls,
    messages: SortedMap<Value, Fate>,
    /// The invocations of the dequeues that may have taken a message which nobody saw.
    unanswered: Vec<Moment>,
    /// The last call that found nothing more, when the time after the faults was up.
    exhausted: Option<ClientCall>,
    /// The time of the last read of the finished jobs.
    counted: Instant,
    /// The time for missing messages starts anew when a dequeue of unknown outcome may have hidden
    /// one, and while workers still finish jobs.
    restarted: Instant,
}

impl Deliveries {
    fn boxed(promise: Promise, conditions: &Conditions) -> Box<dyn Checker> {
        let (calls, messages, unanswered, exhausted, counted, restarted) = Default::default();
        let patience = conditions.patience.clone();
        Box::new(Self {
            promise,
            patience,
            calls,
            messages,
            unanswered,
            exhausted,
            counted,
            restarted,
        })
    }

    fn on_result(&mut self, call: &ClientCall) {
        let Operation { function, value, .. } = &call.ended.operation;
        let is_single = function.is(&DEQUEUE) && *value != Value::Nil;
        let mut counts: SortedMap<&Value, usize> = SortedMap::new();
        for message in if is_single { std::slice::from_ref(value) } else { value.elements() } {
            let deliveries = &mut self.messages.entry(message.clone()).or_default().deliveries;
            let count = counts.entry(message).or_default();
            *count += 1;
            if deliveries.is_empty() {
                self.restarted = self.restarted.max(self.counted);
            }
            // Each read of the finished jobs repeats those of the one before.
            if !function.is(&DONE) || *count > deliveries.len() {
                deliveries.push((call.clone(), true));
            }
        }
        if function.is(&DONE) {
            self.counted = call.invoked.at;
        }
        if !is_single && self.patience.must_show(Instant::ZERO, &call.ended, call.invoked.at) {
            self.exhausted = Some(call.clone());
        }
    }

    /// The acknowledged enqueues of the messages that were not delivered.
    fn missing(&self) -> impl Iterator<Item = &ClientCall> {
        self.messages.values().flat_map(|it| it.enqueued.iter().skip(it.deliveries.len()))
    }

    fn unexpected(&self) -> Option<Violation> {
        let unsent = self.messages.iter().filter(|(_, fate)| fate.attempts == 0);
        let delivered = unsent.filter_map(|(it, fate)| Some((it, &fate.deliveries.first()?.0)));
        let (message, call) = delivered.min_by_key(|(_, call)| call.end.event)?;
        let text =
            format!("message {message} is delivered, but no enqueue of it can have taken effect");
        Some(call.violation(text).with_signature("unexpected"))
    }

    fn lost(&self) -> Option<Violation> {
        let last = self.exhausted.as_ref().filter(|_| self.promise != Promise::AtMostOnce)?;
        let first = self.missing().min_by_key(|enqueue| enqueue.end.event)?;
        if !self.patience.must_show(first.end.at.max(self.restarted), &last.ended, last.invoked.at)
        {
            return None;
        }
        let is_job = last.ended.operation.function.is(&DONE);
        let (noun, verb) = if is_job { ("job", "done") } else { ("message", "delivered") };
        let (message, when) = (&first.argument, self.patience.limit_in_words());
        let is_later = |it: &&ClientCall| it.invoked.event > first.end.event;
        let later = self.messages.values().flat_map(|it| &it.enqueued).filter(is_later).count();
        let more = match self.missing().count() as u64 - 1 {
            0 => String::new(),
            _ if later > 1 && self.missing().filter(is_later).count() == later => {
                format!(", nor is any of the {later} after it")
            }
            more => format!(", like {}", count_of(more, &format!("other {noun}"))),
        };
        let text = format!("{noun} {message} was enqueued, but is not {verb} {when}{more}");
        let lost = last.contradicts(first, text).with_signature("lost");
        Some(lost.with_kind(ViolationKind::Either))
    }

    fn duplicated(&self) -> Option<Violation> {
        let counts = |is_consumed: bool| match self.promise {
            Promise::AtMostOnce => true,
            Promise::ExactlyOnce => is_consumed,
            Promise::AtLeastOnce | Promise::Fifo => false,
        };
        let surplus = self.messages.iter().filter_map(|(message, fate)| {
            let mut calls = fate.deliveries.iter().filter(|it| counts(it.1)).map(|it| &it.0);
            Some((message, fate.attempts, calls.clone().next()?, calls.nth(fate.attempts)?))
        });
        let (message, attempts, first, again) = surplus.min_by_key(|it| it.3.end.event)?;
        let is_job = again.ended.operation.function.is(&DONE);
        let (noun, verb) = if is_job { ("job", "done") } else { ("message", "delivered") };
        let text = match attempts {
            1 => format!("{noun} {message} is {verb} twice, but was enqueued once"),
            _ => format!(
                "{noun} {message} is {verb} more than the {attempts} times that it was enqueued"
            ),
        };
        let Fate { enqueued, acks, .. } = &self.messages[message];
        let acks = acks.iter().filter(|_| self.promise == Promise::ExactlyOnce).take(attempts + 1);
        let others = enqueued.iter().chain(acks).map(|it| it.ended.request);
        let violation = again.contradicts(first, text).with_signature("duplicated");
        Some(others.fold(violation, Violation::about))
    }

    /// The enqueue and the first delivery of each message that was overtaken, and those of the first
    /// one that overtook it; in the order in which that happened.
    fn overtaken(&self) -> Vec<[(&ClientCall, &ClientCall); 2]> {
        let once = self.messages.values().filter(|fate| fate.attempts == 1);
        let mut trips: Vec<_> =
            once.filter_map(|it| Some((it.enqueued.first()?, &it.deliveries.first()?.0))).collect();
        trips.sort_by_key(|(enqueue, _)| enqueue.invoked.event);
        // For each position, the message from there on that was delivered first.
        let mut fastest = trips.clone();
        for index in (1..fastest.len()).rev() {
            fastest[index - 1] =
                std::cmp::min_by_key(fastest[index - 1], fastest[index], |it| it.1.end.event);
        }
        let pairs = trips.iter().filter_map(|&slow| {
            let fast =
                *fastest.get(trips.partition_point(|it| it.0.invoked.event < slow.0.end.event))?;
            (fast.1.end.event < slow.1.invoked.event).then_some([slow, fast])
        });
        let mut pairs: Vec<_> = pairs.collect();
        pairs.sort_by_key(|[_, fast]| fast.1.end.event);
        pairs
    }

    /// Each dequeue without an answer may have been the first delivery of one message.
    fn reordered(&self) -> Option<Violation> {
        if self.promise != Promise::Fifo {
            return None;
        }
        let mut excuses = self.unanswered.iter();
        let [slow, fast] = self.overtaken().into_iter().find(|[_, fast]| {
            excuses.next().is_none_or(|dequeue| dequeue.event > fast.1.end.event)
        })?;
        let (early, late) = (&slow.0.argument, &fast.0.argument);
        let text = format!("message {early} was enqueued before {late}, but is delivered after it");
        let violation = slow.1.contradicts(fast.1, text).with_signature("reordered");
        Some(violation.about(slow.0.ended.request).about(fast.0.ended.request))
    }
}

impl Checker for Deliveries {
    fn property(&self) -> Property {
        let name = match self.promise {
            Promise::AtLeastOnce => "at-least-once-delivery",
            Promise::AtMostOnce => "at-most-once-delivery",
            Promise::ExactlyOnce => "exactly-once-delivery",
            Promise::Fifo => "fifo-delivery",
        };
        Property::of_answers(name, When::Eventually)
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY.and(Interest::FAULTS)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.patience.observe(event);
        let Some(call) = self.calls.observe(event) else { return Ok(()) };
        let (function, phase) = (call.ended.operation.function, call.ended.phase);
        if function == ENQUEUE.name {
            let fate = self.messages.entry(call.argument.clone()).or_default();
            match phase {
                Phase::Invoke => fate.attempts += 1,
                Phase::Fail => fate.attempts -= 1,
                Phase::Ok => fate.enqueued.push(call),
                Phase::Info => {}
            }
        } else if function.is(&ACK) {
            // A repeated ack comes from a new process, and may have found nothing to remove.
            let Fate { deliveries, acks, attempts, .. } =
                self.messages.entry(call.argument.clone()).or_default();
            let own = deliveries.iter_mut().rfind(|it| it.0.ended.process == call.ended.process);
            if let Some((delivery, is_consumed)) = own {
                let earlier =
                    acks.iter().filter(|ack| ack.end.event < delivery.invoked.event).count();
                *is_consumed = phase == Phase::Ok || earlier >= *attempts;
                acks.extend((phase == Phase::Ok).then_some(call));
            }
        } else if function.is(&DEQUEUE) || function.is(&DRAIN) || function.is(&DONE) {
            match phase {
                Phase::Invoke => self.unanswered.push(call.invoked),
                Phase::Ok | Phase::Fail => self.unanswered.retain(|it| *it != call.invoked),
                Phase::Info if function.is(&DONE) => {}
                Phase::Info => self.restarted = call.end.at,
            }
            if phase == Phase::Ok {
                self.on_result(&call);
            }
        }
        Ok(())
    }

    /// A duplicate may come as late as a missing message, after a visibility timeout.
    fn is_waiting(&self) -> bool {
        let may_repeat = [Promise::AtMostOnce, Promise::ExactlyOnce].contains(&self.promise);
        let misses = self.promise != Promise::AtMostOnce && self.missing().next().is_some();
        may_repeat && self.exhausted.is_none() || misses && self.lost().is_none()
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        let found = self.unexpected().or_else(|| self.lost()).or_else(|| self.duplicated());
        if let Some(violation) = found.or_else(|| self.reordered()) {
            return Verdict::Violation(violation);
        }
        if self.promise != Promise::AtMostOnce && self.missing().next().is_some() {
            let missing = count_of(self.missing().count() as u64, "message");
            let when = self.patience.limit_in_words();
            return Verdict::Unknown(format!(
                "{missing} did not arrive, but no answer shows a loss {when}; if the system is slow, raise `recovery`"
            ));
        }
        let has_delivered = self.messages.values().any(|fate| !fate.deliveries.is_empty());
        Verdict::ok_if(has_delivered, "no message was delivered")
    }

    fn figures(&self) -> Vec<Figure> {
        let count = |has: fn(&Fate) -> bool| self.messages.values().filter(|it| has(it)).count();
        let counts = [
            ("delivered-messages", count(|it| !it.deliveries.is_empty())),
            ("undelivered-messages", self.missing().count()),
            ("duplicated-messages", count(|it| it.deliveries.len() > it.attempts.max(1))),
            ("reordered-messages", self.overtaken().len()),
        ];
        let counts = counts.into_iter().filter(|(_, count)| *count > 0);
        counts.map(|(name, it)| Figure { name, value: FigureValue::Count(it as u64) }).collect()
    }
}
