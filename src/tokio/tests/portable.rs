//! The declaration that a test needs no overrides of the C library.

use elara_tokio::{fs, net, service, task};

#[cfg(all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static")))]
#[test]
fn linux_refuses_each_call_that_would_be_real_elsewhere() {
    use crate::common::{expect_failure, scripted};

    let calls = ["std::fs", "socket", "getaddrinfo", "tokio::task::spawn_blocking", "std::fs"];
    for (index, call) in calls.into_iter().enumerate() {
        let cluster = || {
            scripted(async move |_| {
                match index {
                    0 => _ = std::fs::exists("log"),
                    1 => _ = tokio::net::TcpListener::bind("0.0.0.0:7").await,
                    2 => _ = std::net::ToSocketAddrs::to_socket_addrs("n1:7"),
                    3 => _ = tokio::fs::write("log", "").await,
                    _ => _ = task::spawn_blocking(|| std::fs::write("log", "")).await,
                }
                Ok(())
            })
        };
        cluster().expect_ok(1..=1);
        expect_failure(&cluster().portable(), &[&format!("calls `{call}`, which would reach")]);
    }
}

#[cfg(all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static")))]
#[test]
fn our_own_metadata_excuses_no_thread_of_tokio() {
    let cluster = crate::common::scripted(async |_| {
        fs::metadata(".").await?;
        Ok(tokio::task::spawn_blocking(|| ()).await?)
    });
    crate::common::expect_failure(&cluster.portable(), &["calls `tokio::task::spawn_blocking`"]);
}

#[cfg(not(all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static"))))]
#[test]
fn other_platforms_run_no_test_without_it() {
    crate::common::expect_failure(&service(async |_| Ok(())), &["`.portable()`"]);
}

#[test]
fn our_own_types_keep_it() {
    let cluster = service(async |_| {
        let _listener = net::TcpListener::bind("0.0.0.0:7").await?;
        net::TcpStream::connect("localhost:7").await?;
        task::spawn_blocking(|| ()).await?;

        fs::create_dir_all("data").await?;
        fs::File::create("data/log").await?.metadata().await?;
        assert!(fs::try_exists("data/log").await?);
        let entry = fs::read_dir("data").await?.next_entry().await?.expect("the log");
        assert!(entry.metadata().await?.is_file() && entry.file_type().await?.is_file());
        Ok(())
    });
    cluster.portable().set("nemesis=[]").expect_ok(1..=3);
}
