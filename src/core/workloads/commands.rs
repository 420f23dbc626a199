//! Any command as a client of real servers, such as `pytest`. Its host judges the exit code.

use elara_base::history::{Function, functions};

use crate::Workload;

/// The workload `commands`.
pub static COMMANDS: Workload = Workload {
    functions: &[(&Function::new(functions::RUN, "Runs the command to its end."), 1)],
    ..Workload::new(
        "commands",
        "Real servers whose clients are any commands; each must exit with 0.",
    )
};
