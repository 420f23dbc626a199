//! Usual calls and client libraries work in process, and traced. Their servers are on n1, and have
//! just enough of each protocol.

use std::convert::Infallible;
use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use elara_tokio::net::{TcpListener, TcpStream};
use elara_tokio::{Cluster, Result};
use futures_util::{SinkExt, StreamExt};
use http_body_util::{BodyExt, Empty};
use hyper_util::rt::{TokioExecutor, TokioIo};
use redis::aio::MultiplexedConnection;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::sleep;
use tokio_postgres::NoTls;
use tonic::transport::server::Connected;
use tower::ServiceExt;

async fn web() -> Result {
    let router = axum::Router::new().route("/", axum::routing::get(async || "hello"));
    Ok(axum::serve(tokio::net::TcpListener::bind("0.0.0.0:80").await?, router).await?)
}

async fn web_socket(stream: TcpStream) -> Result {
    let mut socket = tokio_tungstenite::accept_async(stream).await?;
    let message = socket.next().await.ok_or("closed")??;
    Ok(socket.send(message).await?)
}

async fn grpc(stream: TcpStream) -> Result {
    assert_eq!(stream.connect_info().remote_addr, Some(stream.peer_addr()?));
    let empty = async |_| Ok::<_, Infallible>(hyper::Response::new(Empty::<Bytes>::new()));
    let builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
    Ok(builder.serve_connection(TokioIo::new(stream), hyper::service::service_fn(empty)).await?)
}

async fn postgres(mut stream: TcpStream) -> Result {
    let length = stream.read_u32().await?;
    stream.read_exact(&mut vec![0; length as usize - 4]).await?;
    // AuthenticationOk and ReadyForQuery.
    Ok(stream.write_all(b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I").await?)
}

async fn redis(mut stream: TcpStream) -> Result {
    loop {
        // Each command begins with it.
        if stream.read_u8().await? == b'*' {
            stream.write_all(b"+OK\r\n").await?;
        }
    }
}

async fn listen(port: u16, serve: impl AsyncFn(TcpStream) -> Result) -> Result {
    let listener = TcpListener::bind(("0.0.0.0", port)).await?;
    loop {
        _ = serve(listener.accept().await?.0).await;
    }
}

/// The servers, and a script that begins once they listen.
fn cluster(script: impl AsyncFn() -> Result + Send + Sync + 'static) -> Cluster {
    let servers = async |_| {
        let databases = async { tokio::try_join!(listen(5432, postgres), listen(6379, redis)) };
        tokio::try_join!(web(), listen(81, web_socket), listen(82, grpc), databases).map(drop)
    };
    elara_tokio::service(servers).nodes(1).script("user", async move |_| {
        sleep(Duration::from_secs(1)).await;
        script().await
    })
}

macro_rules! probes {
    ($($name:ident $body:block)*) => {$(
        mod $name {
            use super::*;

            async fn probe() -> Result {
                $body
                Ok(())
            }

            #[test]
            fn in_process() {
                cluster(probe).expect_ok(1..=16);
            }

            #[test]
            fn traced() {
                cluster(probe).traced().expect_ok(1..=1);
            }
        }
    )*};
}

probes! {
    reqwest_by_name {
        let client = reqwest::Client::builder().no_proxy().build()?;
        assert_eq!(client.get("http://n1/").send().await?.text().await?, "hello");
    }
    reqwest_by_address {
        let client = reqwest::Client::builder().no_proxy().build()?;
        assert_eq!(client.get("http://10.0.0.1/").send().await?.text().await?, "hello");
    }
    hyper_util_connector {
        let builder = hyper_util::client::legacy::Client::builder(TokioExecutor::new());
        let response = builder.build_http::<Empty<Bytes>>().get("http://n1/".parse()?).await?;
        assert_eq!(response.collect().await?.to_bytes(), "hello");
    }
    tonic_channel {
        let channel = tonic::transport::Channel::from_static("http://n1:82").connect().await?;
        let request = hyper::Request::post("/a.B/C").body(tonic::body::Body::empty())?;
        assert!(channel.oneshot(request).await?.status().is_success());
    }
    tungstenite_connect {
        let (mut socket, _) = tokio_tungstenite::connect_async("ws://n1:81").await?;
        socket.send("hi".into()).await?;
        assert_eq!(socket.next().await.unwrap()?.to_text()?, "hi");
    }
    tungstenite_with_stream {
        let stream = TcpStream::connect("n1:81").await?;
        let (mut socket, _) = tokio_tungstenite::client_async("ws://n1:81", stream).await?;
        socket.send("hi".into()).await?;
        assert_eq!(socket.next().await.unwrap()?.to_text()?, "hi");
    }
    redis_client {
        let client = redis::Client::open("redis://n1/")?;
        let mut link = client.get_multiplexed_async_connection().await?;
        assert_eq!(redis::cmd("PING").query_async::<String>(&mut link).await?, "OK");
    }
    redis_with_stream {
        let stream = TcpStream::connect("n1:6379").await?;
        let (mut link, driver) = MultiplexedConnection::new(&Default::default(), stream).await?;
        tokio::spawn(driver);
        assert_eq!(redis::cmd("PING").query_async::<String>(&mut link).await?, "OK");
    }
    postgres_connect {
        drop(tokio_postgres::connect("host=n1 user=u", NoTls).await?);
    }
    postgres_with_stream {
        let stream = TcpStream::connect("n1:5432").await?;
        drop(tokio_postgres::Config::new().user("u").connect_raw(stream, NoTls).await?);
    }
    tokio_listener {
        drop(tokio::net::TcpListener::bind("0.0.0.0:9").await?);
    }
    tokio_udp {
        drop(tokio::net::UdpSocket::bind("0.0.0.0:9").await?);
    }
    tokio_lookup {
        assert_eq!(tokio::net::lookup_host("n1:80").await?.next(), "10.0.0.1:80".parse().ok());
    }
    tokio_fs {
        tokio::fs::write("probe", "x").await?;
        assert_eq!(tokio::fs::read("probe").await?, b"x");
    }
    std_fs {
        std::fs::write("probe", "x")?;
        assert_eq!(std::fs::read("probe")?, b"x");
    }
    tempfile_persist {
        tempfile::NamedTempFile::new_in(".")?.persist("one")?;
        tempfile::NamedTempFile::new_in(".")?.persist_noclobber("two")?;
        assert!(std::fs::exists("one")? && std::fs::exists("two")?);
    }
    tokio_spawn_blocking {
        assert_eq!(tokio::task::spawn_blocking(|| 7).await?, 7);
    }
    blocking_work_that_waits_for_a_task {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let work = tokio::task::spawn_blocking(|| receiver.blocking_recv());
        sleep(Duration::from_millis(5)).await;
        _ = sender.send(7);
        assert_eq!(work.await??, 7);
    }
    sigterm_handler {
        drop(tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?);
    }
}

async fn start_a_thread() -> Result {
    assert_eq!(std::thread::spawn(|| 7).join().ok(), Some(7));
    Ok(())
}

#[test]
#[should_panic(expected = "it starts a thread")]
fn a_thread_is_refused_in_process() {
    cluster(start_a_thread).expect_ok(1..=1);
}

#[test]
fn a_thread_works_traced() {
    cluster(start_a_thread).traced().expect_ok(1..=1);
}

#[test]
#[should_panic(expected = "of another host")]
fn two_hosts_cannot_use_one_static_client() {
    static CLIENT: LazyLock<reqwest::Client> =
        LazyLock::new(|| reqwest::Client::builder().no_proxy().build().unwrap());

    async fn ask(after_seconds: u64) -> Result {
        sleep(Duration::from_secs(after_seconds)).await;
        assert_eq!(CLIENT.get("http://n1/").send().await?.text().await?, "hello");
        sleep(Duration::from_secs(5)).await;
        Ok(())
    }
    let cluster = cluster(async || ask(0).await).script("other", async |_| ask(2).await);
    cluster.shares("CLIENT").expect_ok(1..=1);
}
