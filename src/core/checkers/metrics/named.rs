//! The metrics as a flat list of named numbers, and the distribution of one over many runs.
//!
//! [`METRICS`] is the only list of them. Tables, plots and files take their names from it.

use elara_base::primitives::sorted::SortedMap;
use serde::{Deserialize, Serialize};

use crate::metrics::histogram::{Histogram, logarithmic_bucket};
use crate::metrics::{FunctionMetrics, Latency, MILLION, Metrics, Ratio, ServiceMetrics, TimeSpan};

/// The unit of a metric. Values are whole numbers, so their sum does not depend on their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MetricUnit {
    /// A time, in nanoseconds.
    Nanoseconds,
    /// A share from 0 to 1, in millionths.
    Share,
    /// Any other number, in millionths.
    Number,
}

impl MetricUnit {
    /// A value as users see it: in nanoseconds, or as a plain number.
    #[must_use]
    pub fn to_number(self, value: u64) -> f64 {
        value as f64 / self.scale()
    }

    fn to_value(self, number: f64) -> u64 {
        (number * self.scale()).round() as u64
    }

    const fn scale(self) -> f64 {
        if matches!(self, Self::Nanoseconds) { 1.0 } else { MILLION as f64 }
    }

    fn bucket(self, value: u64) -> u32 {
        // Logarithmic buckets would be widest near 100 %, where each digit matters.
        if self == Self::Share { (value / 100) as u32 } else { logarithmic_bucket(value) }
    }
}

/// The value of a metric in one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Measurement {
    /// Its unit.
    pub unit: MetricUnit,
    /// The value, in that unit.
    pub value: u64,
    /// Whether the true value may be greater.
    pub is_lower_bound: bool,
}

impl From<TimeSpan> for Measurement {
    fn from(span: TimeSpan) -> Self {
        Self { is_lower_bound: span.is_unfinished, ..time(span.length_ns) }
    }
}

impl From<Ratio> for Measurement {
    fn from(Ratio(value): Ratio) -> Self {
        Self { unit: MetricUnit::Number, value, is_lower_bound: false }
    }
}

const fn time(value: u64) -> Measurement {
    Measurement { unit: MetricUnit::Nanoseconds, value, is_lower_bound: false }
}

fn count(number: Option<u64>) -> Option<Measurement> {
    Some(Ratio::of(number?, 1)?.into())
}

fn share(ratio: Ratio) -> Measurement {
    Measurement { unit: MetricUnit::Share, ..ratio.into() }
}

fn p50(latency: Latency) -> Option<Measurement> {
    (latency.count > 0).then_some(time(latency.p50))
}

fn p99(latency: Latency) -> Option<Measurement> {
    (latency.count > 0).then_some(time(latency.p99))
}

#[derive(Clone, Copy, Debug)]
enum Source {
    /// Each group of clients has it too.
    Clients(fn(&ServiceMetrics) -> Option<Measurement>),
    Cluster(fn(&Metrics) -> Option<Measurement>),
}

/// One number that a run may have.
#[derive(Clone, Copy, Debug)]
pub struct Metric {
    /// Its name in files. The name of a time ends in `-ns`.
    pub name: &'static str,
    /// Its name in texts.
    pub label: &'static str,
    source: Source,
}

impl Metric {
    /// Whether it is a percentile of the latency. Its label then begins with that, as in `p99`.
    #[must_use]
    pub fn is_percentile(&self) -> bool {
        [P50, P99].iter().any(|percentile| self.name.starts_with(percentile.label))
    }

    /// Its value for all clients of a run.
    #[must_use]
    pub fn of(&self, metrics: &Metrics) -> Option<Measurement> {
        match self.source {
            Source::Clients(read) => read(&metrics.service),
            Source::Cluster(read) => read(metrics),
        }
    }

    /// Its value for one group of clients, if it is about clients.
    #[must_use]
    pub fn of_group(&self, service: &ServiceMetrics) -> Option<Measurement> {
        let Source::Clients(read) = self.source else { return None };
        read(service)
    }
}

macro_rules! metrics {
    ($($constant:ident $name:literal $label:literal $source:ident($read:expr);)*) => {
        $(
            #[doc = concat!("The metric `", $name, "`.")]
            pub const $constant: Metric =
                Metric { name: $name, label: $label, source: Source::$source($read) };
        )*
        /// All metrics, in the order of reports.
        pub const METRICS: &[Metric] = &[$($constant),*];
    };
}

metrics! {
    OUTAGE "longest-outage-ns" "longest outage"
        Clients(|clients| Some(clients.longest_outage?.into()));
    WRITE_OUTAGE "longest-write-outage-ns" "longest write outage"
        Clients(|clients| Some(clients.longest_write_outage?.into()));
    AVAILABILITY "availability" "availability" Clients(|clients| clients.availability.map(share));
    OPERATIONS "measured-operations" "measured operations"
        Clients(|clients| {
            Some(clients.availability.and(Ratio::of(clients.measured_operations, 1))?.into())
        });
    REFUSED_WRITES "refused-writes" "refused writes"
        Clients(|clients| count(clients.longest_write_outage.and(Some(clients.refused_writes))));
    THROUGHPUT "throughput" "successes per second"
        Clients(|clients| Some(clients.throughput?.into()));
    P50 "p50-ns" "p50" Clients(|clients| p50(clients.latency_ns));
    P99 "p99-ns" "p99" Clients(|clients| p99(clients.latency_ns));
    P50_BEFORE "p50-before-faults-ns" "p50 before faults"
        Clients(|clients| p50(clients.latency_before_faults_ns));
    P99_BEFORE "p99-before-faults-ns" "p99 before faults"
        Clients(|clients| p99(clients.latency_before_faults_ns));
    P50_DURING "p50-during-faults-ns" "p50 during faults"
        Clients(|clients| p50(clients.latency_during_faults_ns));
    P99_DURING "p99-during-faults-ns" "p99 during faults"
        Clients(|clients| p99(clients.latency_during_faults_ns));
    P50_AFTER "p50-after-faults-ns" "p50 after faults"
        Clients(|clients| p50(clients.latency_after_faults_ns));
    P99_AFTER "p99-after-faults-ns" "p99 after faults"
        Clients(|clients| p99(clients.latency_after_faults_ns));
    FAILOVER "failover-ns" "failover" Cluster(|run| Some(run.failover?.into()));
    LEADERLESS "leaderless-ns" "time without a leader" Cluster(|run| run.leaderless_ns.map(time));
    ELECTIONS "elections" "elections" Cluster(|run| count(run.elections));
    FOLLOWER_LAG "follower-lag" "follower lag in log entries"
        Cluster(|run| count(run.follower_lag));
    LOST_WRITES "lost-writes" "lost writes" Cluster(|run| count(run.lost_writes));
    FIRST_DETECTION "first-detection-ns" "first detection"
        Cluster(|run| Some(run.first_detection?.into()));
    FULL_DETECTION "full-detection-ns" "full detection"
        Cluster(|run| Some(run.full_detection?.into()));
    FALSE_SUSPICIONS "false-suspicions" "wrongly declared failed"
        Cluster(|run| count(run.false_suspicions));
    MESSAGES "messages-per-operation" "messages per operation"
        Cluster(|run| Some(run.messages_per_operation?.into()));
    FSYNCS "fsyncs-per-operation" "fsyncs per operation"
        Cluster(|run| Some(run.fsyncs_per_operation?.into()));
}

/// The start of the name of a [part](Metrics::parts) that is a kind of operation.
pub const FUNCTIONS: &str = "functions.";

impl Metrics {
    /// The service for each group of clients, and then for each kind of operation.
    #[must_use]
    #[doc(hidden)]
    pub fn parts(&self) -> Vec<(String, ServiceMetrics)> {
        let mut parts = Vec::from_iter(self.groups.clone());
        for (name, &FunctionMetrics { longest_outage, latency_ns }) in &self.functions {
            let service = ServiceMetrics { longest_outage, latency_ns, ..Default::default() };
            parts.push((format!("{FUNCTIONS}{name}"), service));
        }
        parts
    }

    /// Each value with its key: the name of its metric, after `PART.` if it is that of a part.
    #[must_use]
    #[doc(hidden)]
    pub fn by_key(&self) -> Vec<(String, Measurement)> {
        let mut values = Vec::new();
        for metric in METRICS {
            if let Some(value) = metric.of(self) {
                values.push((metric.name.to_owned(), value));
            }
        }

        for (part, service) in self.parts() {
            for metric in METRICS {
                if let Some(value) = metric.of_group(&service) {
                    values.push((format!("{part}.{}", metric.name), value));
                }
            }
        }
        values
    }
}

/// The distribution of one metric over the runs that have it. Times are in nanoseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "Document", try_from = "Document")]
pub struct MetricDistribution {
    unit: MetricUnit,
    histogram: Histogram,
    sum: u64,
    lower_bounds: u64,
    least_lower_bound: Option<u64>,
}

impl MetricDistribution {
    /// The number of runs.
    #[must_use]
    pub const fn runs(&self) -> u64 {
        self.histogram.count()
    }

    /// The number of runs whose value is a lower bound: for example, no new leader was elected.
    #[must_use]
    pub const fn lower_bounds(&self) -> u64 {
        self.lower_bounds
    }

    /// A percentile by nearest rank. It is at most 0.2 % too low, or 0.0001 for a share. The
    /// minimum (0) and the maximum (100) are exact.
    #[must_use]
    pub fn percentile(&self, percent: u64) -> f64 {
        self.unit.to_number(self.histogram.percentile(percent))
    }

    /// The mean.
    #[must_use]
    pub fn mean(&self) -> f64 {
        self.unit.to_number(self.mean_measurement().value)
    }
}

#[doc(hidden)]
impl MetricDistribution {
    /// The distribution of no runs.
    #[must_use]
    pub fn new(unit: MetricUnit) -> Self {
        Self {
            unit,
            histogram: Histogram::default(),
            sum: 0,
            lower_bounds: 0,
            least_lower_bound: None,
        }
    }

    /// Adds a run.
    pub fn add(&mut self, Measurement { value, is_lower_bound, .. }: Measurement) {
        self.histogram.add_to_bucket(self.unit.bucket(value), value, 1);
        self.add_totals(value, is_lower_bound.into(), is_lower_bound.then_some(value));
    }

    /// Adds the runs of another distribution of the same metric.
    pub fn merge(&mut self, other: &Self) {
        self.histogram.merge(&other.histogram);
        self.add_totals(other.sum, other.lower_bounds, other.least_lower_bound);
    }

    /// Adds the totals of some runs: the sum of their values, the number of values that are lower
    /// bounds, and the `least` of these lower bounds.
    fn add_totals(&mut self, sum: u64, lower_bounds: u64, least: Option<u64>) {
        self.sum = self.sum.saturating_add(sum);
        self.lower_bounds = self.lower_bounds.saturating_add(lower_bounds);
        self.least_lower_bound = self.least_lower_bound.into_iter().chain(least).min();
    }

    /// A value of this distribution, with its unit. The true value of a run with a lower bound may
    /// rank higher, so every value from the least lower bound on is a lower bound too.
    fn measurement(&self, value: u64) -> Measurement {
        let is_reached = |least| self.unit.bucket(least) <= self.unit.bucket(value);
        Measurement {
            unit: self.unit,
            value,
            is_lower_bound: self.least_lower_bound.is_some_and(is_reached),
        }
    }

    /// A percentile, with its unit.
    #[must_use]
    pub fn percentile_measurement(&self, percent: u64) -> Measurement {
        self.measurement(self.histogram.percentile(percent))
    }

    /// The mean, with its unit.
    #[must_use]
    pub fn mean_measurement(&self) -> Measurement {
        let value = self.sum / self.runs().max(1);
        Measurement { unit: self.unit, value, is_lower_bound: self.lower_bounds > 0 }
    }

    /// The least value and the number of runs of each bucket, in ascending order.
    pub fn buckets(&self) -> impl Iterator<Item = (Measurement, u64)> {
        self.histogram.buckets().map(|(value, runs)| (self.measurement(value), runs))
    }
}

/// A distribution in JSON: a summary for readers, and all that a merge needs.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Document {
    runs: u64,
    lower_bounds: u64,
    min: f64,
    median: f64,
    mean: f64,
    p99: f64,
    max: f64,
    histogram: HistogramDocument,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct HistogramDocument {
    unit: MetricUnit,
    sum: u64,
    least_lower_bound: Option<u64>,
    runs_by_value: SortedMap<u64, u64>,
}

impl From<MetricDistribution> for Document {
    fn from(all: MetricDistribution) -> Self {
        let MetricDistribution { unit, sum, lower_bounds, least_lower_bound, .. } = all;
        let [min, median, p99, max] = [0, 50, 99, 100].map(|percent| all.percentile(percent));
        let runs_by_value = all.histogram.buckets().collect();
        let histogram = HistogramDocument { unit, sum, least_lower_bound, runs_by_value };
        Self { runs: all.runs(), lower_bounds, min, median, mean: all.mean(), p99, max, histogram }
    }
}

impl TryFrom<Document> for MetricDistribution {
    type Error = &'static str;

    fn try_from(
        Document { runs, lower_bounds, min, max, histogram, .. }: Document,
    ) -> Result<Self, Self::Error> {
        let HistogramDocument { unit, sum, least_lower_bound, runs_by_value } = histogram;
        let mut histogram = Histogram::default();
        for (value, runs) in runs_by_value {
            histogram.add_to_bucket(unit.bucket(value), value, runs);
        }
        histogram.raise_max(unit.to_value(max));

        if histogram.count() != runs || histogram.percentile(0) != unit.to_value(min) {
            return Err("the histogram of a metric contradicts its summary");
        }
        Ok(Self { unit, histogram, sum, lower_bounds, least_lower_bound })
    }
}
