//! The behaviour of each node's disk, clock and processor.

use elara_base::primitives::file_system::FileSystem;
use elara_simulation::world::options::{ClockOptions, CpuOptions, DiskOptions, Limits};
use serde_json::json;

use crate::codec::{Codec, DURATION, FLAG, Named, ORDINAL, PROBABILITY, SIZE, word};
use crate::distribution::{DISTRIBUTION, value_or_range};
use crate::keys::{Keys, Object};
use crate::schema::{self, reference};
use crate::values::{integer, signed_duration, signed_duration_text};

/// The maximal drift, in parts per million: a clock that runs at one and a half times the true
/// speed.
pub const DRIFT_MAX: i64 = 500_000;

const OFFSET_RANGE: Codec<(i64, i64)> = Codec::new(
    || schema::value_or_range(reference("signed-duration")),
    |json, _| value_or_range(signed_duration)(json),
    |(low, high), _| {
        let bounds = [signed_duration_text(*low), signed_duration_text(*high)];
        json!({ "uniform": bounds })
    },
);

const DRIFT_RANGE: Codec<(i64, i64)> = Codec::new(
    || schema::value_or_range(schema::number("integer", -DRIFT_MAX, DRIFT_MAX)),
    |json, _| value_or_range(integer(-DRIFT_MAX..=DRIFT_MAX))(json),
    |(low, high), _| json!({ "uniform": [low, high] }),
);

impl Named for FileSystem {
    const TYPE_NAME: &'static str = "file system";
    const NAMES: &'static [(&'static str, Self)] =
        &[(Self::Ext4.name(), Self::Ext4), (Self::Posix.name(), Self::Posix)];
}

impl Object for DiskOptions {
    fn blank() -> Self {
        Self::default()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the disk", "How long operations take, and what a power failure leaves.");
        keys.key("access", "how long a read or a write takes; default 0s")
            .defaulted(&mut self.access, DISTRIBUTION);
        keys.key("sync", "how long an fsync takes; default 0s")
            .defaulted(&mut self.sync, DISTRIBUTION);
        keys.key("capacity", "bytes on the disk; no limit if left out")
            .optional(&mut self.capacity, SIZE);

        keys.publish(|context| self.file_system = context.system().file_system);
        keys.key(
            "file-system",
            "the rules for unsynced changes; default `ext4` for programs and \
            services on tokio, else `posix`",
        )
        .synonyms(&["filesystem", "fs", "model"])
        .defaulted(&mut self.file_system, word());

        // The default of `tearing` depends on the file system.
        keys.publish(|_| self.tearing = Self::of(self.file_system).tearing);
        keys.key(
            "survival",
            "the odds in favour of unsynced data in a power failure: with 0 none survive, with 1 \
             all; default 0.5",
        )
        .defaulted(&mut self.survival, PROBABILITY);
        keys.key(
            "tearing",
            "the chance that a power failure tears one of the unsynced sectors; default 0 on \
             `ext4`, 0.5 on `posix`",
        )
        .defaulted(&mut self.tearing, PROBABILITY);
    }
}

impl Object for ClockOptions {
    fn blank() -> Self {
        Self::default()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object(
            "the clock",
            "The errors of the clocks; each node draws its own. Default: none.",
        );
        keys.key("offset", "the error of a wall clock at the start")
            .defaulted(&mut self.offset, OFFSET_RANGE);
        keys.key("drift-ppm", "the drift of a clock, in parts per million")
            .defaulted(&mut self.drift_ppm, DRIFT_RANGE);
        keys.key("bound", "the error bound that a clock states; a correct one if left out")
            .optional(&mut self.bound, DURATION);
        keys.key("reset-on-boot", "whether each boot draws a new offset; default false")
            .defaulted(&mut self.reset_on_boot, FLAG);
    }
}

impl Object for CpuOptions {
    fn blank() -> Self {
        Self::default()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the processor", "How long a node computes. Default: no time at all.");
        keys.key("handler", "how long each handler keeps its node busy")
            .defaulted(&mut self.handler, DURATION);
        keys.key("fifo-tasks", "whether async tasks run in tokio's plain order, whatever the seed")
            .omit_default(&mut self.fifo_tasks, FLAG);
    }
}

impl Object for Limits {
    fn blank() -> Self {
        Self::default()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the limits", "The budget of a run. Default: derived from the scenario.");
        keys.key("events", "the number of events of a run").optional(&mut self.events, ORDINAL);
        keys.key(
            "pace",
            "the number of events in a second of virtual time, unless `events` is given",
        )
        .optional(&mut self.pace, ORDINAL);
        keys.key("memory", "the estimated memory for undelivered messages and queued events")
            .optional(&mut self.memory, SIZE);
        keys.key("trace", "the number of events in a trace").optional(&mut self.trace, ORDINAL);
    }
}
