//! Consistency levels, and the anomalies that each of them forbids.
//!
//! A level consists of an isolation (the forbidden cycles of dependencies between transactions) and
//! an additional order (none, the order of each process, or real time). Adya defines isolations by
//! the phenomena that they proscribe; Elle adds anomalies that need no cycle, and the `strong`
//! variants. There are no predicate reads here: each read names its key. So repeatable read forbids
//! the same cycles as serializability.
//!
//! Sources: Adya 1999, chapters 3 and 4; Cerone, Bernardi and Gotsman 2015 (INT); Cerone and
//! Gotsman 2016, theorem 9 (snapshot isolation); Daudjee and Salem 2004 and 2006 (strong session);
//! Kingsbury and Alvaro, VLDB 2020; the graph of jepsen.io/consistency as of Elle's
//! `consistency_model.clj`.

mod models;

/// The cycles that a level forbids, from the weakest isolation to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Isolation {
    /// Cycles of write-write dependencies (G0).
    ReadUncommitted,
    /// Also cycles of information flow (G1c), and aborted and intermediate reads.
    ReadCommitted,
    /// Also lost updates. Without cursors, a transaction that reads a key and then writes it counts
    /// as one that held a cursor.
    CursorStability,
    /// Also cycles without two adjacent anti-dependencies.
    Snapshot,
    /// Also all other cycles. As in Elle, this level allows the anomaly `internal` (a transaction
    /// that contradicts itself), although snapshot isolation forbids it.
    RepeatableRead,
    /// All anomalies.
    Serializable,
}

/// The order between transactions that counts in addition to their dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Order {
    /// None.
    Free,
    /// The order in which each process executed its transactions.
    Session,
    /// Real time: a transaction that completed before another was invoked comes first.
    RealTime,
}

/// A consistency level, by name: one of [`CONSISTENCIES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Consistency {
    /// The level's name, in kebab-case, as in Elle.
    pub name: &'static str,
    /// The guarantee, in one sentence.
    pub about: &'static str,
    pub(super) isolation: Isolation,
    pub(super) order: Order,
}

/// All levels, from the weakest isolation to the strongest.
pub const CONSISTENCIES: &[Consistency] = &[
    Consistency {
        name: "read-uncommitted",
        about: "Writes of transactions are not interleaved (PL-1); a write is newer than what its \
            transaction read.",
        isolation: Isolation::ReadUncommitted,
        order: Order::Free,
    },
    Consistency {
        name: "strong-session-read-uncommitted",
        about: "Read uncommitted, in an order that agrees with each process.",
        isolation: Isolation::ReadUncommitted,
        order: Order::Session,
    },
    Consistency {
        name: "strong-read-uncommitted",
        about: "Read uncommitted, in an order that agrees with real time.",
        isolation: Isolation::ReadUncommitted,
        order: Order::RealTime,
    },
    Consistency {
        name: "read-committed",
        about: "Only final values of committed transactions are read, and no information flows in \
            a circle (PL-2).",
        isolation: Isolation::ReadCommitted,
        order: Order::Free,
    },
    Consistency {
        name: "strong-session-read-committed",
        about: "Read committed, in an order that agrees with each process.",
        isolation: Isolation::ReadCommitted,
        order: Order::Session,
    },
    Consistency {
        name: "strong-read-committed",
        about: "Read committed, in an order that agrees with real time.",
        isolation: Isolation::ReadCommitted,
        order: Order::RealTime,
    },
    Consistency {
        name: "cursor-stability",
        about: "Read committed; no two transactions read the same version of a key and then write \
            the key (PL-CS).",
        isolation: Isolation::CursorStability,
        order: Order::Free,
    },
    Consistency {
        name: "snapshot-isolation",
        about: "Each transaction reads one snapshot; of two that write the same object, one sees \
            the other (PL-SI).",
        isolation: Isolation::Snapshot,
        order: Order::Free,
    },
    Consistency {
        name: "strong-session-snapshot-isolation",
        about: "Snapshot isolation; a snapshot contains all earlier transactions of the process.",
        isolation: Isolation::Snapshot,
        order: Order::Session,
    },
    Consistency {
        name: "strong-snapshot-isolation",
        about: "Snapshot isolation; a snapshot contains all transactions that ended before its \
            transaction began.",
        isolation: Isolation::Snapshot,
        order: Order::RealTime,
    },
    Consistency {
        name: "repeatable-read",
        about: "Serializable for reads of single objects (PL-2.99).",
        isolation: Isolation::RepeatableRead,
        order: Order::Free,
    },
    Consistency {
        name: "serializable",
        about: "All transactions seem to be executed one after the other (PL-3).",
        isolation: Isolation::Serializable,
        order: Order::Free,
    },
    Consistency {
        name: "strong-session-serializable",
        about: "Serializable, in an order that agrees with each process.",
        isolation: Isolation::Serializable,
        order: Order::Session,
    },
    Consistency {
        name: "strict-serializable",
        about: "Serializable, in an order that agrees with real time (PL-SS).",
        isolation: Isolation::Serializable,
        order: Order::RealTime,
    },
];

impl Consistency {
    /// The level with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        CONSISTENCIES.iter().find(|level| level.name == name)
    }

    /// Whether the level forbids this anomaly.
    #[must_use]
    pub fn forbids(&self, anomaly: &str) -> bool {
        // A cycle with a suffix is forbidden only if the level includes that order.
        let (kind, order) = if let Some(kind) = anomaly.strip_suffix("-realtime") {
            (kind, Order::RealTime)
        } else if let Some(kind) = anomaly.strip_suffix("-process") {
            (kind, Order::Session)
        } else {
            (anomaly, Order::Free)
        };

        let forbidden = match kind {
            // Even the weakest level forbids G0. The others leave no reliable order of versions, so
            // the history satisfies no level.
            "G0" | "duplicate-elements" | "cyclic-versions" | "garbage-read" => true,
            "G1a" | "G1b" | "G1c" | "incompatible-order" | "dirty-update" | "future-read" => {
                self.isolation >= Isolation::ReadCommitted
            }
            "lost-update" => self.isolation >= Isolation::CursorStability,
            "G-single" | "G-nonadjacent" => self.isolation >= Isolation::Snapshot,
            "G2-item" => self.isolation >= Isolation::RepeatableRead,
            "internal" => matches!(self.isolation, Isolation::Snapshot | Isolation::Serializable),
            _ => false,
        };
        forbidden && order <= self.order
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn level(name: &str) -> &'static Consistency {
        Consistency::named(name).expect("the level is known")
    }

    #[test]
    fn levels_forbid_the_anomalies_of_adya_and_elle() {
        let table = [
            (
                "read-uncommitted",
                "G0 duplicate-elements",
                "G1a G1c G-single G2-item internal G0-process",
            ),
            (
                "read-committed",
                "G0 G1a G1b G1c dirty-update",
                "G-single lost-update internal G1c-process",
            ),
            ("cursor-stability", "G1c lost-update", "G-single internal G1c-process"),
            ("strong-session-read-committed", "G1c-process G0", "G1c-realtime G-single-process"),
            (
                "snapshot-isolation",
                "G-single G-nonadjacent lost-update internal G1a",
                "G2-item G-single-process",
            ),
            (
                "strong-session-snapshot-isolation",
                "G-nonadjacent-process",
                "G2-item G-single-realtime",
            ),
            (
                "repeatable-read",
                "G-single G-nonadjacent G2-item lost-update",
                "internal G2-item-process",
            ),
            (
                "serializable",
                "G2-item G-nonadjacent internal lost-update",
                "G2-item-process G0-realtime",
            ),
            ("strong-session-serializable", "G2-item-process G2-item", "G2-item-realtime"),
            ("strict-serializable", "G2-item-realtime G-single-process G0 internal", "G3"),
        ];
        for (name, forbidden, allowed) in table {
            for anomaly in forbidden.split(' ') {
                assert!(level(name).forbids(anomaly), "{name} forbids {anomaly}");
            }
            for anomaly in allowed.split(' ') {
                assert!(!level(name).forbids(anomaly), "{name} allows {anomaly}");
            }
        }
    }

    #[test]
    fn names_are_unique_and_unknown_ones_are_not_found() {
        for level in CONSISTENCIES {
            assert_eq!(Consistency::named(level.name), Some(level));
        }
        assert_eq!(Consistency::named("linearizable"), None);
    }
}
