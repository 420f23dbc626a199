//! The order service with its real PostgreSQL: no order is charged twice, and none is lost.

mod bugs;
mod payments;

use elara_tokio::{Cluster, Fault, Operation, Result, Value, workload};
use sqlx::{Connection, PgConnection, query_scalar};

const DATABASE: &str = "postgres://postgres@db/postgres";

async fn serve(bug: &str) -> Result {
    let payments_url = "http://payments".into();
    let config = orders::Config { database_url: DATABASE.into(), payments_url, bug: bug.into() };
    orders::serve(config).await.map_err(|error| error as _)
}

/// A job of the workload is a cart. It is done when it is charged.
async fn order(operation: Operation) -> Result<Value> {
    let Some(cart) = operation.value.as_int() else { return payments::charged_carts().await };
    let request = reqwest::Client::new().post(format!("http://localhost:8080/orders/{cart}"));
    request.send().await?.error_for_status()?;
    Ok(cart.into())
}

async fn stock_adds_up() -> Result {
    let sum = query_scalar("SELECT units + (SELECT count(*) FROM orders) FROM stock");
    match sum.fetch_one(&mut PgConnection::connect(DATABASE).await?).await? {
        100_000_i64 => Ok(()),
        sum => Err(format!("stock and orders add up to {sum}, not to 100000").into()),
    }
}

fn with_database(service: Cluster) -> Cluster {
    service
        .nodes(2)
        .supervised()
        .server("db", "postgresql")
        .host("payments", async |_| payments::serve().await)
        .spared("payments")
        .client(&workload::JOB_QUEUE, async |_, operation| order(operation).await)
        .check(async |_| stock_adds_up().await)
        .survives([Fault::Cancellation])
        .set("workload.consistency=exactly-once")
}

#[test]
fn each_order_is_charged_once() {
    with_database(elara_tokio::service(async |_| serve("").await)).expect_ok(effort::seeds(4, 200));
}

#[test]
fn the_binary_passes_too() {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_orders"));
    command.env("DATABASE_URL", DATABASE).env("PAYMENTS_URL", "http://payments");
    with_database(elara_tokio::binary(&command)).traced().expect_ok(effort::seeds(2, 50));
}
