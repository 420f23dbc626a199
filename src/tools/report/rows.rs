//! One row for each run of a sweep, in JSON and in CSV (RFC 4180).

use elara_base::primitives::sorted::SortedSet;
use elara_checkers::metrics::named::MetricUnit;
use elara_explore::summary::SweepReport;
use elara_run::report::RunReport;
use serde_json::{Number, Value, json};

use crate::sweep::distributions::all_metrics;

/// The first keys of a row. All other keys are metrics, except the next two.
const LEADING: [&str; 4] = ["seed", "verdict", "as-expected", "latency-of"];
const COVERAGE: &str = "coverage";
const LOWER_BOUNDS: &str = "lower-bounds";

/// The row of a run, as a flat JSON object.
#[must_use]
pub fn row(run: &RunReport) -> Value {
    let leading = [
        json!(run.seed),
        json!(run.verdict),
        json!(run.as_expected),
        json!(run.metrics.service.latency_of),
    ];
    let mut row: Value = LEADING.into_iter().zip(leading).collect();

    let mut lower_bounds = Vec::new();
    for (key, measured) in run.metrics.by_key() {
        row[&key] = match measured.unit {
            MetricUnit::Nanoseconds => measured.value.into(),
            unit => unit.to_number(measured.value).into(),
        };
        if measured.is_lower_bound {
            lower_bounds.push(key);
        }
    }

    row[COVERAGE] = json!(run.coverage);
    row[LOWER_BOUNDS] = lower_bounds.into();
    row
}

/// The columns of one table for all runs of some sweeps.
pub struct CsvColumns {
    paths: Vec<String>,
    keys: Vec<String>,
    points: SortedSet<String>,
}

impl CsvColumns {
    /// The scenario, the system, the varied paths, the verdict, and each metric and coverage point
    /// that some run has. The last column is left empty, for the checksum of the file.
    #[must_use]
    pub fn of(sweeps: &[SweepReport]) -> Self {
        let paths = sweeps
            .iter()
            .take(1)
            .flat_map(SweepReport::assignments)
            .map(|(path, _)| path.to_owned());
        let metrics = all_metrics(sweeps).into_iter().map(|metric| metric.key);
        let keys =
            LEADING.map(str::to_owned).into_iter().chain(metrics).chain([LOWER_BOUNDS.to_owned()]);
        let points = sweeps.iter().flat_map(|sweep| sweep.coverage.keys().cloned());
        Self { paths: paths.collect(), keys: keys.collect(), points: points.collect() }
    }

    /// The first line.
    #[must_use]
    pub fn heading(&self) -> String {
        let first = ["scenario", "system"].map(str::to_owned);
        let names = first.iter().chain(&self.paths).chain(&self.keys).chain(&self.points);
        csv_line(names.cloned().chain(["checksum".to_owned()]))
    }

    /// The line for a [`row`] of this sweep. A metric that the run lacks is empty.
    #[must_use]
    pub fn line(&self, sweep: &SweepReport, row: &Value) -> String {
        let setting = sweep.assignments().map(|(_, value)| value.to_owned());
        let values = self.keys.iter().map(|key| cell(&row[key]));
        let counts = self.points.iter().map(|point| row[COVERAGE][point].as_u64().unwrap_or(0));
        let values = values.chain(counts.map(|count| count.to_string())).chain([String::new()]);
        csv_line(
            [sweep.scenario.clone(), sweep.system.clone()].into_iter().chain(setting).chain(values),
        )
    }
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(";"),
        other => other.to_string(),
    }
}

/// Puts an apostrophe before a text that a spreadsheet would evaluate as a formula, such as the
/// name `=1+1` or the setting `-5s`. A negative number stays a number.
fn without_formula(cell: String) -> String {
    let is_formula = cell.trim_start().starts_with(['=', '+', '-', '@']);
    if is_formula && cell.parse::<Number>().is_err() { format!("'{cell}") } else { cell }
}

fn csv_line(cells: impl Iterator<Item = String>) -> String {
    let quoted = cells.map(without_formula).map(|cell| {
        if cell.contains([',', '"', '\n', '\r']) {
            format!("\"{}\"", cell.replace('"', "\"\""))
        } else {
            cell
        }
    });
    quoted.collect::<Vec<_>>().join(",") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_no_formula_and_a_number_stays_a_number() {
        for (cell, written) in [
            ("=1+1", "'=1+1"),
            ("+a", "'+a"),
            ("-5s", "'-5s"),
            ("-inf", "'-inf"),
            ("@SUM(A1)", "'@SUM(A1)"),
            ("\t=1", "'\t=1"),
            ("=IF(A1,\"a\")", "\"'=IF(A1,\"\"a\"\")\""),
            ("-5", "-5"),
            ("-0.5", "-0.5"),
            ("a=b", "a=b"),
        ] {
            assert_eq!(csv_line([cell.to_owned()].into_iter()), format!("{written}\n"));
        }
    }
}
