//! Published libraries open their own sockets and files in a node.

#[path = "../../docs/examples/services/counterexample.rs"]
mod counterexample;
mod ledger;
mod probes;
#[path = "../../docs/examples/services/repeated.rs"]
mod repeated;
