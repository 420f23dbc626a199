//! A fake of the payment API.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::routing::{get, post};
use elara_tokio::{Result, Value};
use tokio::net::TcpListener;

/// The cart of each idempotency key.
type Charges = State<Arc<Mutex<BTreeMap<Vec<u8>, i64>>>>;

/// Charges once for each idempotency key.
pub async fn serve() -> Result {
    let charge = async |charges: Charges, Path(cart): Path<i64>, headers: HeaderMap| {
        charges.lock().unwrap().insert(headers["idempotency-key"].as_bytes().into(), cart);
    };
    let list = async |charges: Charges| {
        charges.lock().unwrap().values().map(|cart| format!("{cart}\n")).collect::<String>()
    };
    let routes = Router::new().route("/charges/{cart}", post(charge)).route("/charges", get(list));
    Ok(axum::serve(TcpListener::bind("0.0.0.0:80").await?, routes.with_state(Arc::default()))
        .await?)
}

/// The cart of each charge.
pub async fn charged_carts() -> Result<Value> {
    let text = reqwest::get("http://payments/charges").await?.text().await?;
    Ok(Value::list(text.lines().map(|cart| Value::Int(cart.parse().unwrap()))))
}
