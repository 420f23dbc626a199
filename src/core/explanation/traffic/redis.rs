//! Finds the commands and their replies in the two directions of a connection to Redis.
//!
//! Replies come in the order of the commands, but pushes come between them. A command that `MULTI`
//! has queued gets its element of the reply to `EXEC`. The commands end where the server stops
//! replying one by one, as after `MONITOR` or `PSYNC`.

mod resp;

use std::ops::Range;

use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::words::count_of;
use elara_base::words::payloads::mentions_secret;

use crate::traffic::database::{
    Access, AccessKind, Command, HIDDEN, Meaning, Outcome, Part, ROWS_MAX, VALUE_MAX, first_of,
    quoted,
};
use crate::traffic::redis::resp::{Problem, Resp};

/// The commands whose arguments and replies may have a secret without naming it.
const SECRET: &str = "ACL AUTH HELLO MIGRATE MODULE SLOWLOG";
/// The commands whose first argument is a subcommand, and so no secret.
const CONTAINERS: &str = "ACL CONFIG MODULE SENTINEL SLOWLOG";
/// The commands after which the replies no longer match the commands.
const LAST: &str = "MONITOR PSYNC SYNC";
/// The commands that return all of a value, and those that replace it.
const READS: &str = "GET HGET HGETALL HMGET";
const OVERWRITES: &str = "HMSET HSET PSETEX SET SETEX";
/// The other common commands that change no data.
const HARMLESS: &str = "ACL AUTH CLIENT CLUSTER COMMAND CONFIG DBSIZE DISCARD ECHO EXEC EXISTS \
    HELLO HEXISTS HLEN INFO KEYS LINDEX LLEN LRANGE MGET MULTI PING PTTL QUIT REPLCONF ROLE SCAN \
    SCARD SCRIPT SELECT SENTINEL SISMEMBER SMEMBERS TIME TTL TYPE UNWATCH WAIT WATCH XLEN XPENDING \
    XRANGE XREAD ZCARD ZRANGE ZRANGEBYSCORE ZSCORE";

/// The number of characters that are shown of a script.
const SCRIPT_MAX: usize = 140;
/// The number of characters of a value that heuristics look at, and the number of such values.
const COMPARED_MAX: usize = 400;
const VALUES_MAX: usize = 16;

fn is_among(name: &str, names: &str) -> bool {
    names.split(' ').any(|other| other == name)
}

/// A command of the client.
struct Request {
    /// In upper case.
    name: String,
    arguments: Vec<String>,
    is_secret: bool,
    range: Range<usize>,
}

impl Request {
    /// The command at this offset, as an array or inline. Empty ones have no reply.
    fn at(bytes: &[u8], mut start: usize) -> Option<Self> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        loop {
            let mut rest = &bytes[start..];
            let mut words: Vec<String> = if rest.first()? == &b'*' {
                let Resp::List(elements) = resp::value(&mut rest).ok()? else { return None };
                let word = |it| if let Resp::Bytes(bytes) = it { Some(text(bytes)) } else { None };
                elements.into_iter().map(word).collect::<Option<_>>()?
            } else {
                text(resp::line(&mut rest).ok()?).split_whitespace().map(str::to_owned).collect()
            };

            let range = start..bytes.len() - rest.len();
            if words.is_empty() {
                start = range.end;
                continue;
            }
            let name = words.remove(0).to_ascii_uppercase();
            let is_secret = is_among(&name, SECRET) || words.iter().any(|it| mentions_secret(it));
            return Some(Self { name, arguments: words, is_secret, range });
        }
    }

    fn has_subcommand(&self, name: &str, subcommand: &str) -> bool {
        self.name == name
            && self.arguments.first().is_some_and(|it| it.eq_ignore_ascii_case(subcommand))
    }

    /// `scripts` has the texts of scripts by their digests.
    fn to_command(&self, scripts: &SortedMap<String, String>) -> Command {
        let shown = if self.is_secret {
            usize::from(is_among(&self.name, CONTAINERS)).min(self.arguments.len())
        } else {
            self.arguments.len()
        };
        let arguments = &self.arguments[..shown];

        let mut words = vec![word(&self.name, VALUE_MAX)];
        for (position, argument) in arguments.iter().enumerate() {
            let script = match (&*self.name, position) {
                ("EVAL" | "EVAL_RO", 0) | ("SCRIPT", 1) => Some(argument),
                ("EVALSHA" | "EVALSHA_RO", 0) => scripts.get(argument),
                _ => None,
            };
            words.push(
                match script.map(|it| it.split_whitespace().collect::<Vec<_>>().join(" ")) {
                    Some(script) if script.len() > SCRIPT_MAX || script.contains('"') => {
                        word(&script, SCRIPT_MAX)
                    }
                    Some(script) => format!("\"{script}\""),
                    None => word(argument, VALUE_MAX),
                },
            );
        }
        words.extend((shown < self.arguments.len()).then(|| HIDDEN.to_owned()));

        let kind = if is_among(&self.name, READS) {
            Some(AccessKind::Read)
        } else {
            is_among(&self.name, OVERWRITES).then_some(AccessKind::Overwrite)
        };
        let values: Vec<String> =
            arguments.iter().take(VALUES_MAX).map(|it| compared(it)).collect();
        let access = kind.zip(values.first());
        let access =
            access.map(|(kind, key)| Access { kind, object: key.clone(), row: Vec::new() });
        Command {
            request: Some(Part { text: words.join(" "), range: self.range.clone() }),
            meaning: Meaning {
                shape: self.name.clone(),
                arguments: values.len(),
                values,
                access,
                ..Meaning::default()
            },
            ..Command::default()
        }
    }
}

/// The kind of a subscription (nothing, `p` or `s`), and its channel.
type Subscription<'a> = (&'a [u8], &'a [u8]);

#[derive(Default)]
struct Session<'a> {
    from_server: &'a [u8],
    /// The offset of the server's next value.
    next: usize,
    commands: Vec<Command>,
    scripts: SortedMap<String, String>,
    subscriptions: SortedSet<Subscription<'a>>,
    is_watching: bool,
    /// After `MULTI`: the positions of the queued commands, each with whether it has a secret.
    queue: Option<Vec<(usize, bool)>>,
}

/// The commands of a connection whose client has begun as one of Redis does.
pub(super) fn parse(from_client: &[u8], from_server: &[u8]) -> Vec<Command> {
    let mut session = Session { from_server, ..Session::default() };
    let mut at = 0;
    while let Some(request) = Request::at(from_client, at) {
        at = request.range.end;
        if is_among(&request.name, LAST) || request.has_subcommand("CLIENT", "REPLY") {
            return session.commands;
        }

        match session.replies(&request) {
            Ok(reply) => session.add(&request, Some(reply)),
            Err(Problem::Incomplete) => session.add(&request, None),
            // To go on would say that the server has not replied.
            Err(Problem::Malformed) => return session.commands,
        }
    }
    // This takes the last pushes.
    _ = session.reply(None);
    session.commands
}

impl<'a> Session<'a> {
    /// The reply to a command. One that subscribes or unsubscribes has a reply for each channel,
    /// of which this returns the first.
    fn replies(&mut self, request: &Request) -> Result<(Resp<'a>, Range<usize>), Problem> {
        let name = request.name.to_ascii_lowercase();
        let count = match (name.strip_suffix("unsubscribe"), request.arguments.len()) {
            (Some(kind), 0) => {
                self.subscriptions.iter().filter(|(other, _)| *other == kind.as_bytes()).count()
            }
            (_, count) if name.ends_with("subscribe") => count,
            _ => 1,
        };

        let first = self.reply(Some(&name))?;
        if confirmation(&first.0).is_some() {
            for _ in 1..count {
                if self.reply(Some(&name)).is_err() {
                    break;
                }
            }
        }
        Ok(first)
    }

    /// Takes the next reply, for the command of this name. Adds the pushes before it.
    fn reply(&mut self, name: Option<&str>) -> Result<(Resp<'a>, Range<usize>), Problem> {
        loop {
            let mut rest = &self.from_server[self.next..];
            let value = resp::value(&mut rest)?;
            let range = self.next..self.from_server.len() - rest.len();
            self.next = range.end;

            // In RESP2, a push is an array like any other.
            let (is_push, kind) = match &value {
                Resp::Push(elements) => (true, elements.first()),
                Resp::List(elements) => (false, elements.first()),
                _ => (false, None),
            };
            let kind = if let Some(Resp::Bytes(kind)) = kind { *kind } else { &[] };
            let is_awaited = name.is_some_and(|name| name.as_bytes() == kind);
            if let Some((is_added, subscription)) = confirmation(&value).filter(|_| is_awaited) {
                if is_added {
                    self.subscriptions.insert(subscription);
                } else {
                    self.subscriptions.remove(&subscription);
                }
                return Ok((value, range));
            }

            let is_message = kind.ends_with(b"message") && !self.subscriptions.is_empty();
            if !is_push && !is_message {
                return Ok((value, range));
            }
            let mut push = Command { end: Some(Outcome::Ended), ..Command::default() };
            set_reply(&mut push, &value, range, false);
            push.meaning.arguments = push.meaning.values.len();
            push.meaning.has_changed = false;
            self.commands.push(push);
        }
    }

    fn add(&mut self, request: &Request, reply: Option<(Resp<'_>, Range<usize>)>) {
        let mut command = request.to_command(&self.scripts);
        if let Some((value, range)) = &reply {
            set_reply(&mut command, value, range.clone(), request.is_secret);
        }
        let reply = reply.map(|(value, _)| value);
        let is_accepted = !command.meaning.has_failed;

        let mut outcome = Outcome::Committed;
        match (&*request.name, &mut self.queue, &reply) {
            ("MULTI", Some(_), _) => command.is_nested = true,
            ("MULTI", None, _) if is_accepted => self.queue = Some(Vec::new()),
            ("EXEC" | "DISCARD" | "RESET", Some(_), _) => {
                outcome = self.end_queue(request, reply.as_ref(), &mut command);
            }
            (_, Some(queue), Some(Resp::Plain(b"QUEUED"))) => {
                queue.push((self.commands.len(), request.is_secret));
            }
            ("WATCH", None, _) => self.is_watching |= is_accepted,
            ("UNWATCH" | "RESET", None, _) => {
                self.is_watching = false;
                outcome = Outcome::Ended;
            }
            (_, None, Some(Resp::Bytes(digest)))
                if request.has_subcommand("SCRIPT", "LOAD") && !request.is_secret =>
            {
                let digest = String::from_utf8_lossy(digest).into_owned();
                self.scripts.extend(request.arguments.get(1).map(|text| (digest, text.clone())));
            }
            _ => {}
        }

        if self.queue.is_none() && !self.is_watching {
            command.end = Some(if reply.is_some() { outcome } else { Outcome::Unanswered });
        }
        self.commands.push(command);
    }

    /// Gives the queued commands their results, if the reply has those.
    fn end_queue(
        &mut self,
        request: &Request,
        reply: Option<&Resp<'_>>,
        command: &mut Command,
    ) -> Outcome {
        let queue = self.queue.take().unwrap_or_default();
        self.is_watching = false;
        let results = match reply {
            Some(Resp::List(results)) if request.name == "EXEC" => results,
            Some(Resp::Error(error)) if !error.starts_with(b"EXECABORT") => return Outcome::Ended,
            _ => return Outcome::Discarded,
        };

        for ((position, is_secret), result) in queue.into_iter().zip(results) {
            let queued = &mut self.commands[position];
            let range = queued.answer.take().expect("it was answered `QUEUED`").range;
            set_reply(queued, result, range, is_secret);
        }
        // Only each command knows whether its result is a secret.
        command.meaning.values.truncate(command.meaning.arguments);
        if let Some(answer) = &mut command.answer {
            answer.text = count_of(results.len() as u64, "result");
        }
        Outcome::Committed
    }
}

/// Whether a value confirms a subscription or its end, and that subscription.
fn confirmation<'a>(value: &Resp<'a>) -> Option<(bool, Subscription<'a>)> {
    let (Resp::List(elements) | Resp::Push(elements)) = value else { return None };
    let [Resp::Bytes(name), channel, Resp::Plain(_)] = &elements[..] else { return None };
    let channel = if let Resp::Bytes(channel) = channel { *channel } else { &[] };

    let kind = name.strip_suffix(b"subscribe")?;
    let ended = kind.strip_suffix(b"un");
    Some((ended.is_none(), (ended.unwrap_or(kind), channel)))
}

fn set_reply(command: &mut Command, value: &Resp<'_>, range: Range<usize>, is_secret: bool) {
    let is_secret = is_secret || has_secret(value);
    let text = match value {
        Resp::Nil | Resp::Plain(b"OK" | b"QUEUED") => show(value),
        // Only its code is left, such as `WRONGPASS`.
        Resp::Error(error) if is_secret => {
            let code = error.iter().take_while(|byte| byte.is_ascii_uppercase());
            format!("(error) {} {HIDDEN}", code.map(|it| char::from(*it)).collect::<String>())
        }
        _ if is_secret => HIDDEN.to_owned(),
        _ => show(value),
    };
    command.answer = Some(Part { text, range });

    let meaning = &mut command.meaning;
    if !is_secret {
        collect_strings(value, &mut meaning.values);
    }
    meaning.has_failed = matches!(value, Resp::Error(_));
    let is_empty = matches!(value, Resp::Nil | Resp::Plain(b"QUEUED") | Resp::Error(_))
        || *value == Resp::List(Vec::new());
    let is_harmless = is_among(&meaning.shape, READS)
        || is_among(&meaning.shape, HARMLESS)
        || confirmation(value).is_some();
    meaning.has_changed = !is_empty && !is_harmless;
}

fn has_secret(value: &Resp<'_>) -> bool {
    match value {
        Resp::Nil => false,
        Resp::Plain(bytes) | Resp::Bytes(bytes) | Resp::Error(bytes) => {
            mentions_secret(&String::from_utf8_lossy(bytes))
        }
        Resp::List(elements) | Resp::Push(elements) => elements.iter().any(has_secret),
    }
}

fn show(value: &Resp<'_>) -> String {
    match value {
        Resp::Nil => "(nil)".to_owned(),
        Resp::Plain(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Resp::Bytes(bytes) => quoted(&String::from_utf8_lossy(bytes), VALUE_MAX),
        Resp::Error(bytes) => format!("(error) {}", String::from_utf8_lossy(bytes).trim_end()),
        Resp::List(elements) | Resp::Push(elements) => {
            let shown: Vec<String> = elements.iter().take(ROWS_MAX).map(show).collect();
            format!("[{}]", first_of(&shown, elements.len()))
        }
    }
}

/// Adds the first strings of a reply. Its numbers are mostly counts, which name nothing.
fn collect_strings(value: &Resp<'_>, values: &mut Vec<String>) {
    match value {
        Resp::Bytes(bytes) if values.len() < 2 * VALUES_MAX => {
            values.push(compared(&String::from_utf8_lossy(bytes)));
        }
        Resp::List(elements) | Resp::Push(elements) => {
            for element in elements {
                collect_strings(element, values);
            }
        }
        _ => {}
    }
}

fn compared(text: &str) -> String {
    text.chars().take(COMPARED_MAX).collect()
}

/// An argument, in quotes unless it is a short and plain word.
fn word(text: &str, characters_max: usize) -> String {
    let is_plain = text.chars().all(|it| it.is_ascii_graphic() && it != '\'');
    if is_plain && (1..=characters_max).contains(&text.len()) && !mentions_secret(text) {
        return text.to_owned();
    }
    quoted(text, characters_max)
}
