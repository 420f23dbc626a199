//! The format of scenarios, on many random and changed files.

mod scenario_format;
