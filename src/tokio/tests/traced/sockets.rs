//! The sockets of a traced node have the results of Linux.

use crate::differential::{Host, expect_as_on_linux, expect_sequences};
use crate::socket_calls::{Sockets, known_sequences};

#[test]
fn calls_have_the_results_of_linux() {
    expect_sequences::<Sockets>(Host::Traced, &known_sequences());
    expect_as_on_linux::<Sockets>(Host::Traced, effort::sample_size(200, 10_000));
}
