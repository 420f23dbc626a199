//! The lines in which a service on tokio gets the operations of clients, and replies to them.
//!
//! Both ends are elara's own code, so the lines are short JSON arrays that begin with the reply
//! token. A Maelstrom message would take longer to write and to parse than many operations take.

use elara_base::history::{Operation, Value};
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::interned;

use crate::protocol::excerpt;

/// The start of a reply, which distinguishes it from the other output of the service.
const REPLY: &str = "elara-reply ";

/// The start of a line with a view of the service's state, in JSON.
pub const VIEW: &str = "elara-view ";

/// The line for a request.
#[must_use]
pub fn encode_request(Request { token, operation, .. }: &Request) -> String {
    serde_json::to_string(&(token.client, token.attempt, operation)).expect("it is plain data")
}

/// The request in a line; `None` if it is not one.
#[must_use]
pub fn decode_request(line: &str) -> Option<(ReplyToken, Operation)> {
    let (client, attempt, operation) = serde_json::from_str(line).ok()?;
    Some((ReplyToken { client, attempt }, operation))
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
