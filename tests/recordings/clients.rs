//! The sessions of sqlx and tokio-postgres that `record.py` records: `clients NAME URL`.
//!
//! No build of elara includes it. Build it as the program of a crate with anyhow 1, tokio 1
//! (`macros`, `rt`), tokio-postgres 0.7 and sqlx 0.8 (`postgres`, `runtime-tokio`).

use std::pin::pin;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Result;
use sqlx::{Connection, PgConnection};
use tokio_postgres::{Client, NoTls};

const INSERT: &str = "INSERT INTO jobs VALUES ($1, $2)";

/// Each is selected in the binary format, and then as the server prints it.
const VALUES: &str = "true | false | (-7)::int2 | 2147483647 | -9007199254740993 | 4294967295::oid
    | 1.5::float4 | -0.1::float8 | 0::numeric | 12345678.00120 | -0.00001234 | 1e20::numeric
    | 'NaN'::numeric | 'é''s'::text | 'v'::varchar | 'c'::char(2) | 'n'::name | '{\"a\": 1}'::json
    | '{\"a\": [1]}'::jsonb | '\\x00ff'::bytea | 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid
    | '2024-02-29'::date | '1900-03-01'::date | '2400-12-31'::date | '23:59:01.5'::time
    | '1999-12-31 23:59:59.999999'::timestamp | '2027-01-09 12:00:00+02'::timestamptz
    | '5 seconds'::interval | '14 months 1 day 26 hours'::interval | '-3 days'::interval
    | ARRAY[1, NULL, 3] | '{}'::text[] | ARRAY[1.50, 2] | NULL::int4 | 'done'::state";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().collect();
    let url = &arguments[2];
    if arguments[1] == "sqlx" {
        return with_sqlx(PgConnection::connect(url).await?).await;
    }

    let (db, connection) = tokio_postgres::connect(url, NoTls).await?;
    tokio::spawn(connection);
    if arguments[1] == "tokio-postgres" {
        return with_tokio_postgres(db).await;
    }
    for value in VALUES.split('|') {
        db.query(&format!("SELECT {value} AS value"), &[]).await?;
        db.simple_query(&format!("SELECT {value} AS value")).await?;
    }
    Ok(())
}

async fn with_sqlx(mut db: PgConnection) -> Result<()> {
    let mut transaction = db.begin().await?;
    for id in [1_i64, 2] {
        sqlx::query(INSERT).bind(id).bind("it's").execute(&mut *transaction).await?;
    }
    let select = sqlx::query("SELECT id, name FROM jobs WHERE id = ANY($1)");
    select.bind(vec![1_i64, 2]).fetch_all(&mut *transaction).await?;
    transaction.commit().await?;

    let mut transaction = db.begin().await?;
    _ = sqlx::query(INSERT).bind(1_i64).bind(None::<String>).execute(&mut *transaction).await;
    drop(transaction);
    db.ping().await?;

    let login = sqlx::query("SELECT name FROM users WHERE password = $1");
    login.bind("hunter2").fetch_optional(&mut db).await?;
    Ok(db.close().await?)
}

async fn with_tokio_postgres(mut db: Client) -> Result<()> {
    let transaction = db.transaction().await?;
    let insert = transaction.prepare(INSERT).await?;
    tokio::try_join!(
        transaction.execute(&insert, &[&3_i64, &"a"]),
        transaction.execute(&insert, &[&4_i64, &"b"]),
    )?;
    let select = "SELECT id FROM jobs WHERE id > $1 ORDER BY id";
    let portal = transaction.bind(select, &[&2_i64]).await?;
    transaction.query_portal(&portal, 1).await?;
    transaction.query_portal(&portal, 0).await?;
    transaction.commit().await?;

    _ = db.query("SELECT * FROM missing", &[]).await;
    pin!(db.copy_in::<_, &'static [u8]>("COPY jobs FROM STDIN").await?).finish().await?;
    // Its constraint is deferred, so it fails only in the commit at `Sync`.
    _ = db.execute("INSERT INTO once VALUES ($1), ($1)", &[&5_i32]).await;

    let at = UNIX_EPOCH + Duration::from_millis(1_700_000_000_250);
    db.query("SELECT $1::bool, $2::timestamptz", &[&true, &at]).await?;
    db.query("SELECT * FROM users", &[]).await?;
    Ok(())
}
