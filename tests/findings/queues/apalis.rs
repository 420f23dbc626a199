//! apalis 0.6.3 loses the jobs of a worker that crashes and restarts under its name, and 0.7.4 does
//! not: <https://github.com/apalis-dev/apalis/issues/504>. It starts a thread for its timers, so it
//! runs traced.

use std::time::Duration;

use elara_tokio::{Cluster, Result, Value, service, workload};
use redis::AsyncCommands;
use redis::aio::MultiplexedConnection;
use tokio::time::sleep;

const REDIS: &str = "redis://db/";

async fn connect() -> redis::RedisResult<MultiplexedConnection> {
    redis::Client::open(REDIS)?.get_multiplexed_async_connection().await
}

async fn work(job: i64) -> redis::RedisResult<()> {
    sleep(Duration::from_millis(100)).await;
    connect().await?.rpush("done", job).await
}

async fn done() -> Result<Value> {
    let jobs: Vec<i64> = connect().await?.lrange("done", 0, -1).await?;
    Ok(Value::list(jobs.into_iter().map(Value::Int)))
}

/// Defines a function that returns one worker of this release, which crashes beside a safe Redis.
macro_rules! cluster {
    ($name:ident, $apalis:ident, $backend:ident) => {
        fn $name() -> Cluster {
            use $apalis::prelude::{Storage, WorkerBuilder, WorkerFactoryFn};

            async fn storage() -> Result<$backend::RedisStorage<i64>> {
                Ok($backend::RedisStorage::new($backend::connect(REDIS).await?))
            }
            let worker = service(async |host| {
                let worker = WorkerBuilder::new(host.name()).backend(storage().await?);
                worker.build_fn(work).run().await;
                Err("the worker has ended".into())
            });

            worker
                .nodes(1)
                .server("db", r#"{ "use": "redis", "spared": true }"#)
                .client(&workload::JOB_QUEUE, async |_, operation| {
                    let Some(job) = operation.value.as_int() else { return done().await };
                    storage().await?.push(job).await?;
                    Ok(job.into())
                })
                .set(r#"nemesis={ "swarm": ["crash"] }"#)
                .traced()
        }
    };
}

cluster!(old_release, apalis_old, apalis_redis_old);
cluster!(fixed_release, apalis_new, apalis_redis_new);

#[test]
#[should_panic(expected = "was enqueued, but is not done")]
fn the_old_release_loses_a_job() {
    old_release().expect_ok(1..=10);
}

#[test]
fn the_fixed_release_does_each_job() {
    fixed_release().expect_ok(1..=10);
}
