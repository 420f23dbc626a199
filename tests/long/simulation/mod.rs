//! Random faults, ordered links and your own nodes, over many runs.

mod nemesis;
mod ordered_links;
mod own_nodes;
