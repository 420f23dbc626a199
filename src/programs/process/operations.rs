//! The lines in which a service on tokio gets the operations of clients and other inputs, and
//! replies to them.
//!
//! Both ends are elara's own code, so the lines are short JSON arrays. A Maelstrom message would
//! take longer to write and to parse than many operations take.

use elara_base::history::{Operation, Value};
use elara_base::node::{Reply, ReplyToken};
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::names::interned;
use serde::{Deserialize, Serialize};

use crate::protocol::excerpt;

/// The start of a reply, which distinguishes it from the other output of the service.
const REPLY: &str = "elara-reply ";

/// The start of a line with a view of the service's state, in JSON.
pub const VIEW: &str = "elara-view ";

/// The start of a line with a [`ServiceReport`], in JSON.
pub(crate) const REPORT: &str = "elara-report ";

/// A line from elara to a service.
#[derive(Debug, Serialize, Deserialize)]
pub enum ServiceInput {
    /// The client and the attempt of a [`ReplyToken`], and the request that it answers.
    Request(u32, u64, RequestId, Operation),
    /// The fault with this number drops a handler at this chance.
    Cancel(u32, u64),
    /// The fault with this number has ended.
    FaultEnded(u32),
    /// It has got a signal to stop, so it ends with its last task.
    Stopping,
    /// Its function has returned after that signal, so it ends now.
    End,
}

/// An effect that a service has had on its [machine](crate::remote_machine).
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ServiceReport {
    Covered(String),
    Cancelled {
        fault: u32,
        request: RequestId,
        nth: u64,
    },
    /// An effect that cannot leave its process.
    Unsupported,
    /// The process of the clients beside a binary has ended with this code. Its shell says so.
    ClientsEnded(u8),
}

/// The line for a reply. It also begins with a line break, because the service may have written a
/// part of a line. Only `ok` has a version; the other kinds write 0.
#[must_use]
pub fn encode_reply(token: ReplyToken, reply: Reply) -> String {
    let (kind, value, version) = match reply {
        Reply::Ok { value, version } => ("ok", value, version),
        Reply::Fail(why) => ("fail", why.into(), 0),
        Reply::Refused(why) => ("refused", why.into(), 0),
        Reply::Unknown(why) => ("unknown", why.into(), 0),
        Reply::NotLeader(None) => ("not-leader", Value::Nil, 0),
        Reply::NotLeader(Some(leader)) => ("not-leader", Value::Int(leader.0.into()), 0),
        // The clients of a service open no sessions.
        Reply::SessionExpired => ("refused", "no session".into(), 0),
    };

    let fields = serde_json::to_string(&(token.client, token.attempt, kind, value, version));
    ["\n", REPLY, &fields.expect("it is plain data"), "\n"].concat()
}

/// The reply in a line; `None` if it is not one.
#[must_use]
pub fn decode_reply(line: &str) -> Option<(ReplyToken, Reply)> {
    let (client, attempt, kind, value, version) =
        serde_json::from_str(line.strip_prefix(REPLY)?).ok()?;

    let reply = match (kind, value) {
        ("ok", value) => Reply::Ok { value, version },
        ("fail", Value::Text(why)) => Reply::Fail(interned(&excerpt(&why))),
        ("refused", Value::Text(why)) => Reply::Refused(interned(&excerpt(&why))),
        ("unknown", Value::Text(why)) => Reply::Unknown(interned(&excerpt(&why))),
        ("not-leader", leader) => Reply::NotLeader(leader.as_int().map(|node| NodeId(node as u32))),
        _ => return None,
    };
    Some((ReplyToken { client, attempt }, reply))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_arrive_unchanged() {
        let token = ReplyToken { client: 7, attempt: 3 };
        for reply in [
            Reply::Ok {
                value: Value::list([Value::Nil, 1.into(), "two\nlines".into()]),
                version: 9,
            },
            Reply::Fail("a \"reason\""),
            Reply::Refused("busy"),
            Reply::Unknown("reset"),
            Reply::NotLeader(None),
            Reply::NotLeader(Some(NodeId(2))),
        ] {
            let text = encode_reply(token, reply.clone());
            assert_eq!(text.lines().filter_map(decode_reply).collect::<Vec<_>>(), [(token, reply)]);
        }

        assert_eq!(decode_reply(r#"[7,3,"ok",1,0]"#), None);
    }
}
