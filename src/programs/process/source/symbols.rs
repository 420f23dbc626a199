//! The symbols of a real file. `addr2line`, of binutils, reads them: a library for all their forms
//! would take long to build.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use elara_base::node::StackFrame;
use elara_base::primitives::printable::printable_line;

/// The greatest length of a name or a path, in characters.
const CHARACTERS_MAX: usize = 500;

/// A function that is active at an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Symbol {
    pub function: String,
    /// As `path:number`.
    pub line: Option<String>,
}

/// The functions at each frame's address: the inlined ones, innermost first, and then the function
/// that contains them. Without binutils there are none.
pub(super) fn look_up(frames: &[&StackFrame]) -> Vec<Vec<Symbol>> {
    let mut symbols = vec![Vec::new(); frames.len()];

    for file in frames.iter().map(|frame| &frame.file).collect::<BTreeSet<_>>() {
        let indices: Vec<_> =
            (0..frames.len()).filter(|&index| frames[index].file == *file).collect();

        let mut command = Command::new("addr2line");
        command.args(["--addresses", "--inlines", "--functions", "--demangle", "--exe", file]);
        command.args(indices.iter().map(|&index| format!("{:#x}", frames[index].address)));
        let Ok(output) = command.stdin(Stdio::null()).output() else { break };

        let parsed = parse(&String::from_utf8_lossy(&output.stdout));
        for (index, found) in indices.into_iter().zip(parsed) {
            symbols[index] = found;
        }
    }
    symbols
}

/// Parses the output of `addr2line`: a line for each address, and then two for each function.
fn parse(text: &str) -> Vec<Vec<Symbol>> {
    let symbol = |[function, line]: &[&str; 2]| {
        // `addr2line` prints question marks for an unknown function, file or line.
        if *function == "??" {
            return None;
        }
        let line = line.split(" (discriminator").next().unwrap_or(line);
        let is_known = !line.starts_with("??") && !line.ends_with('?') && !line.ends_with(":0");
        let line = is_known.then(|| printable_line(line, CHARACTERS_MAX));
        Some(Symbol { function: printable_line(function, CHARACTERS_MAX), line })
    };

    let lines: Vec<_> = text.lines().collect();
    let addresses = lines.split(|line| line.starts_with("0x")).skip(1);
    addresses.map(|lines| lines.as_chunks().0.iter().filter_map(symbol).collect()).collect()
}
