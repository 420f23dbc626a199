//! A record that a `Journal` calls durable survives, also if it was synced in the background.

use elara::prelude::*;
use support::failure_of;

/// Appends a record every few milliseconds, so that its syncs overlap.
#[derive(Debug, Default)]
struct Writer {
    journal: Option<Journal>,
}

impl Node for Writer {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        match Journal::open(&mut ctx.disk(), "log") {
            Ok((journal, _)) => self.journal = Some(journal),
            Err(_) => return ctx.stop("its disk has failed"),
        }
        ctx.set_timer((), Duration::from_millis(5));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let journal = self.journal.as_mut().expect("it is open");
        if journal.append(&mut ctx.disk(), b"record").is_err() {
            return ctx.stop("its disk has failed");
        }
        journal.start_sync(&mut ctx.disk());
        if journal.written() < 200 {
            ctx.set_timer((), Duration::from_millis(5));
        }
    }

    fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<(), DiskError>,
        ctx: &mut Context<'_, Self>,
    ) {
        if self.journal.as_mut().expect("it is open").on_disk(ticket, result).is_err() {
            ctx.stop("its disk has failed");
        }
    }
}

/// Checks that the journal never has fewer records than `promised` has returned before.
fn cluster(promised: fn(&Journal) -> u64) -> Cluster<Writer> {
    let mut promised_max = 0;
    Cluster::of(1, |_| Writer::default())
        .survives([Fault::Crash, Fault::PowerFailure, Fault::SlowDisk, Fault::DiskError])
        .assumes_no([Fault::Partition, Fault::Link])
        .set("disk.sync=12ms")
        .always("promises-are-kept", move |nodes| {
            nodes.iter().filter_map(|node| node.journal.as_ref()).all(|journal| {
                promised_max = promised_max.max(promised(journal));
                journal.written() >= promised_max
            })
        })
}

/// Power also fails while `on_start` syncs. The invariant must not see the end of that handler.
#[test]
fn durable_records_survive_power_failures_and_disk_errors() {
    let overlap =
        |journal: &Journal| journal.durable() > 0 && journal.written() > journal.durable() + 1;
    cluster(Journal::durable)
        .sometimes("syncs-overlap", move |nodes| {
            nodes.iter().any(|node| node.journal.as_ref().is_some_and(overlap))
        })
        .expect_ok(effort::seeds(60, 3_000));
}

#[test]
fn records_that_are_written_but_not_synced_can_be_lost() {
    let message = failure_of(|| cluster(Journal::written).expect_ok(1..=200));
    assert!(message.contains("promises-are-kept"), "{message}");
}

#[test]
fn a_failure_shows_the_changes_of_a_handler_that_has_waited_for_the_disk() {
    let cluster = Cluster::of(1, |_| Writer::default())
        .always("closed", |nodes| nodes.iter().all(|node| node.journal.is_none()));
    let message = failure_of(|| cluster.expect_ok(1..=1));
    assert!(message.contains("journal: None -> Some("), "{message}");
}
