//! Services that programs can use: the key-value stores `lin-kv`, `seq-kv` and `lww-kv`, and the
//! timestamp oracle `lin-tso`.
//!
//! They are not nodes: they are always reachable, and never fail. Source: Maelstrom's services,
//! <https://github.com/jepsen-io/maelstrom/blob/main/doc/services.md>.

use std::collections::VecDeque;

use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::SortedMap;
use serde_json::{Value as Json, json};

use crate::protocol::replies::{KEY_DOES_NOT_EXIST, NOT_SUPPORTED, PRECONDITION_FAILED};

/// The names of the services.
pub const SERVICES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// The services. All nodes of a run share their state.
#[derive(Debug, Default)]
pub struct Services {
    linearizable: Store,
    sequential: Store,
    last_writer_wins: LwwStore,
    timestamp: u64,
}

/// A last-writer-wins store, whose replicas respond without coordination. The write with the
/// highest timestamp wins, and the clocks of the replicas differ, so writes can be lost.
#[derive(Debug, Default)]
struct LwwStore {
    /// The timestamp and value of each key, on each replica.
    replicas: [SortedMap<String, TimestampedValue>; 3],
    writes: u64,
}

#[derive(Clone, Debug)]
struct TimestampedValue {
    timestamp: u64,
    value: Json,
}

/// The maximum clock skew of the replicas, in writes.
const SKEW_MAX: u64 = 8;

/// A key-value store that keeps its recent versions. Each change makes a new version.
#[derive(Debug, Default)]
struct Store {
    /// The values of each key, each with the version that set it, oldest first.
    values: SortedMap<String, VecDeque<(u64, Json)>>,
    latest: u64,
    /// The version that each client has seen. It never decreases.
    seen: SortedMap<String, u64>,
}

/// The maximum number of versions by which a client of `seq-kv` lags.
const LAG_MAX: u64 = 31;

impl Services {
    /// The response of a service to a client.
    ///
    /// # Panics
    /// If the service is not one of [`SERVICES`].
    pub fn handle(
        &mut self,
        service: &str,
        client: &str,
        request: &Json,
        random: &mut Stream,
    ) -> Json {
        let mut response = match service {
            "lin-kv" => self.linearizable.handle(client, request, self.linearizable.latest),
            "seq-kv" => {
                let Store { latest, seen, .. } = &self.sequential;
                // A client reads any recent version, but none older than it has seen.
                let last_seen = seen.get(client).copied().unwrap_or(0);
                let oldest = last_seen.max(latest.saturating_sub(LAG_MAX));
                let version = oldest + random.below(latest - oldest + 1);
                self.sequential.handle(client, request, version)
            }
            "lww-kv" => self.last_writer_wins.handle(request, random),
            "lin-tso" => {
                self.timestamp += 1;
                json!({ "type": "ts_ok", "ts": self.timestamp - 1 })
            }
            other => panic!("there is no service {other}"),
        };

        response["in_reply_to"] = request["msg_id"].clone();
        response
    }
}

/// The key of a request. The order of the fields in an object does not matter.
fn key_of(request: &Json) -> String {
    let mut key = request["key"].clone();
    key.sort_all_objects();
    key.to_string()
}

/// Executes a request on a key with this value. Returns the response, and the value that it writes.
fn execute<'a>(request: &'a Json, value: Option<&Json>) -> (Json, Option<&'a Json>) {
    let error =
        |code: u64, text: &str| (json!({ "type": "error", "code": code, "text": text }), None);
    let creates = !matches!(request["create_if_not_exists"], Json::Null | Json::Bool(false));

    match (request["type"].as_str(), value) {
        (Some("write"), _) => (json!({ "type": "write_ok" }), Some(&request["value"])),
        (Some("read"), Some(value)) => (json!({ "type": "read_ok", "value": value }), None),
        (Some("cas"), Some(value)) if *value != request["from"] => {
            // Some programs parse this text.
            error(PRECONDITION_FAILED, &format!("current value {value} is not {}", request["from"]))
        }
        (Some("cas"), value) if value.is_some() || creates => {
            (json!({ "type": "cas_ok" }), Some(&request["to"]))
        }
        (Some("read" | "cas"), _) => error(KEY_DOES_NOT_EXIST, "key does not exist"),
        _ => error(NOT_SUPPORTED, "this service does not support this request"),
    }
}

impl LwwStore {
    /// Executes a request on a random replica, which first merges the state of a random replica.
    fn handle(&mut self, request: &Json, random: &mut Stream) -> Json {
        // Nothing is copied if `from` and `to` are the same replica.
        let from = random.below(self.replicas.len() as u64) as usize;
        let to = random.below(self.replicas.len() as u64) as usize;
        if let Ok([from, to]) = self.replicas.get_disjoint_mut([from, to]) {
            for (key, value) in &*from {
                if to.get(key).is_none_or(|current| current.timestamp < value.timestamp) {
                    to.insert(key.clone(), value.clone());
                }
            }
        }

        let key = key_of(request);
        let replica = &mut self.replicas[to];
        let (response, written) = execute(request, replica.get(&key).map(|current| &current.value));

        if let Some(written) = written {
            self.writes += 1;
            // The high half is a skewed clock. The low half makes timestamps unique.
            let timestamp = (self.writes + random.below(SKEW_MAX)) << 32 | self.writes;
            if replica.get(&key).is_none_or(|current| current.timestamp < timestamp) {
                replica.insert(key, TimestampedValue { timestamp, value: written.clone() });
            }
        }
        response
    }
}

impl Store {
    /// Executes a request on `version`, which may be stale. If it would change the value there, it
    /// is executed on the latest version instead. So a compare-and-set may see a stale value if it
    /// fails, or if it writes the value that it expects.
    fn handle(&mut self, client: &str, request: &Json, mut version: u64) -> Json {
        assert!(version <= self.latest && self.latest - version <= LAG_MAX, "the version is kept");

        let values = self.values.entry(key_of(request)).or_default();
        let value = values.iter().rfind(|(since, _)| *since <= version).map(|(_, value)| value);
        let (mut response, mut written) = execute(request, value);

        if written.is_some() && written != value {
            (response, written) = execute(request, values.back().map(|(_, value)| value));
            self.latest += 1;
            version = self.latest;
            values.extend(written.map(|value| (version, value.clone())));

            // Drop the values that no client can read any more.
            while values.get(1).is_some_and(|(since, _)| since + LAG_MAX <= version) {
                values.pop_front();
            }
        }

        self.seen.insert(client.to_owned(), version);
        response
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::random::Purpose;

    use super::*;

    fn call(services: &mut Services, service: &str, node: u32, request: &Json) -> Json {
        let mut random =
            Stream::new(7, Purpose::Node, u64::from(node), request["value"].as_u64().unwrap_or(0));
        services.handle(service, &format!("n{node}"), request, &mut random)
    }

    #[test]
    fn a_compare_and_set_needs_the_expected_value() {
        let mut services = Services::default();
        let cas = |from: u32, to: u32, create: bool| {
            let mut request =
                json!({ "type": "cas", "key": "a", "from": from, "to": to, "msg_id": 5 });
            request["create_if_not_exists"] = json!(create);
            request
        };

        assert_eq!(call(&mut services, "lin-kv", 0, &cas(0, 1, false))["code"], 20);
        let created = call(&mut services, "lin-kv", 0, &cas(0, 1, true));
        assert_eq!(created, json!({ "type": "cas_ok", "in_reply_to": 5 }));

        assert_eq!(call(&mut services, "lin-kv", 1, &cas(0, 2, true))["code"], 22);
        assert_eq!(
            call(&mut services, "lin-kv", 1, &json!({ "type": "read", "key": "a" }))["value"],
            1
        );
    }

    #[test]
    fn only_a_request_that_changes_the_store_shows_the_latest_version() {
        let mut services = Services::default();
        for value in 1..=20 {
            call(&mut services, "seq-kv", 0, &json!({ "type": "write", "key": 1, "value": value }));
        }

        let read = json!({ "type": "read", "key": 1 });
        let mut stale = 0;
        for node in 1..10 {
            let cas = json!({ "type": "cas", "key": 1, "from": 0, "to": 1 });
            let refusal = call(&mut services, "seq-kv", node, &cas);
            stale += u32::from(refusal["text"] != "current value 20 is not 0");

            let write = json!({ "type": "write", "key": 2, "value": node });
            call(&mut services, "seq-kv", node, &write);
            assert_eq!(call(&mut services, "seq-kv", node, &read)["value"], 20);
        }

        assert!(stale > 0);
    }

    #[test]
    fn last_writer_wins_replicas_converge_and_lose_writes() {
        let mut services = Services::default();
        let mut random = Stream::new(7, Purpose::Node, 0, 0);
        let mut call = |request: Json| services.handle("lww-kv", "n0", &request, &mut random);
        let mut read = || call(json!({ "type": "read", "key": "a" }))["value"].clone();
        assert_eq!(read(), Json::Null);

        let mut lost = 0;
        for value in 0..50 {
            call(json!({ "type": "write", "key": "a", "value": value }));
            let seen: Vec<Json> = (0..50)
                .map(|_| call(json!({ "type": "read", "key": "a" }))["value"].clone())
                .collect();
            assert_eq!(seen[40..], vec![seen[49].clone(); 10], "the replicas converge");
            lost += u32::from(seen[49] != value);
        }

        assert!((1..40).contains(&lost), "{lost}");
    }

    #[test]
    fn a_sequential_reader_may_lag_but_reads_monotonically() {
        let mut services = Services::default();
        let mut last = 0;
        let mut lagged = false;

        for value in 1..100 {
            call(&mut services, "seq-kv", 0, &json!({ "type": "write", "key": 1, "value": value }));
            let reader = value as u32 % 7 + 1;
            let read = call(&mut services, "seq-kv", reader, &json!({ "type": "read", "key": 1 }));
            lagged |= read["value"] != value;

            let own = call(&mut services, "seq-kv", 0, &json!({ "type": "read", "key": 1 }));
            assert_eq!(own["value"], value, "a writer sees its write");

            let read = call(&mut services, "seq-kv", 9, &json!({ "type": "read", "key": 1 }));
            let read = read["value"].as_u64().unwrap_or(0);
            assert!(read >= last);
            last = read;
        }

        assert!(lagged);
    }
}
