//! The text of a workload, for `elara explain`.

use elara_report::text::wrapped;
use elara_workloads::Workload;

/// Describes a workload's functions and consistency levels, in paragraphs with indented lines.
pub fn describe(workload: &Workload, program: &str, width: usize) -> String {
    let row = |name: String, about: &str| {
        format!("  {name}\n      {}\n", wrapped(about, width - 6).join("\n      "))
    };

    let mut text = "Functions, with a request and its result:\n".to_owned();
    for function in workload.all_functions() {
        let weight = workload.functions.iter().find(|(drawn, _)| drawn.name == function.name);
        let weight = weight.map(|(_, weight)| format!(" (weight {weight})")).unwrap_or_default();
        text += &row(format!("{}{weight}", function.name), function.about);
        let [request, result] = function.example;
        if !request.is_empty() {
            text += &format!("      {request} -> {result}\n");
        }
    }

    let levels = (workload.levels)();
    let default_of_runs = workload.default_level();
    if !levels.is_empty() {
        text += "\nConsistency levels:\n";
    }
    for (index, level) in levels.iter().enumerate() {
        let bound = if level.bound.is_some() { "=DURATION" } else { "" };
        let is_default_of_runs = Some(*level) == default_of_runs;
        // Recorded histories default to the first level if it suits them. Runs may have another.
        let default = match (is_default_of_runs, index) {
            (true, 0) => " (the default)",
            (true, _) => " (the default of runs)",
            (false, 0) => " (the default of recorded histories)",
            _ => "",
        };
        let only = if workload.drawn_functions().all(|function| level.judges(function.name)) {
            String::new()
        } else {
            format!(" Only for {}.", level.functions.join(" and "))
        };
        text += &row(format!("{}{bound}{default}", level.name), &format!("{}{only}", level.about));
    }

    let name = workload.name;
    text += &format!("\nIn a scenario:\n\n  \"workload\": \"{name}\"");
    if !levels.is_empty() {
        text += &format!("\n\nCheck a history with\n\n  {program} check HISTORY --model {name}");
    }
    text
}
