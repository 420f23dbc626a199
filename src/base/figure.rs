//! Measurements that a checker makes of a run, besides its verdict.

use std::fmt;
use std::time::Duration;

use serde::{Serialize, Serializer};

use crate::primitives::time::nanos;
use crate::words::format_duration;

/// A measurement of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Figure {
    /// Its name, in kebab-case. The name of a time ends in `-ns`, which is its unit in JSON.
    pub name: &'static str,
    /// Its value.
    pub value: FigureValue,
}

/// The value of a [`Figure`]. In JSON it is a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FigureValue {
    /// A number of things.
    Count(u64),
    /// The first count for each of the second, which is not 0.
    Ratio(u64, u64),
    /// A span of virtual time.
    Time(Duration),
}

impl fmt::Display for FigureValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Count(count) => write!(f, "{count}"),
            Self::Ratio(count, per) => {
                let hundredths = count * 100 / per;
                write!(f, "{}.{:02}", hundredths / 100, hundredths % 100)
            }
            Self::Time(span) => f.write_str(&format_duration(span)),
        }
    }
}

impl Serialize for FigureValue {
    #[allow(clippy::cast_precision_loss, reason = "a run has far fewer than 2^52 events")]
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match *self {
            Self::Count(count) => serializer.serialize_u64(count),
            Self::Ratio(count, per) => serializer.serialize_f64(count as f64 / per as f64),
            Self::Time(span) => serializer.serialize_u64(nanos(span)),
        }
    }
}
