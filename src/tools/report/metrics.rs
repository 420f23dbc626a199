//! The metrics of a run in words, and the choice of those that a short report shows.

use elara_checkers::metrics::named::{self, METRICS, Measurement, Metric, MetricUnit};
use elara_checkers::metrics::{LatencyScope, Metrics};

use crate::text::{Page, span, with_thousands_separators};

/// A value with its unit. A share is never rounded up. A lower bound begins with `>`.
pub fn value_text(Measurement { unit, value, is_lower_bound }: Measurement) -> String {
    // Shares and numbers are stored in millionths. From 100 on, a number has no decimals.
    let text = match unit {
        MetricUnit::Nanoseconds => time_text(value),
        MetricUnit::Share => decimal(value / 100, 2) + "%",
        MetricUnit::Number if value < 100_000_000 => decimal(value / 10_000, 2),
        MetricUnit::Number => with_thousands_separators(value / 1_000_000),
    };
    if is_lower_bound { format!(">{text}") } else { text }
}

/// A time. Seconds have four digits, because outages often differ by little.
pub fn time_text(nanos: u64) -> String {
    match nanos / 1_000_000_000 {
        1..10 => decimal((nanos + 500_000) / 1_000_000, 3) + "s",
        10..100 => decimal((nanos + 5_000_000) / 10_000_000, 2) + "s",
        _ => span(nanos),
    }
}

/// Formats `digits` with its last `decimals` digits after the point, without zeros at the end: 1250
/// with 3 decimals is `1.25`.
pub(crate) fn decimal(digits: u64, decimals: usize) -> String {
    let scale = 10_u64.pow(decimals as u32);
    let text = format!("{}.{:0decimals$}", digits / scale, digits % scale);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// The label of a metric. A percentile's label says if it covers only successful operations.
/// `scope` is `None` if that differs between runs.
pub fn label(metric: &Metric, scope: Option<LatencyScope>) -> String {
    let note = match scope {
        _ if !metric.is_percentile() => "",
        Some(LatencyScope::All) => "",
        Some(LatencyScope::Successes) => " of successes",
        None => " partly of successes",
    };
    // The note goes after the percentile's name, which is as long as that of `P50`.
    let (name, stage) = metric.label.split_at(named::P50.label.len());
    format!("{name}{note}{stage}")
}

/// Whether an outage of some operations is worth showing besides that of all: it must be more than
/// twice as long.
pub const fn stands_out(partial_ns: u64, total_ns: u64) -> bool {
    partial_ns / 2 > total_ns
}

/// The metrics of failure detectors. Where there are leaders, the failover says more.
pub const DETECTION: [Metric; 3] =
    [named::FIRST_DETECTION, named::FULL_DETECTION, named::FALSE_SUSPICIONS];

/// Those of these metrics that a run has, with their labels.
pub fn list(chosen: &[Metric], metrics: &Metrics) -> String {
    let entry =
        |metric: &Metric| Some(format!("{} {}", metric.label, value_text(metric.of(metrics)?)));
    chosen.iter().filter_map(entry).collect::<Vec<_>>().join(", ")
}

/// The longest outage after this label, and those of writes that are much longer.
pub fn outages(label: &str, metrics: &Metrics) -> String {
    let Some(total) = metrics.service.longest_outage else { return String::new() };

    // Each group of clients, or all clients if there are no groups.
    let mut services: Vec<_> =
        metrics.groups.iter().map(|(name, service)| (format!(" in {name}"), service)).collect();
    if services.is_empty() {
        services.push((String::new(), &metrics.service));
    }

    let mut longer = Vec::new();
    for (scope, service) in services {
        if let Some(writes) = service.longest_write_outage
            && stands_out(writes.length_ns, total.length_ns)
        {
            longer.push(format!("for writes{scope}: {}", value_text(writes.into())));
        }
    }

    let text = format!("{label} {}", value_text(total.into()));
    if longer.is_empty() { text } else { format!("{text} ({})", longer.join(", ")) }
}

/// The outages, the availability and the failover.
pub fn service(metrics: &Metrics) -> String {
    let mut parts = vec![
        outages(named::OUTAGE.label, metrics),
        list(&[named::AVAILABILITY, named::FAILOVER], metrics),
    ];
    parts.retain(|part| !part.is_empty());
    parts.join(", ")
}

/// The percentiles of a run, and the operations that they cover; empty without any.
pub fn latency(metrics: &Metrics) -> String {
    let percentiles = list(&[named::P50, named::P99], metrics);
    match metrics.service.latency_of {
        _ if percentiles.is_empty() => percentiles,
        LatencyScope::Successes => format!("{percentiles} (successes only)"),
        LatencyScope::All => format!("{percentiles} (from intended start)"),
    }
}

/// The metrics of failure detection, if the system has no leaders.
pub fn detection(metrics: &Metrics) -> String {
    list(if metrics.leaderless_ns.is_none() { &DETECTION } else { &[] }, metrics)
}

/// The few lines of a default report.
pub fn summary(metrics: &Metrics, page: &mut Page) {
    page.wrapped_field("Service", &service(metrics));
    if let Some(messages) = named::MESSAGES.of(metrics)
        && metrics.service.latency_ns.count > 0
    {
        let text = format!("{}; {} messages/op", latency(metrics), value_text(messages));
        page.wrapped_field("Latency", &text);
    }
    page.wrapped_field("Detection", &detection(metrics));
}

/// All metrics of a run as rows of cells. Each group of clients has a column, under a heading, and
/// each kind of operation has rows.
pub fn cells(metrics: &Metrics) -> Vec<Vec<String>> {
    let scope = Some(metrics.service.latency_of);
    let mut rows = Vec::new();
    if !metrics.groups.is_empty() {
        let names = metrics.groups.keys().cloned();
        rows.push([String::new(), "all".to_owned()].into_iter().chain(names).collect());
    }

    for metric in METRICS {
        let Some(whole) = metric.of(metrics) else { continue };
        let mut row = vec![label(metric, scope), value_text(whole)];
        for group in metrics.groups.values() {
            row.push(metric.of_group(group).map(value_text).unwrap_or_default());
        }
        rows.push(row);
    }

    // The rows of each kind of operation, such as `read`. Their columns for groups stay empty.
    for (part, service) in metrics.parts() {
        let Some(function) = part.strip_prefix(named::FUNCTIONS) else { continue };
        for metric in METRICS {
            let Some(value) = metric.of_group(&service) else { continue };
            let mut row = vec![format!("{function}: {}", label(metric, scope)), value_text(value)];
            row.resize(2 + metrics.groups.len(), String::new());
            rows.push(row);
        }
    }
    rows
}

/// Aligns cells in columns: the first to the left, and the others to the right.
pub fn aligned(rows: &[Vec<String>]) -> Vec<String> {
    let width =
        |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..rows.first().map_or(0, Vec::len)).map(width).collect();

    let line = |row: &Vec<String>| {
        let mut line = format!("{:<1$}", row[0], widths[0]);
        for (cell, width) in row.iter().zip(&widths).skip(1) {
            line += &format!("  {cell:>width$}");
        }
        line.trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}
