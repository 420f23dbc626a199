//! The embedded database redb: committed data survives a power failure.

mod repeated;

use std::io;
use std::sync::Arc;

use elara_tokio::{Operation, Value};
use redb::{Database, Durability, ReadableDatabase, TableDefinition};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

const NUMBERS: TableDefinition<'_, i64, i64> = TableDefinition::new("numbers");

/// Each line is `read KEY` or `write KEY VALUE`.
async fn serve(durability: Durability) -> io::Result<()> {
    let database = Database::create("numbers.redb").map_err(io::Error::other)?;
    std::fs::File::open(".")?.sync_all()?;
    let database = Arc::new(database);
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    loop {
        let (stream, _) = listener.accept().await?;
        let database = Arc::clone(&database);
        tokio::spawn(async move {
            let mut stream = BufReader::new(stream);
            let mut line = String::new();
            while stream.read_line(&mut line).await? > 0 {
                let answer = execute(&database, durability, &line).map_err(io::Error::other)?;
                stream.write_all(format!("{}\n", answer.unwrap_or(0)).as_bytes()).await?;
                line.clear();
            }
            io::Result::Ok(())
        });
    }
}

fn execute(
    database: &Database,
    durability: Durability,
    line: &str,
) -> Result<Option<i64>, redb::Error> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let number = |index: usize| words.get(index).and_then(|word| word.parse().ok()).unwrap_or(0);
    if words[0] == "read" {
        let transaction = database.begin_read()?;
        return match transaction.open_table(NUMBERS) {
            Ok(table) => Ok(table.get(number(1))?.map(|value| value.value())),
            Err(redb::TableError::TableDoesNotExist(_)) => Ok(None),
            Err(error) => Err(error.into()),
        };
    }
    let mut transaction = database.begin_write()?;
    transaction.set_durability(durability).expect("it has no savepoint");
    transaction.open_table(NUMBERS)?.insert(number(1), number(2))?;
    transaction.commit()?;
    Ok(Some(number(2)))
}

async fn ask(operation: Operation) -> io::Result<Value> {
    let mut stream = BufReader::new(TcpStream::connect("10.0.0.1:7000").await?);
    let question = format!("{} {} {}\n", operation.function, operation.key, operation.value);
    stream.write_all(question.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_line(&mut answer).await?;
    let number = answer.trim().parse().map_err(io::Error::other)?;
    Ok(if number == 0 { Value::Nil } else { Value::Int(number) })
}

/// redb calls `std::fs` itself, so it must be traced.
fn cluster(is_durable: bool) -> elara_tokio::Cluster {
    elara_tokio::service(async move |_| {
        Ok(serve(if is_durable { Durability::Immediate } else { Durability::None }).await?)
    })
    .client(&["read", "write"], async |_, operation| ask(operation).await)
    .traced()
    .set(r#"nemesis=[{ "power-failure": "n1", "every": "2s", "restart": "0.5s" }]"#)
}

#[test]
fn committed_transactions_survive() {
    cluster(true).expect_ok(1..=4);
}

/// Power fails at the first disk operation of a transaction, in the next run at the second one, and
/// so on.
#[test]
fn power_may_fail_at_any_disk_operation() {
    for operation in 1..=20 {
        let when = format!(r#""at": "0.2s", "upon": {{ "disk-operation": {operation} }}"#);
        let cluster = cluster(true)
            .nodes(1)
            .set("nemesis=[]")
            .set(format!(r#"faults=[{{ {when}, "power-failure": "n1", "restart": "0.1s" }}]"#))
            .set("duration=1s");
        cluster.expect_ok(operation..=operation);
    }
}

#[test]
fn its_runs_can_be_repeated() {
    repeated::expect_the_same_run_elsewhere(cluster(true));
}

#[test]
#[should_panic(expected = "was acknowledged (linearizability)")]
fn without_durability_they_are_lost() {
    cluster(false).expect_ok(1..=4);
}
