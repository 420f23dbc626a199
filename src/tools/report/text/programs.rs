//! The fields of a report with the last output of a broken program, the coverage points that
//! programs have not reached, and the measurements of the checkers.

use elara_base::node::{StackFrame, Symptoms, ThreadBacktrace};
use elara_base::words::join_list;
use elara_run::report::{NodeSymptoms, RunReport, RunVerdict};

use crate::text::{Page, span};

/// The number of unreached coverage points that a report names unless it is verbose.
const COVERAGE_POINTS_MAX: usize = 5;

/// The nodes that have ended or are silent. The nodes run the same program, so only a verbose
/// report has the lines of them all.
pub(super) fn symptoms(run: &RunReport, is_verbose: bool, page: &mut Page) {
    let mut nodes: Vec<&NodeSymptoms> = run.symptoms.iter().collect();
    // In a partition, it is normal that a node is silent and has logged no error.
    if run.verdict == RunVerdict::Ok && !is_verbose {
        nodes.retain(|node| !node.symptoms.standard_error.is_empty());
    }

    // A node that has ended comes first, because it may be the reason why the others are silent.
    let last_exit = |node: &str| {
        let mut exits =
            run.overview.health.downtimes().iter().filter(|downtime| downtime.is_exit());
        exits.rfind(|downtime| run.overview.name(downtime.node) == node)
    };
    nodes.sort_by_key(|NodeSymptoms { node, symptoms }| {
        (last_exit(node).is_none(), symptoms.standard_error.is_empty())
    });
    let (shown, others) = nodes.split_at(if is_verbose { nodes.len() } else { nodes.len().min(1) });

    for NodeSymptoms { node, symptoms } in shown {
        let Symptoms { state, standard_error, hint, threads, .. } = symptoms;
        let restart = last_exit(node).map(|exit| exit.to.as_nanos());
        let is_restarted =
            run.overview.host().is_supervised && restart.is_some_and(|at| at < run.virtual_ns);
        let state = match restart {
            Some(at) if is_restarted => format!("exited, and was restarted at {}", span(at)),
            _ => state.clone(),
        };

        let intro = match standard_error[..] {
            [] if run.overview.host().is_black_box() => "",
            _ if is_restarted => "From its log:",
            _ if run.overview.host().is_black_box() => "From the end of its log:",
            [] => "It wrote nothing to standard error.",
            _ => "From the end of its standard error:",
        };
        page.wrapped_field("Node", &format!("{node} {state}. {intro}"));
        for line in standard_error {
            page.line(&format!("| {line}"));
        }
        page.wrapped_line(hint);

        let threads = if run.verdict == RunVerdict::Ok && !is_verbose { &[] } else { &threads[..] };
        for ThreadBacktrace { state, backtrace } in threads {
            page.line(state);
            for frame in backtrace {
                page.line(&frame_line(frame));
            }
        }
    }

    if !others.is_empty() {
        let names = join_list(others.iter().map(|other| other.node.clone()).collect());
        page.wrapped_line(&format!("-v also shows {names}."));
    }
}

fn frame_line(StackFrame { file, address, is_guess, source }: &StackFrame) -> String {
    let location = source.clone().unwrap_or_else(|| format!("{file}+{address:#x}"));
    format!("  at {location}{}", if *is_guess { " (probably)" } else { "" })
}

/// The measurements of the checkers.
pub(super) fn figures(run: &RunReport, page: &mut Page) {
    let lines = run.figures.iter().map(|(name, value)| {
        format!("{}: {value}", name.trim_end_matches("-ns").replace('-', " "))
    });
    page.field_lines("Figures", &lines.collect::<Vec<_>>());
}

/// The coverage points that programs have declared, and that the run has not reached.
pub(super) fn unreached_coverage_points(run: &RunReport, page: &mut Page) {
    if !run.overview.has_declared_coverage_points || run.never_reached.is_empty() {
        return;
    }

    let (shown, others) =
        run.never_reached.split_at(run.never_reached.len().min(COVERAGE_POINTS_MAX));
    let more = match others.len() {
        0 => String::new(),
        count => format!(", and {count} more (-v shows all)"),
    };
    page.wrapped_field("Coverage", &format!("never reached: {}{more}", shown.join(", ")));
}
