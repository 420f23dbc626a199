//! Decides how the writes to other nodes are cut into TCP segments.
//!
//! A read may return any part of what was written, and a parser must cope with that. But each
//! segment is an event of the simulation, so only some seeds pay for small ones.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Purpose, Stream};

/// Of this many consecutive seeds, one has cold connections and one cuts at random.
const SEEDS_PER_GROUP: u64 = 8;

/// The first cuts of a process are certain, so that a short test has some. After each this many,
/// they get rarer, down to one segment in `CUT_ONE_IN_MAX`.
const CUTS_PER_STEP: u64 = 4;
const CUT_ONE_IN_MAX: u64 = 16;

/// Most cuts are this close to one end of the data, where lengths and delimiters are.
const EDGE_BYTES: u64 = 8;

/// The way in which all nodes of a run cut their writes.
pub(super) enum Segmentation {
    /// Segments are as large as possible, as on a connection with a wide congestion window.
    Warm,
    /// Each flight begins with one Ethernet packet, and its segments double, as in elara's kernel.
    Cold,
    /// As `Warm`, but some segments end at a random byte, even in a short message.
    Random { random: Box<Stream>, cuts: u64 },
}

impl Segmentation {
    /// The choice is drawn for a group of seeds, so that no range of seeds lacks a way by chance.
    pub fn new(seed: u64, node: NodeId) -> Self {
        let mut of_group = Stream::new(seed / SEEDS_PER_GROUP, Purpose::Segments, 0, 0);
        match seed.wrapping_add(of_group.below(SEEDS_PER_GROUP)) % SEEDS_PER_GROUP {
            0 => Self::Cold,
            1 => {
                let random = Stream::new(seed, Purpose::Segments, 1, node.0.into());
                Self::Random { random: Box::new(random), cuts: 0 }
            }
            _ => Self::Warm,
        }
    }

    /// The number of bytes after which the next segment must end, if `unsent` are ready.
    #[inline]
    pub fn cut(&mut self, unsent: u64) -> Option<usize> {
        let Self::Random { random, cuts } = self else { return None };
        if unsent < 2 || !random.one_in(CUT_ONE_IN_MAX.min(1 + *cuts / CUTS_PER_STEP)) {
            return None;
        }

        *cuts += 1;
        let places = unsent - 1;
        let length = match random.below(3) {
            0 => 1 + random.below(places.min(EDGE_BYTES)),
            1 => places - random.below(places.min(EDGE_BYTES)),
            _ => 1 + random.below(places),
        };
        Some(length as usize)
    }
}
