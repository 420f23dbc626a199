//! The order service as a program, with its settings in the environment.

#![allow(clippy::disallowed_methods, reason = "a program reads its environment")]

use std::env::var;

#[tokio::main]
async fn main() -> Result<(), orders::Error> {
    let config = orders::Config {
        database_url: var("DATABASE_URL")?,
        payments_url: var("PAYMENTS_URL")?,
        bug: var("BUG").unwrap_or_default(),
    };
    orders::serve(config).await
}
