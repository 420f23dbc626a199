//! Distributions of durations, and ranges from which each node draws a value.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_simulation::world::cluster::Topology;
use serde_json::{Value, json};

use crate::codec::{Codec, DURATION, decimal};
use crate::entries::{Variant, variant};
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent};
use crate::keys::{Context, Keys};
use crate::schema::{self, reference};
use crate::values::{duration, duration_text, duration_up_to, range};

/// The maximal mean, median or minimum of a distribution with a tail. Its largest sample still fits
/// 64-bit nanoseconds.
const TAIL_MAX: Duration = Duration::from_secs(3_600);

/// The maximal `sigma` of a log-normal distribution, in thousandths. The largest sample is e^(4.9
/// sigma) times the median, which is 2.4 million times at this limit.
const SIGMA_MAX: u32 = 3_000;

const OBJECT_NAME: &str = "the distribution";

const UNIFORM: Variant = Variant::new(
    "uniform",
    || schema::pair(&reference("duration")),
    "the minimum and the maximum",
    "Each value from the minimum to the maximum is equally likely.",
);

const EXPONENTIAL: Variant = Variant::new(
    "exponential",
    || reference("duration"),
    "the mean, at most 1h",
    "The gaps between events that happen at random.",
)
.synonyms(&["mean", "poisson"]);

const LOG_NORMAL: Variant = Variant::new(
    "log-normal",
    || schema::of_keys(|keys| log_normal_keys(&mut Duration::default(), &mut 0, keys)),
    "median and spread",
    "Most values are near the median, and some are much greater.",
)
.synonyms(&["normal", "gaussian", "lognormal"]);

const PARETO: Variant = Variant::new(
    "pareto",
    || reference("duration"),
    "the minimum, at most 1h",
    "Few values are very great: a heavy tail, cut at 1000 times the minimum.",
);

/// Lists the keys of a log-normal distribution. `sigma` is in thousandths: 0.5 in a file is 500.
fn log_normal_keys(median: &mut Duration, sigma: &mut u32, keys: &mut Keys<'_>) {
    keys.object("the log-normal distribution", "Median and spread.");
    keys.key("median", "half of the values are smaller; at most 1h").required(median, TAIL_SCALE);
    keys.key("sigma", "the standard deviation of the natural logarithm")
        .required(sigma, decimal::<0, SIGMA_MAX>());
}

/// The mean, median or minimum of a distribution with a tail.
const TAIL_SCALE: Codec<Duration> =
    Codec { read: |json, _| duration_up_to(json, TAIL_MAX), ..DURATION };

/// The distributions that are not constant.
pub const DISTRIBUTIONS: [Variant; 4] = [UNIFORM, EXPONENTIAL, LOG_NORMAL, PARETO];

/// A duration, or an object with the name of a distribution.
pub const DISTRIBUTION: Codec<Distribution> = Codec::new(|| reference("distribution"), read, write);

/// Whether the user tried to write a range in another syntax, such as `"1ms..2ms"`.
fn looks_like_range(json: &Json) -> bool {
    let range_keys = ["min", "max", "minimum", "maximum", "low", "high", "from", "to", "between"];
    match &json.content {
        JsonContent::Text(text) => {
            text.contains("..") || text.trim_start_matches('-').contains('-')
        }
        JsonContent::Object(entries) => {
            entries.iter().any(|entry| range_keys.contains(&&*entry.key))
        }
        JsonContent::List(_) => true,
        _ => false,
    }
}

/// Reads a constant such as `"5ms"`, or a distribution such as `{ "exponential": "5ms" }`.
fn read(json: &Json, context: &Context<'_>) -> Decoded<Distribution> {
    if looks_like_range(json) {
        return Err(Problem::expected(json, "a time span or a distribution")
            .hint("write a range as { \"uniform\": [\"1ms\", \"2ms\"] }"));
    }
    if !json.is_object() {
        return duration(json).map(Distribution::Constant);
    }

    let (name, value) = variant(json, OBJECT_NAME, &DISTRIBUTIONS)?;
    Ok(match name {
        "uniform" => {
            let (low, high) = range(duration)(value)?;
            Distribution::Uniform(low, high)
        }
        "exponential" => Distribution::Exponential((TAIL_SCALE.read)(value, context)?),
        "log-normal" => {
            let mut median = Duration::ZERO;
            let mut sigma = 0;
            Keys::read(value, context, |keys| log_normal_keys(&mut median, &mut sigma, keys))?;
            Distribution::LogNormal { median, sigma }
        }
        "pareto" => Distribution::Pareto((TAIL_SCALE.read)(value, context)?),
        other => unreachable!("{other} is not a distribution"),
    })
}

fn write(distribution: &Distribution, cluster: &Topology) -> Value {
    match *distribution {
        Distribution::Constant(span) => json!(duration_text(span)),
        Distribution::Uniform(low, high) => {
            json!({ "uniform": [duration_text(low), duration_text(high)] })
        }
        Distribution::Exponential(mean) => json!({ "exponential": duration_text(mean) }),
        Distribution::LogNormal { mut median, mut sigma } => {
            let keys = |keys: &mut Keys<'_>| log_normal_keys(&mut median, &mut sigma, keys);
            json!({ "log-normal": Keys::write(cluster, keys) })
        }
        Distribution::Pareto(minimum) => json!({ "pareto": duration_text(minimum) }),
    }
}

/// Reads the minimum and the maximum between which each node gets a random value. They are written
/// as `{"uniform": [minimum, maximum]}`, or as a single value that is both.
pub fn value_or_range(
    decode: impl Fn(&Json) -> Decoded<i64>,
) -> impl Fn(&Json) -> Decoded<(i64, i64)> {
    move |json| {
        if !json.is_object() {
            return decode(json).map(|value| (value, value));
        }

        let (_, value) = variant(json, OBJECT_NAME, &[UNIFORM])?;
        range(&decode)(value)
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::time::nanos;

    use super::*;
    use crate::values::DURATION_MAX;

    #[test]
    fn the_largest_allowed_distributions_do_not_overflow_virtual_time() {
        let extremes = [
            Distribution::Constant(DURATION_MAX),
            Distribution::Exponential(TAIL_MAX),
            Distribution::Pareto(TAIL_MAX),
            Distribution::LogNormal { median: TAIL_MAX, sigma: SIGMA_MAX },
        ];
        for distribution in extremes {
            assert!(distribution.upper_bound() >= TAIL_MAX, "{distribution:?}");
            assert!(nanos(distribution.sample(u64::MAX)) < u64::MAX / 2, "{distribution:?}");
        }
    }
}
