//! Takes orders, reserves their stock, and charges each order once through an outbox.
//!
//! One transaction inserts the order, reduces the stock, and adds a row to the outbox. A worker
//! then sends that row to the payment API, with the order's id as its idempotency key.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::post;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{Executor, PgConnection, PgPool, query, query_as, query_scalar};
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

pub type Error = Box<dyn std::error::Error + Send + Sync>;

const SECOND: Duration = Duration::from_secs(1);

const SCHEMA: &str = "
    SELECT pg_advisory_xact_lock(1);
    CREATE TABLE IF NOT EXISTS stock (sku text PRIMARY KEY, units int NOT NULL);
    CREATE TABLE IF NOT EXISTS orders (id text PRIMARY KEY, cart bigint NOT NULL);
    CREATE TABLE IF NOT EXISTS outbox (
        id text PRIMARY KEY REFERENCES orders,
        due timestamptz NOT NULL DEFAULT now(),
        sent bool NOT NULL DEFAULT false);
    INSERT INTO stock VALUES ('tea', 100000) ON CONFLICT DO NOTHING;";

pub struct Config {
    pub database_url: String,
    pub payments_url: String,
    /// Plants a bug: `retry-commit`, `lost-update`, `mark-first` or `raw-begin`.
    pub bug: String,
}

struct App {
    config: Config,
    pool: PgPool,
    http: reqwest::Client,
}

/// Serves on port 8080. It ends with an error if the database is away at its start.
pub async fn serve(config: Config) -> Result<(), Error> {
    // A transaction whose client has vanished must not keep its locks for ever.
    let options: PgConnectOptions = config.database_url.parse()?;
    let options = options.options([("idle_in_transaction_session_timeout", "5s")]);
    let pool = PgPoolOptions::new().max_connections(4).acquire_timeout(2 * SECOND);
    let pool = pool.connect_with(options).await?;
    timeout(10 * SECOND, pool.execute(SCHEMA)).await??;

    let http = reqwest::Client::builder().timeout(SECOND).build()?;
    let app = Arc::new(App { config, pool, http });
    tokio::spawn(work(Arc::clone(&app)));
    let routes = Router::new().route("/orders/{cart}", post(create)).with_state(app);
    Ok(axum::serve(TcpListener::bind("0.0.0.0:8080").await?, routes).await?)
}

/// Tries three times. The id stays the same, so a commit whose answer was lost is not repeated.
async fn create(State(app): State<Arc<App>>, Path(cart): Path<i64>) -> StatusCode {
    let new_id = || format!("{:08x}", fastrand::u32(..));
    let mut id = new_id();
    for attempt in 1..=3 {
        if let Ok(Ok(())) = timeout(SECOND / 2, place(&app, &id, cart)).await {
            return StatusCode::CREATED;
        }
        if app.config.bug == "retry-commit" {
            id = new_id();
        }
        sleep(attempt * SECOND / 10).await;
    }
    StatusCode::SERVICE_UNAVAILABLE
}

async fn place(app: &App, id: &str, cart: i64) -> sqlx::Result<()> {
    if app.config.bug == "raw-begin" {
        // If this future is dropped, the connection returns to the pool inside its transaction.
        let mut db = app.pool.acquire().await?;
        db.execute("BEGIN").await?;
        let result = insert(app, &mut db, id, cart).await;
        db.execute(if result.is_ok() { "COMMIT" } else { "ROLLBACK" }).await?;
        return result;
    }

    let mut transaction = app.pool.begin().await?;
    insert(app, &mut transaction, id, cart).await?;
    transaction.commit().await
}

async fn insert(app: &App, db: &mut PgConnection, id: &str, cart: i64) -> sqlx::Result<()> {
    let order = query("INSERT INTO orders VALUES ($1, $2) ON CONFLICT DO NOTHING");
    if db.execute(order.bind(id).bind(cart)).await?.rows_affected() == 0 {
        return Ok(());
    }

    if app.config.bug == "lost-update" {
        let units: i32 = query_scalar("SELECT units FROM stock").fetch_one(&mut *db).await?;
        db.execute(query("UPDATE stock SET units = $1").bind(units - 1)).await?;
    } else {
        db.execute(query("UPDATE stock SET units = units - 1")).await?;
    }
    db.execute(query("INSERT INTO outbox VALUES ($1)").bind(id)).await.map(drop)
}

async fn work(app: Arc<App>) {
    loop {
        if !matches!(timeout(5 * SECOND, relay(&app)).await, Ok(Ok(true))) {
            sleep(SECOND / 2).await;
        }
    }
}

/// Leases one row of the outbox, charges its order, and marks it. Returns whether there was one.
async fn relay(app: &App) -> Result<bool, Error> {
    let lease = query_as(
        "UPDATE outbox SET sent = $1, due = now() + '5s' FROM orders
        WHERE orders.id = outbox.id AND outbox.id = (
            SELECT id FROM outbox WHERE NOT sent AND due <= now()
            ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED)
        RETURNING orders.id, cart",
    );
    let row = lease.bind(app.config.bug == "mark-first").fetch_optional(&app.pool).await?;
    let Some((id, cart)): Option<(String, i64)> = row else { return Ok(false) };

    let charge = app.http.post(format!("{}/charges/{cart}", app.config.payments_url));
    charge.header("Idempotency-Key", &id).send().await?.error_for_status()?;
    app.pool.execute(query("UPDATE outbox SET sent = true WHERE id = $1").bind(id)).await?;
    Ok(true)
}
