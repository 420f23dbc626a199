//! The cumulative distribution of each main time of a sweep, with one curve for each setting.

use elara_checkers::metrics::named::{MetricDistribution, MetricUnit};
use elara_explore::summary::SweepReport;

use crate::plot::{Axis, Panel, Plot, series_class};
use crate::sweep::distributions::{SweptMetric, main_metrics, setting_label, varied_paths};
use crate::text::span;

/// All runs, on the vertical axis.
const WHOLE: u64 = 1_000;

/// The plot of some sweeps: of several settings, of several scenarios, or of one.
#[must_use]
pub fn of_sweeps(sweeps: &[SweepReport]) -> String {
    let mut scenarios: Vec<&str> = sweeps.iter().map(|sweep| sweep.scenario.as_str()).collect();
    scenarios.dedup();
    let subtitle = sweeps.first().map(|first| match varied_paths(first) {
        paths if paths.is_empty() => format!("seeds {}", first.seeds),
        paths => format!("seeds {}, for each value of {paths}", first.seeds),
    });
    let mut plot = Plot::new(&scenarios.join(", "), &subtitle.unwrap_or_default());

    let name = |sweep: &SweepReport| match scenarios.len() {
        _ if sweeps.iter().any(|other| other.system != sweep.system) => {
            format!("{}/{} {}", sweep.system, sweep.scenario, setting_label(sweep))
        }
        1 if !sweep.setting.is_empty() => setting_label(sweep),
        _ => format!("{} {}", sweep.scenario, setting_label(sweep)),
    };
    let names: Vec<String> = sweeps.iter().map(name).collect();
    if names.len() > 1 {
        plot.legend(&names);
    }

    let empty_height = plot.bottom;
    let mut has_lower_bounds = false;
    // One panel for each main metric that is a time, with a curve for each sweep.
    for swept @ SweptMetric { key, label, .. } in &main_metrics(sweeps) {
        let curves = sweeps
            .iter()
            .enumerate()
            .filter_map(|(index, sweep)| Some((index, sweep.metrics.get(key)?)));
        let ends = curves
            .clone()
            .flat_map(|(_, runs)| [0, 100].map(|percent| runs.percentile_measurement(percent)));
        let times = ends.filter(|end| end.unit == MetricUnit::Nanoseconds).map(|end| end.value);
        let Some((min, max)) = times.clone().min().zip(times.max()) else { continue };

        let x = if min > 0 && max / min >= 20 {
            Axis::logarithmic(min, max, span)
        } else {
            Axis::linear(max.saturating_add(max / 20), 10, span)
        };
        let y = Axis::linear(WHOLE, 5, |share| format!("{}%", share * 100 / WHOLE));
        let among = if swept.is_partial(sweeps) { ", among those that have one" } else { "" };
        let title = format!("{label}: the share of runs with at most this time{among}");
        let panel = plot.panel(&title, x, y, 200);

        for (index, runs) in curves {
            has_lower_bounds |= runs.lower_bounds() > 0;
            for (path, kind) in staircase_paths(runs, &panel).iter().zip(["curve", "curve open"]) {
                plot.canvas.path(path, &format!("{kind} {}", series_class(index)), &names[index]);
            }
        }
    }

    if has_lower_bounds {
        plot.line(
            ("step dim", 13),
            "Dotted: the true times may be longer, because the run or its faults ended first.",
        );
    } else if plot.bottom == empty_height {
        plot.line(("step", 13), "No run has measured a time.");
    }
    plot.into_svg("The cumulative distributions of the metrics over all seeds.")
}

/// The staircase of a cumulative distribution, as two SVG paths: one for the exact values, and one
/// for those that are only lower bounds.
fn staircase_paths(all: &MetricDistribution, panel: &Panel) -> [String; 2] {
    let mut paths = [String::new(), String::new()];
    let mut last_x = panel.x(all.percentile_measurement(0).value);
    let mut last_y = panel.y(0);
    let mut seen = 0_u64;

    for (measured, runs) in all.buckets() {
        seen = seen.saturating_add(runs);
        let x = panel.x(measured.value);
        let y = panel.y(seen.saturating_mul(WHOLE) / all.runs().max(1));

        let path = &mut paths[usize::from(measured.is_lower_bound)];
        if path.is_empty() {
            *path = format!("M{last_x} {last_y}");
        }
        if (x, y) != (last_x, last_y) {
            *path += &format!("H{x}V{y}");
        }
        last_x = x;
        last_y = y;
    }
    paths
}
