//! Queues. Real ones redeliver and reorder, so most levels count messages instead of searching for
//! an order. A message is:
//!
//! - *unexpected* if it is delivered though nobody has enqueued it. No level allows that.
//! - *lost* if its enqueue was acknowledged, and the final drain ends without it.
//! - *duplicated* if it is delivered more often than it was enqueued.
//! - *reordered* if one that was enqueued after it is delivered before it.
//!
//! Source: Jepsen's checker `total-queue`, which is the level `at-least-once`.

mod message_history;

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
    Awaited, Checker, ClientCall, ClientCalls, Figure, FigureValue, Property, Verdict, Violation,
    ViolationKind, VisibilityDeadline, When,
};

use crate::Workload;
use crate::generator::{Choices, OperationGenerator};
use crate::level::{Conditions, Level};
use crate::queue::message_history::{
    Delivery, MessageHistory, Overtaking, Redelivery, Surplus, overtakings,
};

/// A queue of messages.
pub static QUEUE: Workload = Workload {
    // The backlog grows, so that a fault finds messages to lose.
    functions: &[(&ENQUEUE, 3), (&DEQUEUE, 2)],
    further_functions: &[&ACK, &DRAIN],
    generators: |plan| plan.each(&Consumer::default()),
    levels: || {
        let strict = |level| Level { functions: &["enqueue", "dequeue", "ack"], ..level };
        [&Level::searches(&Queue).map(strict)[..], &delivery_levels()].concat()
    },
    default_run_level: Some("at-least-once"),
    ..Workload::new("queue", "A message queue, empty at first. In the end the clients drain it.")
};

/// A queue of jobs, which workers reserve and acknowledge.
pub static JOB_QUEUE: Workload = Workload {
    functions: &[(&ENQUEUE_JOB, 1)],
    further_functions: &[&DONE],
    generators: |plan| plan.each(&draw),
    // Workers run side by side, so jobs have no order.
    levels: || {
        let [at_least_once, at_most_once, exactly_once, _fifo] = delivery_levels();
        vec![at_least_once, at_most_once, exactly_once]
    },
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
    words: |call| {
        Phrases::new(call, "enqueue of $value[ on key $key]", "enqueues $value[ on key $key]")
    },
    ..Function::new("enqueue", "Adds a message.")
};

static DEQUEUE: Function = Function {
    argument: ValueShape::Nil,
    result: ValueShape::State,
    reply: Some("message"),
    example: [r#"{"type": "dequeue"}"#, r#"{"message": 7}"#],
    words: |call| Phrases::new(call, "dequeue[ on key $key]", "dequeues[ on key $key]"),
    ..Function::new("dequeue", "Takes a message without waiting; nil if there is none.")
};

static ACK: Function = Function {
    request: &["message"],
    example: [r#"{"type": "ack", "message": 7}"#, "{}"],
    words: |call| Phrases::new(call, "ack of $value", "acks $value"),
    ..Function::follow_up(
        "ack",
        "Follows each delivery, and removes the message for good. Fails if the client no longer \
         holds it.",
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
    words: |call| Phrases::new(call, "read of the finished jobs", "reads the finished jobs"),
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

    /// Updates the estimate of the backlog, and returns the ack for a dequeued message.
    fn learn(&mut self, _: &Value, ended: &HistoryEvent) -> Option<(Duration, Operation)> {
        let Operation { function, value, .. } = &ended.operation;
        if !function.is(&DEQUEUE) {
            if function.is(&ENQUEUE) {
                self.backlog.update(|length| length + 1);
            }
            return None;
        }

        if *value == Value::Nil {
            // Only a dequeue of unknown outcome leaves open whether the queue is empty.
            if ended.phase != Phase::Info {
                self.is_draining = false;
            }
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

    fn final_operations_left(&self) -> (usize, Duration) {
        // The last dequeue finds the queue empty.
        let dequeues = if self.is_draining { self.backlog.get() + 1 } else { 0 };
        (dequeues, Duration::ZERO)
    }
}

fn delivery_levels() -> [Level; 4] {
    [
        Level::new("at-least-once", "No message is lost, and none is unexpected.", |conditions| {
            DeliveryChecker::boxed(DeliveryGuarantee::AtLeastOnce, conditions)
        }),
        Level::new(
            "at-most-once",
            "No message is delivered twice, and none is unexpected.",
            |conditions| DeliveryChecker::boxed(DeliveryGuarantee::AtMostOnce, conditions),
        ),
        Level::new(
            "exactly-once",
            "At least once, and a message comes again only if its ack did not succeed.",
            |conditions| DeliveryChecker::boxed(DeliveryGuarantee::ExactlyOnce, conditions),
        ),
        Level::new(
            "fifo",
            "At least once, and messages are first delivered in the order of their enqueues.",
            |conditions| DeliveryChecker::boxed(DeliveryGuarantee::Fifo, conditions),
        ),
    ]
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum DeliveryGuarantee {
    AtLeastOnce,
    AtMostOnce,
    ExactlyOnce,
    Fifo,
}

/// Counts the enqueues and the deliveries of each message.
struct DeliveryChecker {
    guarantee: DeliveryGuarantee,
    visibility: VisibilityDeadline,
    calls: ClientCalls,
    messages: SortedMap<Value, MessageHistory>,
    /// The invocations of the dequeues that may have taken a message which nobody saw.
    unanswered: Vec<Moment>,
    /// The last call that showed the queue to be drained, after the time for recovery had passed.
    exhausted: Option<ClientCall>,
    /// The end of the last dequeue of unknown outcome. It may have hidden a message for a while.
    last_unknown: Instant,
    /// The first read of the finished jobs after the faults. Its *backlog* are the jobs that were
    /// enqueued before it, and that it lacks.
    first_final_read: Option<Moment>,
    /// The end of the last read that showed a job of the backlog for the first time.
    last_progress: Instant,
    has_acks: bool,
}

impl DeliveryChecker {
    fn boxed(guarantee: DeliveryGuarantee, conditions: &Conditions) -> Box<dyn Checker> {
        Box::new(Self {
            guarantee,
            visibility: conditions.visibility.clone(),
            calls: ClientCalls::default(),
            messages: SortedMap::new(),
            unanswered: Vec::new(),
            exhausted: None,
            last_unknown: Instant::ZERO,
            first_final_read: None,
            last_progress: Instant::ZERO,
            has_acks: false,
        })
    }

    /// Records the deliveries in the result of a dequeue, a drain, or a read of the finished jobs.
    fn on_result(&mut self, call: &ClientCall) {
        let Operation { function, value, .. } = &call.ended.operation;
        let is_single = function.is(&DEQUEUE) && *value != Value::Nil;
        let messages = if is_single { std::slice::from_ref(value) } else { value.elements() };

        let mut counts: SortedMap<&Value, usize> = SortedMap::new();
        for message in messages {
            let deliveries = &mut self.messages.entry(message.clone()).or_default().deliveries;
            let count = counts.entry(message).or_default();
            *count += 1;

            // Each read of the finished jobs repeats the earlier ones, so count only new jobs.
            if !function.is(&DONE) || *count > deliveries.len() {
                // Only a dequeued message waits for an ack.
                let removal = if is_single { None } else { Some(call.clone()) };
                deliveries.push(Delivery { call: call.clone(), removal });
            }
        }

        // An empty dequeue, a drain or a read of the jobs shows that nothing else is left. That
        // counts only once the time for recovery has passed.
        if !is_single && self.visibility.must_show(Instant::ZERO, &call.ended, call.invoked.at) {
            self.exhausted = Some(call.clone());
        }
    }

    /// Notes whether a read of the finished jobs shows that the backlog has shrunk. Later jobs do
    /// not count, because the probes of a run enqueue new ones even if an old one is lost.
    fn note_progress(&mut self, read: &ClientCall) {
        if !self.visibility.should_show(Instant::ZERO, &read.ended, read.invoked.at) {
            return;
        }
        let Some(first_read) = self.first_final_read else {
            self.first_final_read = Some(read.invoked);
            return;
        };

        let is_in_backlog = |history: &MessageHistory| {
            history.deliveries.is_empty()
                && history.enqueued().any(|enqueue| enqueue.end.event < first_read.event)
        };
        let jobs = read.ended.operation.value.elements();
        if jobs.iter().filter_map(|job| self.messages.get(job)).any(is_in_backlog) {
            self.last_progress = read.end.at;
        }
    }

    /// The acknowledged enqueues of the messages that were not delivered.
    fn missing(&self) -> impl Iterator<Item = &ClientCall> {
        self.messages.values().flat_map(|history| history.enqueued().skip(history.deliveries.len()))
    }

    /// The earliest delivery of a message that nobody had enqueued by then.
    fn unexpected(&self) -> Option<Violation> {
        let unsent = self.messages.iter().filter_map(|(message, history)| {
            let call = &history.deliveries.first()?.call;
            (history.copies_for(call) == 0).then_some((message, call))
        });
        let (message, call) = unsent.min_by_key(|(_, call)| call.end.event)?;

        let text =
            format!("message {message} is delivered, but no enqueue of it can have taken effect");
        Some(call.violation(text).with_signature("unexpected"))
    }

    /// The earliest acknowledged message that is still missing after the queue was drained.
    fn lost(&self) -> Option<Violation> {
        if self.guarantee == DeliveryGuarantee::AtMostOnce {
            return None;
        }
        let last = self.exhausted.as_ref()?;
        let first = self.missing().min_by_key(|enqueue| enqueue.end.event)?;
        // The queue gets time to recover after the enqueue, and after the last unknown dequeue.
        // While workers still drain their backlog, the job may be in it.
        let visible_since = first.end.at.max(self.last_unknown).max(self.last_progress);
        if !self.visibility.must_show(visible_since, &last.ended, last.invoked.at) {
            return None;
        }

        let (noun, verb) = delivery_words(last);
        let message = &first.argument;
        let when = self.visibility.limit_in_words();
        let is_later = |enqueue: &&ClientCall| enqueue.invoked.event > first.end.event;
        let later =
            self.messages.values().flat_map(MessageHistory::enqueued).filter(is_later).count();
        // Mention the other missing messages, and whether all later ones are among them.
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

    /// The earliest delivery that exceeds the enqueues of its message.
    fn duplicated(&self) -> Option<Violation> {
        let redelivery = match self.guarantee {
            DeliveryGuarantee::AtMostOnce => Redelivery::Never,
            DeliveryGuarantee::ExactlyOnce => Redelivery::UntilAcked,
            DeliveryGuarantee::AtLeastOnce | DeliveryGuarantee::Fifo => return None,
        };
        let surpluses = self
            .messages
            .iter()
            .filter_map(|(message, history)| Some((message, history.surplus(redelivery)?)));
        let (message, Surplus { allowed, extra }) =
            surpluses.min_by_key(|(_, surplus)| surplus.extra.call.end.event)?;
        let first = &allowed.first()?.call;

        let (noun, verb) = delivery_words(&extra.call);
        let attempts = allowed.len();
        let text = match attempts {
            1 => format!("{noun} {message} is {verb} twice, but was enqueued once"),
            _ => format!(
                "{noun} {message} is {verb} more than the {attempts} times that it was enqueued"
            ),
        };

        // The proof also needs the enqueues, and the acks that ruled out a redelivery.
        let mut violation = extra.call.contradicts(first, text).with_signature("duplicated");
        for enqueue in self.messages[message].enqueued() {
            violation = violation.about(enqueue.ended.request);
        }
        if redelivery == Redelivery::UntilAcked {
            let removals = allowed.iter().chain([&extra]).flat_map(|delivery| &delivery.removal);
            for ack in removals.filter(|call| call.ended.operation.function.is(&ACK)) {
                violation = violation.about(ack.ended.request);
            }
        }
        Some(violation)
    }

    /// The earliest message that was overtaken by a later one.
    fn reordered(&self) -> Option<Violation> {
        if self.guarantee != DeliveryGuarantee::Fifo {
            return None;
        }

        // Each dequeue without an answer may have been the first delivery of one overtaken message.
        let mut unanswered = self.unanswered.iter();
        for Overtaking { slow, fast } in overtakings(self.messages.values()) {
            if unanswered.next().is_some_and(|dequeue| dequeue.event <= fast.delivery.end.event) {
                continue;
            }

            let early = &slow.enqueue.argument;
            let late = &fast.enqueue.argument;
            let text =
                format!("message {early} was enqueued before {late}, but is delivered after it");
            let violation =
                slow.delivery.contradicts(fast.delivery, text).with_signature("reordered");
            return Some(
                violation.about(slow.enqueue.ended.request).about(fast.enqueue.ended.request),
            );
        }
        None
    }
}

/// The noun for a message, and the verb for its delivery by this call.
fn delivery_words(call: &ClientCall) -> (&'static str, &'static str) {
    let is_job = call.ended.operation.function.is(&DONE);
    if is_job { ("job", "done") } else { ("message", "delivered") }
}

impl Checker for DeliveryChecker {
    fn property(&self) -> Property {
        let name = match self.guarantee {
            DeliveryGuarantee::AtLeastOnce => "at-least-once-delivery",
            DeliveryGuarantee::AtMostOnce => "at-most-once-delivery",
            DeliveryGuarantee::ExactlyOnce => "exactly-once-delivery",
            DeliveryGuarantee::Fifo => "fifo-delivery",
        };
        Property::of_answers(name, When::Eventually)
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY.and(Interest::FAULTS)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.visibility.observe(event);
        let Some(call) = self.calls.observe(event) else { return Ok(()) };

        let function = call.ended.operation.function;
        let phase = call.ended.phase;
        if function == ENQUEUE.name {
            // The end of an enqueue replaces its invocation.
            let history = self.messages.entry(call.argument.clone()).or_default();
            history.attempts.retain(|attempt| attempt.invoked != call.invoked);
            if phase != Phase::Fail {
                history.attempts.push(call);
            }
        } else if function.is(&ACK) {
            self.has_acks = true;

            // Only the ack of the receiving process counts: a repeated ack comes from a new
            // process, and may have found nothing to remove.
            let deliveries =
                &mut self.messages.entry(call.argument.clone()).or_default().deliveries;
            let own =
                deliveries.iter_mut().rfind(|own| own.call.ended.process == call.ended.process);
            if let Some(delivery) = own {
                delivery.removal = (phase == Phase::Ok).then_some(call);
            }
        } else if function.is(&DEQUEUE) || function.is(&DRAIN) || function.is(&DONE) {
            match phase {
                Phase::Invoke => self.unanswered.push(call.invoked),
                Phase::Ok | Phase::Fail => {
                    self.unanswered.retain(|invoked| *invoked != call.invoked);
                }
                Phase::Info if function.is(&DONE) => {}
                Phase::Info => self.last_unknown = call.end.at,
            }
            if phase == Phase::Ok {
                if function.is(&DONE) {
                    self.note_progress(&call);
                }
                self.on_result(&call);
            }
        }
        Ok(())
    }

    /// Keeps the recovery phase going while a missing message or a duplicate may still come, unless
    /// a wrong delivery has decided the verdict.
    fn awaits(&self, _: Instant) -> Option<Awaited> {
        if self.unexpected().is_some() || self.duplicated().is_some() {
            return None;
        }

        let has_missing =
            self.guarantee != DeliveryGuarantee::AtMostOnce && self.missing().next().is_some();
        if has_missing && self.lost().is_none() {
            return Some(Awaited::Data);
        }

        // A duplicate may come as late as a missing message, after a visibility timeout.
        let may_repeat = [DeliveryGuarantee::AtMostOnce, DeliveryGuarantee::ExactlyOnce]
            .contains(&self.guarantee);
        (may_repeat && self.exhausted.is_none()).then_some(Awaited::Nodes)
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        // A loss may be excused as a delay, so it comes last, where it hides no other violation.
        let found = self.unexpected().or_else(|| self.duplicated()).or_else(|| self.reordered());
        if let Some(violation) = found.or_else(|| self.lost()) {
            return Verdict::Violation(violation);
        }

        if self.guarantee != DeliveryGuarantee::AtMostOnce && self.missing().next().is_some() {
            let missing = count_of(self.missing().count() as u64, "message");
            let when = self.visibility.limit_in_words();
            return Verdict::Unknown(format!(
                "{missing} did not arrive, but no answer shows a loss {when}; if the system is \
                 slow, raise `recovery`"
            ));
        }

        // Without acks, any redelivery is allowed, so passing this level would prove nothing.
        if self.guarantee == DeliveryGuarantee::ExactlyOnce
            && !self.has_acks
            && let Some((message, _)) = self
                .messages
                .iter()
                .find(|(_, history)| history.surplus(Redelivery::Never).is_some())
        {
            return Verdict::Unknown(format!(
                "message {message} is delivered again, and the history has no `ack`; \
                 if the queue needs none, check `at-most-once`"
            ));
        }

        let has_delivered = self.messages.values().any(|history| !history.deliveries.is_empty());
        Verdict::ok_if(has_delivered, "no message was delivered")
    }

    fn figures(&self) -> Vec<Figure> {
        let histories = || self.messages.values();
        let delivered = histories().filter(|history| !history.deliveries.is_empty());
        let duplicated =
            histories().filter(|history| history.deliveries.len() > history.attempts.len().max(1));
        let counts = [
            ("delivered-messages", delivered.count()),
            ("undelivered-messages", self.missing().count()),
            ("duplicated-messages", duplicated.count()),
            ("reordered-messages", overtakings(histories()).len()),
        ];

        let nonzero = counts.into_iter().filter(|(_, count)| *count > 0);
        nonzero
            .map(|(name, count)| Figure { name, value: FigureValue::Count(count as u64) })
            .collect()
    }
}
