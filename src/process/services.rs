//! Services that programs can use: the key-value stores `lin-kv`, `seq-kv` and `lww-kv`, and the timestamp oracle `lin-tso`.
//!
//! They are not nodes: they are always reachable, and never fail. Source: Maelstrom's services,
//! <https://github.com/jepsen-io/maelstrom/blob/main/doc/services.md>.

use serde_json::{Value as Json, json};

use crate::kernel::ids::NodeId;
use crate::kernel::random::Stream;
use crate::kernel::sorted::SortedMap;

/// The services. All nodes of a run share their state.
#[derive(Debug, Default)]
pub struct Services {
    linearizable: Store,
    sequential: Store,
    last_writer_wins: LwwStore,
    timestamp: u64,
}

/// A last-writer-wins store, whose replicas respond without coordination. The write with the highest timestamp wins, and the
/// clocks of the replicas differ, so writes can be lost.
#[derive(Debug, Default)]
struct LwwStore {
    /// The timestamp and value of each key, on each replica.
    replicas: [SortedMap<String, (u64, Json)>; 3],
    writes: u64,
}

/// The maximum clock skew of the replicas, in writes.
const SKEW_MAX: u64 = 8;

/// A key-value store, as a list of writes.
#[derive(Debug, Default)]
struct Store {
    writes: Vec<(Json, Json)>,
    /// The number of writes that each node has seen. It never decreases.
    seen: SortedMap<NodeId, usize>,
}

/// The maximum number of writes by which a reader of `seq-kv` lags.
const LAG_MAX: usize = 32;

impl Services {
    /// The response of a service to a node; `None` if there is no such service.
    pub fn handle(
        &mut self,
        service: &str,
        node: NodeId,
        request: &Json,
        random: &mut Stream,
    ) -> Option<Json> {
        let mut response = match service {
            "lin-kv" => self.linearizable.handle(node, request, |_, latest| latest),
            "seq-kv" => self.sequential.handle(node, request, |seen, latest| {
                let oldest = seen.max(latest.saturating_sub(LAG_MAX));
                oldest + random.below((latest - oldest) as u64 + 1) as usize
            }),
            "lww-kv" => self.last_writer_wins.handle(request, random),
            "lin-tso" => {
                self.timestamp += 1;
                json!({ "type": "ts_ok", "ts": self.timestamp })
            }
            _ => return None,
        };
        response["in_reply_to"] = request["msg_id"].clone();
        Some(response)
    }
}

impl LwwStore {
    fn handle(&mut self, request: &Json, random: &mut Stream) -> Json {
        // Each request also copies one replica's state to another.
        let from = random.below(self.replicas.len() as u64) as usize;
        let to = random.below(self.replicas.len() as u64) as usize;
        for (key, value) in &self.replicas[from].clone() {
            let current = self.replicas[to].entry(key.clone()).or_insert_with(|| value.clone());
            if value.0 > current.0 {
                current.clone_from(value);
            }
        }
        let mut store = Store::default();
        let (key, replica) = (request["key"].to_string(), &mut self.replicas[to]);
        let value = replica.get(&key).map(|(_, value)| (request["key"].clone(), value.clone()));
        store.writes.extend(value);
        let before = store.writes.len();
        let response = store.handle(NodeId(0), request, |_, latest| latest);
        if let Some((_, written)) = store.writes.get(before) {
            self.writes += 1;
            // Timestamps are unique.
            let timestamp = (self.writes + random.below(SKEW_MAX)) << 32 | self.writes;
            let current = replica.entry(key).or_insert_with(|| (0, Json::Null));
            if timestamp >= current.0 {
                *current = (timestamp, written.clone());
            }
        }
        response
    }
}

impl Store {
    /// Handles a request. `version` chooses how many writes a reader sees, given the number it has seen before and the total.
    fn handle(
        &mut self,
        node: NodeId,
        request: &Json,
        version: impl FnOnce(usize, usize) -> usize,
    ) -> Json {
        let (key, latest) = (&request["key"], self.writes.len());
        let value = |writes: usize| {
            let mut before = self.writes[..writes].iter().rev();
            before.find(|(written, _)| written == key).map(|(_, value)| value)
        };
        let failed = |code: u32, text: &str| json!({ "type": "error", "code": code, "text": text });
        let missing = || failed(20, "the key does not exist");
        let (written, response) = match request["type"].as_str() {
            Some("read") => {
                let seen = version(self.seen.get(&node).copied().unwrap_or(0), latest);
                let response =
                    value(seen).map(|value| json!({ "type": "read_ok", "value": value }));
                let response = response.unwrap_or_else(missing);
                self.seen.insert(node, seen);
                return response;
            }
            Some("write") => (&request["value"], json!({ "type": "write_ok" })),
            Some("cas") => {
                // A failed compare-and-set has read the latest state too, so later reads must not be older.
                self.seen.insert(node, latest);
                match value(latest) {
                    None if request["create_if_not_exists"] != true => return missing(),
                    Some(value) if *value != request["from"] => {
                        return failed(
                            22,
                            &format!("expected {}, but had {value}", request["from"]),
                        );
                    }
                    _ => (&request["to"], json!({ "type": "cas_ok" })),
                }
            }
            _ => return failed(10, "this service does not support this request"),
        };
        self.writes.push((key.clone(), written.clone()));
        self.seen.insert(node, latest + 1);
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kernel::random::Purpose;

    fn call(services: &mut Services, service: &str, node: u32, request: &Json) -> Json {
        let mut random =
            Stream::new(7, Purpose::Node, u64::from(node), request["value"].as_u64().unwrap_or(0));
        services.handle(service, NodeId(node), request, &mut random).expect("it exists")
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
    fn a_read_after_a_failed_compare_and_set_is_not_older() {
        let mut services = Services::default();
        for value in 1..=20 {
            call(&mut services, "seq-kv", 0, &json!({ "type": "write", "key": 1, "value": value }));
        }
        for node in 1..10 {
            let cas = json!({ "type": "cas", "key": 1, "from": 0, "to": 1 });
            assert_eq!(call(&mut services, "seq-kv", node, &cas)["text"], "expected 0, but had 20");
            let read = json!({ "type": "read", "key": 1 });
            assert_eq!(call(&mut services, "seq-kv", node, &read)["value"], 20);
        }
    }

    #[test]
    fn last_writer_wins_replicas_converge_and_lose_writes() {
        let mut services = Services::default();
        let mut random = Stream::new(7, Purpose::Node, 0, 0);
        let mut call = |request: Json| {
            services.handle("lww-kv", NodeId(0), &request, &mut random).expect("it exists")
        };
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
            let read = call(
                &mut services,
                "seq-kv",
                value as u32 % 7 + 1,
                &json!({ "type": "read", "key": 1 }),
            );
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
