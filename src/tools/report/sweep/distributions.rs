//! The distributions of the metrics in sweeps, as tables: for one sweep a row for each metric, and
//! for the settings of `--vary` a row for each setting.

use elara_base::primitives::sorted::SortedSet;
use elara_checkers::metrics::named::{
    self, METRICS, Measurement, Metric, MetricDistribution, MetricUnit,
};
use elara_explore::summary::SweepReport;

use crate::metrics::{DETECTION, aligned, label, stands_out, value_text};
use crate::text::with_thousands_separators;

/// A table names longer settings by their numbers.
const SETTING_WIDTH_MAX: usize = 24;

const COUNTS: [Metric; 3] = [named::ELECTIONS, named::FOLLOWER_LAG, named::LOST_WRITES];

type Statistic = (&'static str, fn(&MetricDistribution) -> Measurement);

const MEDIAN: Statistic = ("median", |runs| runs.percentile_measurement(50));
const MEAN: Statistic = ("mean", MetricDistribution::mean_measurement);
const WORST: Statistic = ("worst", |runs| {
    let least = runs.percentile_measurement(0);
    if least.unit == MetricUnit::Share { least } else { runs.percentile_measurement(100) }
});

/// A metric that some sweeps have, of all clients or of a group.
pub struct SweptMetric {
    pub key: String,
    pub label: String,
    metric: &'static Metric,
}

impl SweptMetric {
    fn runs(&self, sweep: &SweepReport) -> u64 {
        sweep.metrics.get(&self.key).map_or(0, MetricDistribution::runs)
    }

    /// Whether some runs lack it.
    pub fn is_partial(&self, sweeps: &[SweepReport]) -> bool {
        sweeps.iter().any(|sweep| self.runs(sweep) < sweep.runs)
    }

    fn max(&self, sweeps: &[SweepReport]) -> u64 {
        let all = sweeps.iter().filter_map(|sweep| sweep.metrics.get(&self.key));
        all.map(|runs| runs.percentile_measurement(100).value).max().unwrap_or(0)
    }
}

/// All metrics of some sweeps: those of all clients, and then those of each group.
pub fn all_metrics(sweeps: &[SweepReport]) -> Vec<SweptMetric> {
    let keys: SortedSet<&String> = sweeps.iter().flat_map(|sweep| sweep.metrics.keys()).collect();
    // A key is `METRIC` or `GROUP.METRIC`.
    let groups: SortedSet<Option<&str>> =
        keys.iter().map(|key| key.rsplit_once('.').map(|(group, _)| group)).collect();
    // The operations that latencies cover; `None` if the sweeps differ in that.
    let first = sweeps.first().map(|sweep| sweep.latency_of);
    let scope = first.filter(|scope| sweeps.iter().all(|sweep| sweep.latency_of == *scope));

    let mut all = Vec::new();
    for group in groups {
        let prefix = |separator| group.map(|name| format!("{name}{separator}")).unwrap_or_default();
        for metric in METRICS {
            let key = prefix(".") + metric.name;
            let label = prefix(": ").replacen(named::FUNCTIONS, "", 1) + &label(metric, scope);
            if keys.contains(&&key) {
                all.push(SweptMetric { key, label, metric });
            }
        }
    }
    all
}

/// Whether the clients put real load on the system: ten operations in some run, or failures in the
/// median run. A few successful operations may only prepare a fault.
fn has_load(sweep: &SweepReport) -> bool {
    let runs = |metric: Metric| sweep.metrics.get(metric.name);
    runs(named::OPERATIONS).is_some_and(|counts| counts.percentile(100) >= 10.0)
        || runs(named::AVAILABILITY).is_some_and(|shares| shares.percentile(50) < 1.0)
}

/// The few metrics of a default report.
pub fn main_metrics(sweeps: &[SweepReport]) -> Vec<SweptMetric> {
    let mut all = all_metrics(sweeps);
    let find = |metric: Metric| all.iter().find(|swept| swept.key == metric.name);

    let mut keys = vec![named::FAILOVER];
    if find(named::FAILOVER).is_none() || sweeps.iter().any(has_load) {
        keys.extend([named::OUTAGE, named::AVAILABILITY, named::P99]);
    }
    if find(named::LEADERLESS).is_none() {
        keys.extend(DETECTION);
    }

    let total_ns = find(named::OUTAGE).map_or(0, |outage| outage.max(sweeps));
    // The longest outage of writes is only shown if it is much longer than that of all operations.
    let of_writes = all.iter().filter(|swept| swept.metric.name == named::WRITE_OUTAGE.name);
    let worst = of_writes.max_by_key(|writes| writes.max(sweeps));
    let worst = worst
        .filter(|writes| stands_out(writes.max(sweeps), total_ns))
        .map(|writes| writes.key.clone());

    all.retain(|SweptMetric { key, .. }| {
        keys.iter().any(|main| main.name == key) || worst.as_ref() == Some(key)
    });
    all
}

/// The metrics in which settings differ: the main ones, and counts that differ by a lot.
fn differing_metrics(sweeps: &[SweepReport]) -> Vec<SweptMetric> {
    let shown = |sweep: &SweepReport, key: &String| {
        sweep.metrics.get(key).map(|runs| [MEDIAN, WORST].map(|(_, of)| value_text(of(runs))))
    };
    let mut metrics = main_metrics(sweeps);
    metrics.retain(|SweptMetric { key, .. }| {
        sweeps.iter().any(|sweep| shown(sweep, key) != shown(&sweeps[0], key))
    });

    for swept in all_metrics(sweeps) {
        // Compare the setting with the highest count to the one with the lowest.
        let least = sweeps.chunks(1).map(|one| swept.max(one)).min().unwrap_or(0);
        let is_count = COUNTS.iter().any(|count| count.name == swept.key);
        if is_count && stands_out(swept.max(sweeps), least) {
            metrics.push(swept);
        }
    }
    if metrics.is_empty() { main_metrics(sweeps) } else { metrics }
}

/// The distributions of one sweep as rows of cells, under a heading; empty without any.
pub fn cells(sweep: &SweepReport, metrics: &[SweptMetric]) -> Vec<Vec<String>> {
    if metrics.is_empty() {
        return Vec::new();
    }

    let heading = ["", "runs", "min", "median", "p99", "max"];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    for SweptMetric { key, label, .. } in metrics {
        let all = &sweep.metrics[key];
        let mut row = vec![label.clone(), with_thousands_separators(all.runs())];
        row.extend([0, 50, 99, 100].map(|percent| value_text(all.percentile_measurement(percent))));
        rows.push(row);
    }
    rows
}

/// The values of a sweep's setting, without their paths and quotation marks.
pub fn setting_label(sweep: &SweepReport) -> String {
    let values = sweep.assignments().map(|(_, value)| value);
    values.collect::<Vec<_>>().join(" ").replace('"', "")
}

/// The paths that a sweep's setting changes.
pub fn varied_paths(sweep: &SweepReport) -> String {
    let paths = sweep.assignments().map(|(path, _)| path);
    paths.collect::<Vec<_>>().join(", ")
}

/// A row for each setting. Columns that do not fit the width continue in another table. `columns`
/// names metrics and coverage points; without any, the table has the metrics that differ.
pub fn settings_table(sweeps: &[SweepReport], columns: &[String], width: usize) -> String {
    let mut text = String::new();

    let mut names: Vec<String> = sweeps.iter().map(setting_label).collect();
    if names.iter().any(|name| name.chars().count() > SETTING_WIDTH_MAX) {
        for (number, name) in (1..).zip(&mut names) {
            text += &format!("#{number}  {name}\n");
            *name = format!("#{number}");
        }
        text.push('\n');
    }

    let name_width = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
    // The first two lines of a table are the titles and the headings of its blocks.
    let names = ["", ""].into_iter().chain(names.iter().map(String::as_str));
    let names: Vec<String> = names.map(|name| format!("{name:<name_width$}")).collect();

    let failed =
        sweeps.iter().map(|sweep| vec![format!("{}/{}", sweep.failures.len(), sweep.runs)]);
    let mut blocks = vec![block("", &["failed"], failed)];

    // A column that is not a metric may be a coverage point.
    let mut metrics = all_metrics(sweeps);
    metrics.retain(|swept| columns.contains(&swept.key));
    for point in columns.iter().filter(|name| metrics.iter().all(|swept| swept.key != **name)) {
        let is_known = |sweep: &SweepReport| {
            sweep.coverage.contains_key(point) || sweep.never_reached.contains(point)
        };
        if sweeps.iter().any(is_known) {
            let runs = sweeps.iter().map(|sweep| sweep.coverage.get(point).copied().unwrap_or(0));
            blocks.push(block(point, &["runs"], runs.map(|runs| vec![runs.to_string()])));
        } else {
            text += &format!("No run has `{point}`. The heading of --csv lists all names.\n\n");
        }
    }
    if columns.is_empty() {
        metrics = differing_metrics(sweeps);
    }

    let statistics: &[Statistic] =
        if metrics.len() <= 2 { &[MEDIAN, MEAN, WORST] } else { &[MEDIAN, WORST] };
    for swept in &metrics {
        blocks.push(metric_block(swept, sweeps, statistics));
    }
    text + &side_by_side(&names, blocks, width)
}

/// The statistics of one metric for each sweep. If some runs lack the metric, a first column counts
/// those that have it.
fn metric_block(
    swept: &SweptMetric,
    sweeps: &[SweepReport],
    statistics: &[Statistic],
) -> Vec<String> {
    let is_partial = swept.is_partial(sweeps);
    let mut heading = if is_partial { vec!["runs"] } else { Vec::new() };
    heading.extend(statistics.iter().map(|(name, _)| *name));

    let rows = sweeps.iter().map(|sweep| {
        let mut row = if is_partial { vec![swept.runs(sweep).to_string()] } else { Vec::new() };
        for (_, statistic) in statistics {
            row.push(sweep.metrics.get(&swept.key).map(statistic).map_or("-".into(), value_text));
        }
        row
    });
    block(&swept.label, &heading, rows)
}

/// Joins blocks into tables of at most `width` columns. Each table begins with the column `names`.
fn side_by_side(names: &[String], blocks: Vec<Vec<String>>, width: usize) -> String {
    let mut tables = vec![names.to_vec()];
    for block in blocks {
        let used = tables[tables.len() - 1][0].chars().count();
        if used + block[0].chars().count() > width {
            tables.push(names.to_vec());
        }
        let lines = tables.last_mut().expect("there is a first table");
        for (line, block_line) in lines.iter_mut().zip(block) {
            *line += &block_line;
        }
    }

    let mut text = String::new();
    for lines in tables {
        text.extend(lines.iter().flat_map(|line| [line.trim_end(), "\n"]));
        text.push('\n');
    }
    text
}

/// Some columns under one title, as lines of equal length.
fn block(title: &str, heading: &[&str], rows: impl Iterator<Item = Vec<String>>) -> Vec<String> {
    let heading = heading.iter().map(ToString::to_string).collect();
    // `aligned` puts its first column to the left, so each row begins with an empty cell.
    let rows = [heading].into_iter().chain(rows).map(|row| [vec![String::new()], row].concat());
    let lines = [vec![format!("  {title}")], aligned(&rows.collect::<Vec<_>>())].concat();

    let width = lines.iter().map(|line| line.chars().count()).max().unwrap_or(0);
    lines.iter().map(|line| format!("{line:>width$}")).collect()
}
