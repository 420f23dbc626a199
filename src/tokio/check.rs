//! The final check of a test: an async function that judges the cluster after the faults.
//!
//! It has a host of its own, which no fault hits. The simulation starts it with a request, at the
//! same times as the command `check` of a scenario, and the same checker judges the result.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use elara::internal::CodeId;
use elara_base::system::{HostRole, OtherHost};
use elara_base::words::format_duration;
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::Cluster;
use crate::{HostContext, Operation, Reply, Result, Value};

/// The name of its host.
const HOST: &str = "auditor";

/// The shortest pause between two attempts. Later ones are half of the time that has passed, since
/// each attempt may cost a server a new process.
const PAUSE_MIN: Duration = Duration::from_millis(500);

impl<S: 'static, V: 'static> Cluster<S, V> {
    /// Adds a final check, such as a query of the database. It runs on the host `auditor` once the
    /// faults have ended, and again after the clients' last operations.
    ///
    /// After an error it is repeated, and it must succeed within `recovery`. So return an error if
    /// the cluster may still be catching up. A panic fails the test at once.
    ///
    /// # Panics
    /// If the cluster has a check already, or a host `auditor`.
    #[track_caller]
    pub fn check(
        mut self,
        check: impl AsyncFn(HostContext) -> Result + Send + Sync + 'static,
    ) -> Self {
        assert!(self.check.is_none(), "the cluster has a check already; join the two functions");
        self.code_ids.push(CodeId::of(&check));

        let check = Arc::new(check);
        self.check = Some(Arc::new(move |host, _, operation: Operation| {
            let check = Arc::clone(&check);
            let limit = operation.value.as_int().expect("its argument is the limit");
            let limit = Duration::from_nanos(limit as u64);
            Box::pin(async move { repeat(async || check(host.clone()).await, limit).await })
        }));
        self.with_host(OtherHost::new(HOST, HostRole::Check), async |_| Ok(()))
    }
}

/// Repeats a check until it succeeds, or until `limit` has passed. The reply says which, and has
/// the error of the last attempt that has failed.
async fn repeat(check: impl AsyncFn() -> Result, limit: Duration) -> Reply {
    let reply = |has_succeeded: bool, error: Option<String>| {
        let error = error.map_or(Value::Nil, |error| error.as_str().into());
        Reply::ok(Value::list([i64::from(has_succeeded).into(), error]))
    };

    let began = Instant::now();
    let mut failure = None;
    loop {
        let left = limit.saturating_sub(began.elapsed());
        match timeout(left, check()).await {
            Ok(Ok(())) => return reply(true, failure),
            Ok(Err(error)) => failure = Some(with_causes(&*error)),
            // The deadline may cut an attempt short by chance, so an earlier error comes first.
            Err(_) => {
                let running = format!("it is still running after {}", format_duration(left));
                let earlier = failure.map(|error| format!("{error}; started again, "));
                return reply(false, Some(earlier.unwrap_or_default() + &running));
            }
        }

        // The last attempt begins shortly before the deadline.
        let left = limit.saturating_sub(began.elapsed());
        if left <= PAUSE_MIN {
            return reply(false, failure);
        }
        sleep((began.elapsed() / 2).min(left.saturating_sub(PAUSE_MIN)).max(PAUSE_MIN)).await;
    }
}

/// An error and its sources, on one line. That of a database's client often says only "db error".
fn with_causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    for cause in std::iter::successors(error.source(), |cause| (*cause).source()) {
        let cause = cause.to_string();
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text.lines().collect::<Vec<_>>().join("; ")
}
