//! elara's adapter for `object_store`, judged by the tests that this crate offers to implementers.
//! They are those that it runs for `InMemory` itself. A copy of the example does not need this file.

use std::time::Duration;

use elara::run::{RunOptions, run_on};
use elara_tokio::{Cluster, Fault, Remote, service};
use object_store::integration as suite;
use object_store::memory::InMemory;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutMode};
use tokio::time::sleep;

/// A script on an empty bucket, which takes the calls of `test`.
fn on_bucket(test: impl AsyncFn(Remote<InMemory>) + Send + Sync + 'static) -> Cluster {
    let cluster = service(async |_| Ok(())).nodes(1).store("s3", InMemory::new);
    cluster.script("client", async move |sim| {
        test(sim.host().remote("s3")).await;
        Ok(())
    })
}

#[test]
fn the_adapter_passes_the_tests_for_implementers() {
    let cluster = on_bucket(async |bucket| {
        suite::put_get_delete_list(&bucket).await;
        suite::list_with_offset_exclusivity(&bucket).await;
        suite::get_opts(&bucket).await;
        suite::list_uses_directories_correctly(&bucket).await;
        suite::list_with_delimiter(&bucket).await;
        suite::rename_and_copy(&bucket).await;
        suite::copy_if_not_exists(&bucket).await;
        suite::stream_get(&bucket).await;
        suite::put_opts(&bucket, true).await;
        suite::multipart(&bucket, &bucket).await;
        suite::multipart_with_opts(&bucket, &bucket).await;
        suite::put_get_attributes(&bucket).await;
        suite::multipart_put_part_out_of_order(&bucket, &bucket).await;
    });
    cluster.expect_ok(1..=1);
}

fn with_fault(cluster: Cluster, fault: &str) -> Cluster {
    cluster.set(format!(r#"faults=[{{"at": "0s", {fault}}}]"#))
}

#[test]
fn parts_keep_their_order_if_their_requests_do_not() {
    let cluster = on_bucket(async |bucket| {
        let mut upload = bucket.put_multipart(&"file".into()).await.unwrap();
        let parts = [upload.put_part("a".into()), upload.put_part("b".into())];
        futures_util::future::try_join_all(parts).await.unwrap();
        upload.complete().await.unwrap();
        assert_eq!(bucket.get(&"file".into()).await.unwrap().bytes().await.unwrap(), "ab");
    });
    let late =
        r#""delay-message": {"from": "client", "to": "s3", "kind": "put-part", "by": "100ms"}"#;
    with_fault(cluster, late).expect_ok(1..=3);
}

#[test]
fn an_upload_cannot_be_completed_if_a_part_or_its_acknowledgement_is_lost() {
    let request = r#""drop-message": {"from": "client", "to": "s3", "kind": "put-part"}"#;
    let reply = r#""drop-message": {"from": "s3", "to": "client", "kind": "put-part-reply"}"#;
    for lost in [request, reply] {
        let cluster = on_bucket(async |bucket| {
            let mut upload = bucket.put_multipart(&"file".into()).await.unwrap();
            upload.put_part("a".into()).await.unwrap_err();
            upload.put_part("a".into()).await.unwrap();
            assert!(upload.complete().await.unwrap_err().to_string().contains("1 of 2 parts"));
            assert!(matches!(bucket.head(&"file".into()).await, Err(Error::NotFound { .. })));
        });
        with_fault(cluster, lost).expect_ok(1..=3);
    }
}

#[test]
fn a_rename_can_fail_between_its_copy_and_its_delete() {
    let cluster = on_bucket(async |bucket| {
        let bucket = bucket.with_timeout(Duration::from_millis(50));
        bucket.put(&"old".into(), "a".into()).await.unwrap();
        let failed = bucket.rename(&"old".into(), &"new".into()).await;
        assert!(matches!(failed, Err(Error::Generic { .. })));

        for path in ["old", "new"] {
            bucket.head(&path.into()).await.unwrap();
        }
    });
    let lost = r#""drop-message": {"from": "client", "to": "s3", "kind": "delete"}"#;
    with_fault(cluster, lost).expect_ok(1..=3);
}

/// A script whose first put of a fitting mode gets this error.
fn with_put_error(
    how: &str,
    test: impl AsyncFn(Remote<InMemory>) + Send + Sync + 'static,
) -> Cluster {
    let cluster = on_bucket(async move |bucket| {
        sleep(Duration::from_millis(1)).await;
        test(bucket).await;
    });
    with_fault(cluster, &format!(r#""put-error": "client", "how": "{how}""#))
}

async fn content(bucket: &Remote<InMemory>) -> Vec<u8> {
    bucket.get(&"a".into()).await.unwrap().bytes().await.unwrap().into()
}

#[test]
fn a_put_if_absent_that_is_resent_is_refused_because_of_itself() {
    let cluster = with_put_error("server-error", async |bucket| {
        let result = bucket.put_opts(&"a".into(), "mine".into(), PutMode::Create.into()).await;
        assert!(matches!(result, Err(Error::AlreadyExists { .. })));
        assert_eq!(content(&bucket).await, b"mine");
    });
    cluster.expect_ok(1..=3);
}

#[test]
fn an_update_that_is_resent_is_refused_because_of_itself() {
    let cluster = on_bucket(async |bucket| {
        let version = bucket.put(&"a".into(), "old".into()).await.unwrap().into();
        sleep(Duration::from_secs(1)).await;
        let mode = PutMode::Update(version);
        let result = bucket.put_opts(&"a".into(), "mine".into(), mode.into()).await;
        assert!(matches!(result, Err(Error::Precondition { .. })));
        assert_eq!(content(&bucket).await, b"mine");
    });
    cluster.set(r#"faults=[{"at": "0.5s", "put-error": "client"}]"#).expect_ok(1..=3);
}

#[test]
fn a_put_that_has_timed_out_overwrites_a_later_one() {
    let cluster = with_put_error("timeout", async |bucket| {
        // The client does not resend a conditional put after a timeout.
        bucket.put_opts(&"b".into(), "0".into(), PutMode::Create.into()).await.unwrap();

        bucket.put(&"a".into(), "1".into()).await.unwrap();
        bucket.put(&"a".into(), "2".into()).await.unwrap();
        assert_eq!(content(&bucket).await, b"2");
        sleep(Duration::from_secs(1)).await;
        assert_eq!(content(&bucket).await, b"1");
    });
    cluster.expect_ok(1..=3);
}

#[test]
fn a_conflict_says_that_an_absent_object_exists() {
    let cluster = with_put_error("conflict", async |bucket| {
        let result = bucket.put_opts(&"a".into(), "mine".into(), PutMode::Create.into()).await;
        assert!(matches!(result, Err(Error::AlreadyExists { .. })));
        assert!(matches!(bucket.head(&"a".into()).await, Err(Error::NotFound { .. })));
    });
    cluster.expect_ok(1..=3);
}

#[test]
fn puts_get_errors_unless_the_cluster_assumes_no_faults_of_calls() {
    let writer = || {
        let write = async |host: elara_tokio::HostContext| -> elara_tokio::Result {
            loop {
                _ = host.remote::<InMemory>("s3").put(&"a".into(), "1".into()).await;
                sleep(Duration::from_millis(100)).await;
            }
        };
        service(write).nodes(1).store("s3", InMemory::new).always("true", |_| true)
    };
    let has_errors = |cluster: Cluster| {
        (1..=10).any(|seed| {
            let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
            let run = run_on(&cluster, &cluster.scenario(), &options).unwrap();
            run.exposure.faults.get("put-error").is_some_and(|count| *count > 0)
        })
    };
    assert!(has_errors(writer()));
    assert!(!has_errors(writer().assumes_no([Fault::Call])));
}
