//! The latency and the throughput of a run over time, with its faults shaded, as in Jepsen.

use elara_base::history::Phase;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::{Instant, nanos};
use elara_checkers::metrics::LatencyScope;
use elara_run::report::RunReport;

use crate::diagram::canvas::{Anchor, area};
use crate::metrics;
use crate::plot::{Axis, Panel, Plot, RIGHT, round_numbers, series_class};
use crate::text::{span, with_thousands_separators};

const OUTCOMES: [(Phase, &str); 3] =
    [(Phase::Ok, "ok"), (Phase::Info, "unknown"), (Phase::Fail, "failed")];
/// The throughput is counted in at most this many intervals.
const INTERVALS_MAX: u64 = 120;

/// An operation that has ended.
struct Point {
    due: Instant,
    end: Instant,
    phase: Phase,
}

impl Point {
    fn latency_ns(&self) -> u64 {
        nanos(self.end.since(self.due))
    }
}

/// The plot of a run, which must have its history.
#[must_use]
pub fn of_run(run: &RunReport) -> String {
    let summary = metrics::service(&run.metrics);
    let mut plot = Plot::new(&format!("{}, seed {}", run.scenario, run.seed), &summary);

    let points = points(run);
    if points.is_empty() {
        plot.line(("step", 13), "No measured operation has ended.");
    } else {
        plot.legend(&OUTCOMES.map(|(_, name)| name.to_owned()));
        latency(run, &points, &mut plot);
        throughput(run, &points, &mut plot);
    }
    plot.into_svg("Latency and throughput over time. Faults are shaded.")
}

/// The operations of clients that were due in the measured window, and have ended.
fn points(run: &RunReport) -> Vec<Point> {
    let mut pending = SortedMap::new();
    let mut points = Vec::new();
    for event in &run.recording.history {
        if event.client.index() >= run.overview.clients.len() {
            continue;
        }
        if event.phase == Phase::Invoke {
            pending.insert(event.client, event.due());
        } else if let Some(due) = pending.remove(&event.client) {
            points.push(Point { due, end: event.at, phase: event.phase });
        }
    }

    let window = run.metrics.service.measured;
    points.retain(|point| (window.start()..window.end()).contains(&point.due));
    points
}

fn time_axis(run: &RunReport) -> Axis {
    Axis::linear(run.virtual_ns, 10, span)
}

/// Adds a panel with a dot for each operation, coloured by its outcome.
fn latency(run: &RunReport, points: &[Point], plot: &mut Plot) {
    let latencies = || points.iter().map(Point::latency_ns).filter(|latency| *latency > 0);
    let axis =
        Axis::logarithmic(latencies().min().unwrap_or(1), latencies().max().unwrap_or(1), span);
    let title = match run.metrics.service.latency_of {
        LatencyScope::Successes => "Latency of each operation, at its start",
        LatencyScope::All => "Latency of each operation, from and at its intended start",
    };
    let panel = plot.panel(title, time_axis(run), axis, 240);
    shade_faults(run, &panel, plot);

    for (index, (phase, name)) in OUTCOMES.into_iter().enumerate() {
        // Dots that cover each other are drawn once, so a long run makes no larger file. `& !1`
        // rounds down to an even pixel.
        let pixel =
            |point: &Point| (panel.x(point.due.as_nanos()) & !1, panel.y(point.latency_ns()) & !1);
        let pixels: SortedSet<(i32, i32)> =
            points.iter().filter(|point| point.phase == phase).map(pixel).collect();
        let dots: Vec<String> = pixels.iter().map(|(x, y)| format!("M{x} {y}h0")).collect();
        plot.canvas.path(&dots.concat(), &format!("dots {}", series_class(index)), name);
    }
}

/// Adds a panel with a curve for each outcome: the operations that end per second.
fn throughput(run: &RunReport, points: &[Point], plot: &mut Plot) {
    let interval = round_numbers()
        .find(|interval| run.virtual_ns / interval <= INTERVALS_MAX)
        .unwrap_or(u64::MAX);

    let series = OUTCOMES.map(|(phase, _)| {
        // A last, partial interval would look like a drop.
        let mut counts = vec![0_u64; (run.virtual_ns / interval) as usize];
        for point in points.iter().filter(|point| point.phase == phase) {
            if let Some(count) = counts.get_mut((point.end.as_nanos() / interval) as usize) {
                *count += 1;
            }
        }
        counts
            .into_iter()
            .map(|count| (count * 1_000_000_000).div_ceil(interval))
            .collect::<Vec<_>>()
    });

    let max = series.iter().flatten().copied().max().unwrap_or(0);
    let title = format!("Operations that end per second, in intervals of {}", span(interval));
    let panel = plot.panel(
        &title,
        time_axis(run),
        Axis::linear(max + max / 6, 5, with_thousands_separators),
        140,
    );
    shade_faults(run, &panel, plot);

    for (index, rates) in series.iter().enumerate().rev() {
        if rates.iter().all(|rate| *rate == 0) {
            continue;
        }
        let mut path = format!("M{} {}", panel.x(0), panel.y(rates[0]));
        for (number, rate) in (1..).zip(rates) {
            path += &format!("V{}H{}", panel.y(*rate), panel.x(number * interval));
        }
        let (_, name) = OUTCOMES[index];
        plot.canvas.path(&path, &format!("curve {}", series_class(index)), name);
    }
}

/// Shades the period of each fault, and writes its kind where there is room.
fn shade_faults(run: &RunReport, panel: &Panel, plot: &mut Plot) {
    let mut bands = SortedSet::new();
    for fault in run.overview.health.fault_periods() {
        let [left, right] = [fault.from, fault.to].map(|at| panel.x(at.as_nanos()));
        bands.insert(format!(
            "M{left} {}H{}v{}H{left}z",
            panel.top,
            right.max(left + 2),
            panel.height
        ));

        let position = (left + 4, panel.top + 12);
        let kind = fault.kind.name();
        let needed @ [_, _, label_right, _] = area(position, 11, Anchor::Start, kind);
        if label_right <= RIGHT && plot.canvas.is_free(needed) {
            plot.canvas.label(position, "small dim", kind);
        }
    }

    // One path, so that faults which overlap do not get ever darker.
    let path: String = bands.into_iter().collect();
    plot.canvas.draw_below(format_args!("<path d=\"{path}\" class=\"shade\"/>"));
}
