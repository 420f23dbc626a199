//! The kinds of work that the key-value store does, and the arguments of one measurement.

use std::time::Duration;

/// One kind of work. Half of its operations are reads, and each begins on a random node.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// Its name on the command line.
    pub name: &'static str,
    pub nodes: u8,
    /// The nodes to which the primary sends each write.
    pub backups: u8,
    /// Whether it sends to all of them at once, and not to one after the other.
    pub is_concurrent: bool,
    pub keeps_connections: bool,
    /// The bytes that follow the number of each value.
    pub value_bytes: usize,
    pub clients: u8,
    pub keys: u8,
    /// The time between two operations of a client.
    pub pause: Duration,
}

const FRESH: Shape = Shape {
    name: "fresh",
    nodes: 3,
    backups: 2,
    is_concurrent: false,
    keeps_connections: false,
    value_bytes: 0,
    clients: 3,
    keys: 3,
    pause: Duration::ZERO,
};
const POOLED: Shape = Shape { name: "pooled", keeps_connections: true, ..FRESH };
const FIVE: Shape = Shape { nodes: 5, backups: 4, ..POOLED };

/// The default pause of `elara-tokio` is 50 ms, and that of a scenario file is 20 ms.
const SHAPES: [Shape; 8] = [
    FRESH,
    POOLED,
    Shape { name: "large", value_bytes: 16 << 10, ..FIVE },
    Shape { name: "concurrent", is_concurrent: true, clients: 20, keys: 20, ..FIVE },
    Shape { name: "pause-5", pause: Duration::from_millis(5), ..FRESH },
    Shape { name: "pause-20", pause: Duration::from_millis(20), ..FRESH },
    Shape { name: "pause-50", pause: Duration::from_millis(50), ..FRESH },
    Shape { name: "100-nodes", nodes: 100, pause: Duration::from_millis(50), ..FRESH },
];

impl Shape {
    pub fn named(name: &str) -> Self {
        let shape = SHAPES.into_iter().find(|shape| shape.name == name);
        shape.unwrap_or_else(|| panic!("no shape `{name}`: {:?}", SHAPES.map(|shape| shape.name)))
    }
}

/// The runs of one measurement.
#[derive(Clone, Copy)]
pub struct Runs {
    /// They have the seeds from 1 to this one.
    pub seeds: u64,
    /// The virtual duration of each.
    pub length: Duration,
}

impl Runs {
    pub fn parse(seeds: &str, millis: &str) -> Self {
        let number = |word: &str| word.parse().expect("a whole number");
        Self { seeds: number(seeds), length: Duration::from_millis(number(millis)) }
    }

    /// Calls `run` with each seed, and prints the sum of the operations that it returns.
    pub fn print_operations(self, run: impl FnMut(u64) -> u64) {
        println!("{}", (1..=self.seeds).map(run).sum::<u64>());
    }
}
