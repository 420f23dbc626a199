//! The ways in which a disk can misbehave.

use elara_base::primitives::random::Probability;

/// The effects of a disk fault while it lasts. `None` means: no such effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFault {
    /// A sync returns an error, and the unsynced pages are dropped.
    pub sync_failure: Option<Probability>,
    /// A sync returns success, but makes nothing durable.
    pub lying_sync: Option<Probability>,
    /// A read returns an error.
    pub read_error: Option<Probability>,
    /// A write returns an error.
    pub write_error: Option<Probability>,
    /// Whether writes that need space return an error.
    pub full: Option<bool>,
    /// The factor by which operations are slower.
    pub slower: Option<u32>,
    /// Whether operations block until the fault ends.
    pub stalled: Option<bool>,
    /// The number of random bits of the durable data that flip when the fault begins.
    pub bit_rot: Option<u32>,
    /// A write goes to another sector of the same file.
    pub misdirected_write: Option<Probability>,
    /// The number of random sectors that become unreadable when the fault begins, until they are
    /// written again.
    pub latent_sectors: Option<u32>,
}

/// `None` is less than any `Some`, so `chance > NEVER` means that an effect is set and possible.
const NEVER: Option<Probability> = Some(Probability::NEVER);

impl DiskFault {
    pub(crate) fn has_lying_sync(&self) -> bool {
        self.lying_sync > NEVER
    }

    /// Whether it may silently lose or change durable data.
    pub(crate) fn breaks_durability(&self) -> bool {
        self.has_lying_sync() || self.silent_damage().next().is_some()
    }

    /// The names of the ways in which it silently changes durable data.
    pub(crate) fn silent_damage(&self) -> impl Iterator<Item = &'static str> + use<> {
        let kinds = [
            ("misdirected-write", self.misdirected_write > NEVER),
            ("bit-rot", self.bit_rot > Some(0)),
            ("latent-sectors", self.latent_sectors > Some(0)),
        ];
        kinds.into_iter().filter(|(_, is_possible)| *is_possible).map(|(name, _)| name)
    }

    /// Whether the node may get errors.
    pub(crate) fn reports_errors(&self) -> bool {
        [self.sync_failure, self.read_error, self.write_error].iter().any(|&chance| chance > NEVER)
            || self.full == Some(true)
    }
}
