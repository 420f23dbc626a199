//! Invariants and scripts work with traced nodes.

use super::*;

/// Counts its starts in a file that it never syncs, and listens on a real socket.
async fn start(_: HostContext) -> elara_tokio::Result<(usize, TcpListener)> {
    let starts = tokio::fs::read("starts").await.unwrap_or_default().len() + 1;
    tokio::fs::write("starts", "x".repeat(starts)).await?;
    Ok((starts, TcpListener::bind("0.0.0.0:7000").await?))
}

fn restarted<const LOSES_POWER: bool>() -> Cluster<(usize, TcpListener), usize> {
    let mut most = 0;
    service(start)
        .nodes(1)
        .script("operator", async |sim| {
            sleep(500 * MILLISECOND).await;
            sim.crash("n1").await;
            assert!(TcpStream::connect("n1:7000").await.is_err());

            sim.restart("n1").await;
            sleep(500 * MILLISECOND).await;
            TcpStream::connect("n1:7000").await?;
            if LOSES_POWER {
                sim.cut_power("n1").await.heal().await;
            }
            Ok(())
        })
        .view(|(starts, _)| *starts)
        .always("starts-grow", move |nodes| {
            nodes.iter().all(|&starts| std::mem::replace(&mut most, starts) <= starts)
        })
        .sometimes("restarted", |nodes| nodes.iter().any(|starts| *starts == 2))
        .traced()
        .set("disk.survival=0")
        .set("duration=2s")
}

#[test]
fn a_script_restarts_a_node_whose_view_invariants_see() {
    restarted::<false>().expect_ok(1..=2);
}

#[test]
fn a_false_invariant_shows_the_view_and_is_not_left_to_elaras_command_line() {
    let parts = ["`starts-grow` is false", "n1 loses power", "n1: 1", "expect_fixed"];
    let failure = failure_of(|| restarted::<true>().expect_ok(1..=1));
    assert!(parts.iter().all(|part| failure.contains(part)), "{failure}");
}
