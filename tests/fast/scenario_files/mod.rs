//! The format of scenarios, with its schema, errors and warnings.

mod limits;
mod saved_forms;
mod scenario_errors;
mod scenario_format;
mod scenario_in_code;
mod warnings;
