//! Lets power fail at every step of a command or a scenario, checks each state that it can leave, and groups the failures.

pub mod report;
