//! Counters behind an HTTP API. The holder of a lease serves them from a cache, and writes through
//! to an object store. The other nodes forward to it. Of elara, it uses only `ctrl_c`.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use backon::{ExponentialBuilder, Retryable};
use object_store::{ObjectStore, ObjectStoreExt, PutMode, UpdateVersion};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, instrument, warn};

type Error = Box<dyn std::error::Error + Send + Sync>;

const LEASE: Duration = Duration::from_secs(1);
const MARGIN: Duration = Duration::from_millis(100);
const RENEWAL: Duration = Duration::from_millis(250);
const CALL_TIMEOUT: Duration = Duration::from_millis(400);

/// The planted bugs.
#[derive(Clone, Copy, Default)]
pub struct Bugs {
    /// Each retry has a new request id.
    pub fresh_id: bool,
    /// The lease is counted from the store's reply, and not from the request.
    pub late_lease: bool,
    /// A handler that is dropped leaves its key marked as busy.
    pub no_guard: bool,
    /// At shutdown, the lease is given up while this node still answers as the leader.
    pub early_release: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Add {
    pub amount: i64,
    pub id: u64,
    pub forwarded: bool,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Counter {
    sum: i64,
    recent: VecDeque<(u64, i64)>,
}

#[derive(Default)]
struct Memory {
    leader: String,
    leads_until: Option<Instant>,
    term: u64,
    cache: HashMap<String, (Counter, Option<String>)>,
    busy: HashSet<String>,
}

struct App {
    name: String,
    store: Arc<dyn ObjectStore>,
    http: Http,
    memory: Mutex<Memory>,
    bugs: Bugs,
}

#[derive(Clone)]
pub struct Http(reqwest::Client);

impl Http {
    pub fn new() -> Self {
        Self(reqwest::Client::builder().no_proxy().timeout(CALL_TIMEOUT).build().unwrap())
    }

    pub async fn add(&self, host: &str, key: &str, add: &Add) -> Result<i64, Error> {
        let request = self.0.post(format!("http://{host}:8080/counters/{key}")).json(add);
        Ok(request.send().await?.error_for_status()?.json().await?)
    }
}

pub async fn serve(name: String, store: Arc<dyn ObjectStore>, bugs: Bugs) -> Result<(), Error> {
    let app = Arc::new(App { name, store, http: Http::new(), memory: Mutex::default(), bugs });
    let stop = CancellationToken::new();
    let lease = tokio::spawn(keep_lease(app.clone(), stop.clone()));
    let router = Router::new().route("/counters/{key}", post(add)).with_state(app);
    let listener = TcpListener::bind("0.0.0.0:8080").await?;
    let signal = async move {
        _ = elara_tokio::signal::ctrl_c().await;
        info!("shutting down");
        stop.cancel();
        // The load balancer needs some time to notice.
        sleep(Duration::from_secs(1)).await;
    };
    axum::serve(listener, router).with_graceful_shutdown(signal).await?;
    Ok(lease.await?)
}

#[instrument(skip_all, fields(key, id = add.id))]
async fn add(
    State(app): State<Arc<App>>,
    Path(key): Path<String>,
    Json(add): Json<Add>,
) -> Result<Json<i64>, (StatusCode, String)> {
    let result = if app.term().is_some() {
        app.apply(&key, &add).await
    } else if add.forwarded {
        Err("not the leader".into())
    } else {
        app.forward(&key, &add).await
    };
    result.map(Json).map_err(|error| (StatusCode::SERVICE_UNAVAILABLE, error.to_string()))
}

struct Busy<'a>(&'a App, &'a str);

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.0.memory.lock().unwrap().busy.remove(self.1);
    }
}

impl App {
    fn term(&self) -> Option<u64> {
        let memory = self.memory.lock().unwrap();
        memory.leads_until.is_some_and(|end| Instant::now() < end).then_some(memory.term)
    }

    async fn forward(&self, key: &str, add: &Add) -> Result<i64, Error> {
        let attempt = || async {
            let leader = self.memory.lock().unwrap().leader.clone();
            if leader.is_empty() {
                return Err("no leader".into());
            }
            let id = if self.bugs.fresh_id { rand::random() } else { add.id };
            self.http.add(&leader, key, &Add { id, forwarded: true, ..*add }).await
        };
        let backoff = ExponentialBuilder::new().with_min_delay(Duration::from_millis(20));
        attempt.retry(backoff).notify(|error: &Error, _| warn!(%error, "retrying")).await
    }

    async fn apply(&self, key: &str, add: &Add) -> Result<i64, Error> {
        if !self.memory.lock().unwrap().busy.insert(key.to_owned()) {
            return Err("busy".into());
        }
        let _guard = (!self.bugs.no_guard).then(|| Busy(self, key));
        let result = self.update(key, add).await;
        self.memory.lock().unwrap().busy.remove(key);
        result
    }

    async fn update(&self, key: &str, add: &Add) -> Result<i64, Error> {
        let term = self.term().ok_or("not the leader")?;
        let path = format!("counters/{key}").into();
        let cached = self.memory.lock().unwrap().cache.remove(key);
        let (mut counter, mut etag) = match cached {
            Some(cached) => cached,
            None => match self.store.get(&path).await {
                Ok(found) => {
                    let etag = found.meta.e_tag.clone();
                    (serde_json::from_slice(&found.bytes().await?)?, etag)
                }
                Err(object_store::Error::NotFound { .. }) => (Counter::default(), None),
                Err(error) => return Err(error.into()),
            },
        };
        let earlier = counter.recent.iter().find(|(id, _)| *id == add.id).map(|(_, sum)| *sum);
        if earlier.is_none() && add.amount != 0 {
            counter.sum += add.amount;
            counter.recent.push_front((add.id, counter.sum));
            counter.recent.truncate(200);
            let bytes = serde_json::to_vec(&counter)?;
            etag = self.store.put_opts(&path, bytes.into(), mode(etag).into()).await?.e_tag;
        }
        if self.term() != Some(term) {
            return Err("the lease has ended".into());
        }
        let sum = earlier.unwrap_or(counter.sum);
        self.memory.lock().unwrap().cache.insert(key.to_owned(), (counter, etag));
        Ok(sum)
    }

    /// Renews the lease, or takes one that has not changed for its whole length.
    async fn claim(&self, seen: &mut (Option<String>, Instant)) -> Result<(), Error> {
        let (holder, etag) = match self.store.get(&"lease".into()).await {
            Ok(found) => {
                let etag = found.meta.e_tag.clone();
                (String::from_utf8(found.bytes().await?.to_vec())?, etag)
            }
            Err(object_store::Error::NotFound { .. }) => (String::new(), None),
            Err(error) => return Err(error.into()),
        };
        if etag != seen.0 {
            *seen = (etag.clone(), Instant::now());
        }
        self.memory.lock().unwrap().leader = holder.clone();
        if !holder.is_empty() && holder != self.name && seen.1.elapsed() < LEASE {
            return Ok(());
        }
        let asked = Instant::now();
        let name = self.name.clone();
        seen.0 = self.store.put_opts(&"lease".into(), name.into(), mode(etag).into()).await?.e_tag;
        let start = if self.bugs.late_lease { Instant::now() } else { asked };
        let is_new = self.term().is_none();
        let mut memory = self.memory.lock().unwrap();
        if is_new && (!self.bugs.late_lease || holder != self.name) {
            info!("takes the lease");
            memory.term += 1;
            memory.cache.clear();
        }
        memory.leads_until = Some(start + LEASE - MARGIN);
        Ok(())
    }
}

fn mode(e_tag: Option<String>) -> PutMode {
    if e_tag.is_none() {
        PutMode::Create
    } else {
        PutMode::Update(UpdateVersion { e_tag, version: None })
    }
}

async fn keep_lease(app: Arc<App>, stop: CancellationToken) {
    let mut seen = (None, Instant::now());
    while !stop.is_cancelled() {
        if let Err(error) = app.claim(&mut seen).await {
            warn!(%error, "cannot claim the lease");
        }
        stop.run_until_cancelled(sleep(RENEWAL)).await;
    }
    if app.term().is_some() {
        if !app.bugs.early_release {
            app.memory.lock().unwrap().leads_until = None;
        }
        _ = app.store.put_opts(&"lease".into(), "".into(), mode(seen.0).into()).await;
    }
}
