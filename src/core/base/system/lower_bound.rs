//! Lower bounds for the values of options, declared with the option.
//!
//! A scenario that breaks a bound is valid and runs, because its author may want to see the effect.
//! But it is usually a mistake, so elara warns about it, and does not blame the system if it is too
//! slow then.

use std::time::Duration;

use crate::system::{LatencyBounds, OptionValue, SystemConfig};

/// A time that an option must exceed, and the consequence if it does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LowerBound {
    /// The value of another option of the system, by its name.
    Option(&'static str, &'static str),
    /// This many round trips between two nodes.
    RoundTrips(u32, &'static str),
    /// This many durable writes, one after the other.
    Syncs(u32, &'static str),
    /// The processor time of this many handlers.
    Handlers(u32, &'static str),
}

/// An option that does not exceed one of its bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooLow {
    /// The name of the option.
    pub option: &'static str,
    /// Its value, or its minimum if it is a range.
    pub value: Duration,
    /// The bound.
    pub bound: LowerBound,
    /// The time that the option must exceed: the value of the bound, or its maximum if it is a
    /// range.
    pub threshold: Duration,
}

impl SystemConfig {
    /// The durations among the options that do not exceed their declared lower bounds, such as a
    /// timeout that is shorter than a round trip. elara warns about them.
    #[must_use]
    #[doc(hidden)]
    pub fn too_low(&self, latencies: LatencyBounds) -> Vec<TooLow> {
        let mut too_low = Vec::new();
        for option in &self.system.options {
            let Some((value, _)) = self.min_and_max(option.name) else { continue };
            for &bound in option.exceeds {
                let threshold = match bound {
                    LowerBound::Option(other, _) => self.min_and_max(other).map(|(_, max)| max),
                    LowerBound::RoundTrips(count, _) => Some(count * latencies.round_trip),
                    LowerBound::Syncs(count, _) => Some(count * latencies.write),
                    LowerBound::Handlers(count, _) => Some(count * latencies.handler),
                };
                if let Some(threshold) = threshold
                    && value <= threshold
                {
                    too_low.push(TooLow { option: option.name, value, bound, threshold });
                }
            }
        }
        too_low
    }

    /// The range of an option that is a duration or a range of durations.
    fn min_and_max(&self, name: &str) -> Option<(Duration, Duration)> {
        match self.value(name)? {
            OptionValue::Duration(duration) => Some((duration, duration)),
            OptionValue::DurationRange(low, high) => Some((low, high)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::{Description, OptionKind, OptionSchema};

    const fn millis(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    fn system_description() -> Description {
        Description {
            options: vec![
                OptionSchema {
                    name: "timeout",
                    kind: OptionKind::DurationRange(millis(30), millis(60)),
                    about: "how long a node waits",
                    exceeds: &[
                        LowerBound::Option("pause", "nobody waits long enough"),
                        LowerBound::RoundTrips(2, "no answer comes in time"),
                    ],
                },
                OptionSchema {
                    name: "pause",
                    kind: OptionKind::Duration(millis(10)),
                    about: "how long a node is silent",
                    exceeds: &[],
                },
            ],
            ..Description::new("waiting")
        }
    }

    #[test]
    fn an_option_is_compared_with_other_options_and_with_the_network() {
        let found = |pause: u64, round_trip: u64| {
            let options = vec![("pause".to_owned(), OptionValue::Duration(millis(pause)))];
            let latencies =
                LatencyBounds { round_trip: millis(round_trip), ..LatencyBounds::default() };
            let too_low = SystemConfig::new(&system_description().into(), options, Vec::new())
                .too_low(latencies);
            too_low.iter().map(|low| (low.option, low.value, low.threshold)).collect::<Vec<_>>()
        };

        assert_eq!(found(29, 14), []);
        assert_eq!(found(30, 14), [("timeout", millis(30), millis(30))]);
        assert_eq!(found(29, 15), [("timeout", millis(30), millis(30))]);
        assert_eq!(found(40, 20).len(), 2);
    }
}
