//! The pages of `--report`: one HTML file that needs no other file.
//!
//! The script and the style are the files in `page/` (`page/main.js` says how to call them). The
//! data is compressed JSON: events repeat the same fields and texts, so compression makes it about
//! ten times smaller.

mod figures;
mod heading;

use base64::prelude::{BASE64_STANDARD, Engine};
use elara_base::primitives::sorted::SortedSet;
use elara_base::words::Sentence;
use elara_explore::summary::SweepReport;
use elara_history_check::{CheckReport, OperationReport};
use elara_run::report::RunReport;
use miniz_oxide::deflate::compress_to_vec_zlib;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

use crate::animation::Animation;
use crate::compare::{self, Comparison, Divergence};
use crate::page::figures::Figure;
pub use crate::page::heading::Heading;
use crate::scene::{Rank, Scene, SceneEvent};
use crate::sweep::distributions::{all_metrics, cells, settings_table};
use crate::text::WIDTH;
use crate::trace::{EXACT_INTEGER_MAX, Record};
use crate::{diagram, metrics, plot};

const TEMPLATE: &str = include_str!("page/page.html");
pub(crate) const STYLE: &str = include_str!("page/style.css");

/// The modules of the script, each after those that it imports.
pub(crate) const MODULES: [&str; 23] = [
    include_str!("page/dom.js"),
    include_str!("page/data.js"),
    include_str!("page/layout.js"),
    include_str!("page/bands.js"),
    include_str!("page/lanes.js"),
    include_str!("page/arrows.js"),
    include_str!("page/picture.js"),
    include_str!("page/claims.js"),
    include_str!("page/state.js"),
    include_str!("page/search.js"),
    include_str!("page/details.js"),
    include_str!("page/dots.js"),
    include_str!("page/inspector.js"),
    include_str!("page/player.js"),
    include_str!("page/history.js"),
    include_str!("page/head.js"),
    include_str!("page/filter.js"),
    include_str!("page/help.js"),
    include_str!("page/steps.js"),
    include_str!("page/run.js"),
    include_str!("page/others.js"),
    include_str!("page/compare.js"),
    include_str!("page/main.js"),
];

/// The end of all JSON keys whose value is a seed: `seed` and `first-seed`.
const SEED_KEY_SUFFIX: &str = "seed\":";

/// The maximal number of operations on the page of a recorded history, besides those that are
/// evidence.
const OPERATIONS_MAX: usize = 20_000;

/// Higher levels take longer, and save little.
const COMPRESSION_LEVEL: u8 = 6;

/// The data of a page.
pub trait PageData: Serialize {
    /// Its verdicts, which the page shows even without its script.
    fn headings(&self) -> Vec<Heading>;
}

/// The data of the page of a run.
pub struct RunPage<'a> {
    /// The report, as `--format json` prints it.
    pub run: &'a RunReport,
    /// The scene.
    pub scene: &'a Scene,
    /// The scenario, as a file.
    pub scenario: &'a str,
}

impl PageData for RunPage<'_> {
    fn headings(&self) -> Vec<Heading> {
        vec![Heading::of_run(self.run, self.scene)]
    }
}

impl Serialize for RunPage<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct SceneData<'a> {
            #[serde(flatten)]
            scene: &'a Scene,
            events: Vec<Record>,
        }
        #[derive(Serialize)]
        struct Data<'a> {
            run: &'a RunReport,
            heading: Heading,
            scene: SceneData<'a>,
            animation: Animation,
            figures: Vec<Figure>,
            metrics: Vec<Vec<String>>,
            scenario: &'a str,
        }

        let Self { run, scene, scenario } = *self;
        let mut events: Vec<Record> =
            scene.events.iter().map(|event| record(event, run, scene)).collect();
        if !scene.violation.is_empty() {
            events.insert(violation_position(scene), violation_record(scene));
        }

        let animation = Animation::of(run, scene);
        let heading = Heading::of_run(run, scene);
        let scene = SceneData { scene, events };
        let figures = figures::of_run(run);
        let metrics = metrics::cells(&run.metrics);
        Data { run, heading, scene, animation, figures, metrics, scenario }.serialize(serializer)
    }
}

/// An event for the page: its fields as in a trace, its words, and its importance. The page's
/// default for a field is left out.
fn record(shown: &SceneEvent, run: &RunReport, scene: &Scene) -> Record {
    let Record(mut fields) = Record::of(&shown.event, run);

    let Sentence { subject, clause, detail } = &shown.sentence;
    if shown.lane.is_none_or(|lane| scene.lanes[lane].name != *subject) {
        fields.push(("subject", subject.as_str().into()));
    }
    fields.push(("clause", clause.as_str().into()));
    if !detail.is_empty() {
        fields.push(("detail", detail.as_str().into()));
    }

    if shown.rank != Rank::Detail {
        fields.push(("rank", (shown.rank as u8).into()));
    }
    if shown.is_late {
        fields.push(("late", true.into()));
    }
    Record(fields)
}

/// On the page, the violation is an event too, so that the reader can step to it.
fn violation_record(scene: &Scene) -> Record {
    Record(vec![
        ("event", 0.into()),
        ("at-ns", scene.focus_ns.into()),
        ("kind", "violation".into()),
        ("clause", scene.violation.as_str().into()),
        ("rank", (Rank::Key as u8).into()),
    ])
}

/// The index in `scene.events` at which the violation is inserted: right after its mistake and its
/// evidence, but not before its time.
fn violation_position(scene: &Scene) -> usize {
    let last = scene.causes.iter().copied().chain(scene.evidence_events()).max();
    match last.and_then(|last| scene.event(last)) {
        Some(last) if last.at_ns() >= scene.focus_ns => {
            scene.events.partition_point(|event| event.number() <= last.number())
        }
        _ => scene.events.partition_point(|event| event.at_ns() <= scene.focus_ns),
    }
}

/// The data of the page of two runs that are compared.
#[derive(Serialize)]
pub struct ComparePage<'a> {
    /// The comparison.
    compare: &'a Comparison<'a>,
    /// The numbers that differ, each with its name.
    numbers: Vec<(&'static str, [String; 2])>,
    /// How long the runs are the same, unless they never differ.
    divergence: Option<String>,
    /// The pages of both runs.
    runs: [RunPage<'a>; 2],
}

impl<'a> ComparePage<'a> {
    /// The page of a comparison, with the pages of its runs.
    #[must_use]
    pub fn of(compare: &'a Comparison<'a>, runs: [RunPage<'a>; 2]) -> Self {
        let numbers = compare::text::numbers(&compare.runs);
        let divergence = compare.divergence.as_ref().map(Divergence::sentence);
        Self { compare, numbers, divergence, runs }
    }
}

impl PageData for ComparePage<'_> {
    fn headings(&self) -> Vec<Heading> {
        self.runs.iter().flat_map(PageData::headings).collect()
    }
}

/// The data of the page of a sweep.
#[derive(Serialize)]
pub struct SweepPage<'a> {
    /// The result for each scenario.
    sweep: &'a [SweepReport],
    /// The verdict on all sweeps together, if there are several.
    heading: Option<Heading>,
    /// The verdict on each.
    headings: Vec<Heading>,
    /// For each scenario, the [`RunPage`] of each cause's example as JSON, in the order of the
    /// causes. Empty if the runs are not at hand.
    examples: &'a [Vec<Box<RawValue>>],
    /// For each sweep, its counts and its faults.
    figures: Vec<Vec<Figure>>,
    /// For each sweep, the table of its metrics.
    metrics: Vec<Vec<Vec<String>>>,
    /// The plot of all sweeps, as SVG.
    plot: String,
    /// The table that compares the settings of each scenario; empty without any.
    comparison: String,
}

impl<'a> SweepPage<'a> {
    /// The page of some sweeps, each with the runs of its causes' examples, if they are at hand.
    #[must_use]
    pub fn of(
        sweeps: &'a [SweepReport],
        columns: &[String],
        examples: &'a [Vec<Box<RawValue>>],
    ) -> Self {
        let scenarios = sweeps.chunk_by(|one, next| one.scenario == next.scenario);
        let varied = scenarios.filter(|settings| !settings[0].setting.is_empty());
        let comparison =
            varied.map(|settings| settings_table(settings, columns, 2 * WIDTH)).collect();

        let metrics = sweeps
            .iter()
            .map(|sweep| cells(sweep, &all_metrics(std::slice::from_ref(sweep))))
            .collect();
        Self {
            heading: Heading::of_all(sweeps),
            headings: sweeps.iter().map(Heading::of_sweep).collect(),
            sweep: sweeps,
            examples,
            figures: sweeps.iter().map(figures::of_sweep).collect(),
            metrics,
            plot: plot::of_sweeps(sweeps),
            comparison,
        }
    }
}

impl PageData for SweepPage<'_> {
    fn headings(&self) -> Vec<Heading> {
        self.heading.iter().chain(&self.headings).cloned().collect()
    }
}

/// The data of the page of a recorded history.
#[derive(Serialize)]
pub struct CheckPage<'a> {
    /// The verdict, as `--format json` prints it.
    pub check: &'a CheckReport,
    /// The verdict in words.
    heading: Heading,
    /// The key that the first violation is about, if it is about one.
    key: Option<&'a str>,
    /// The operations, in the order of their invocations. If there are too many, those around the
    /// first violation.
    pub operations: Vec<&'a OperationReport>,
    /// The number of operations that are left out.
    pub omitted: usize,
}

impl<'a> CheckPage<'a> {
    /// The page of a checked history.
    #[must_use]
    pub fn of(check: &'a CheckReport, operations: &'a [OperationReport]) -> Self {
        let first = check.anomalies.first();
        let evidence: SortedSet<u64> =
            first.iter().flat_map(|anomaly| &anomaly.operations).copied().collect();
        let is_evidence = |operation: &OperationReport| {
            let ended = operation.ended.is_some_and(|index| evidence.contains(&index));
            ended || evidence.contains(&operation.index)
        };

        // Three quarters of the window are before the last piece of evidence.
        let last = operations.iter().rposition(is_evidence).unwrap_or(0);
        let from = (last + OPERATIONS_MAX / 4).min(operations.len()).saturating_sub(OPERATIONS_MAX);
        let around = from..(from + OPERATIONS_MAX).min(operations.len());

        let shown = operations.iter().enumerate();
        let shown =
            shown.filter(|(index, operation)| around.contains(index) || is_evidence(operation));
        let shown_operations: Vec<_> = shown.map(|(_, operation)| operation).collect();
        let omitted = operations.len() - shown_operations.len();

        let keys: SortedSet<_> = (operations.iter().filter(|operation| is_evidence(operation)))
            .map(|operation| operation.key.as_deref())
            .collect();
        let key = if keys.len() == 1 { keys.first().copied().flatten() } else { None };
        Self {
            check,
            heading: Heading::of_check(check),
            key,
            operations: shown_operations,
            omitted,
        }
    }
}

impl PageData for CheckPage<'_> {
    fn headings(&self) -> Vec<Heading> {
        vec![self.heading.clone()]
    }
}

/// The data of a page as JSON, also for other pages that show runs. A seed that JavaScript would
/// round is written as a string.
#[must_use]
pub fn data(page: &impl Serialize) -> String {
    let json = serde_json::to_string(page).expect("plain data can be written as JSON");
    // The suffix cannot occur inside a JSON string, where its quotation mark would be escaped.
    let quote_if_large = |part: &str| {
        let digits = part.bytes().take_while(u8::is_ascii_digit).count();
        let (seed, rest) = part.split_at(digits);
        let is_rounded = seed.parse().is_ok_and(|seed: u64| seed > EXACT_INTEGER_MAX);
        if is_rounded { format!("\"{seed}\"{rest}") } else { part.to_owned() }
    };
    json.split(SEED_KEY_SUFFIX).map(quote_if_large).collect::<Vec<_>>().join(SEED_KEY_SUFFIX)
}

/// The page of a [`RunPage`], a [`ComparePage`], a [`SweepPage`] or a [`CheckPage`].
#[must_use]
pub fn render(page: &impl PageData) -> String {
    let parts = [
        ("{{style}}", style()),
        ("{{script}}", script(&MODULES)),
        ("{{data}}", pack(data(page).as_bytes())),
        // This is the last part, because a user's text may look like a placeholder.
        ("{{headings}}", page.headings().iter().map(Heading::html).collect()),
    ];
    fill(TEMPLATE, &parts)
}

/// Replaces each placeholder of a template by its part.
pub(crate) fn fill(template: &str, parts: &[(&str, String)]) -> String {
    parts.iter().fold(template.to_owned(), |page, (name, part)| page.replace(name, part))
}

/// The style of a page. The shapes of an animation have that of diagrams.
pub(crate) fn style() -> String {
    format!("{STYLE}.elara .panel svg {{\n{}}}\n", diagram::style::STYLE)
}

/// Joins JavaScript modules into one script.
pub(crate) fn script(modules: &[&str]) -> String {
    modules.iter().flat_map(|module| module.lines()).filter_map(strip_module_syntax).collect()
}

/// Compresses bytes, into a text that is safe anywhere in a page.
pub(crate) fn pack(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(compress_to_vec_zlib(bytes, COMPRESSION_LEVEL))
}

/// Removes imports and exports, because all modules become one script.
fn strip_module_syntax(line: &str) -> Option<String> {
    let is_import = line.starts_with("import ");
    (!is_import).then(|| format!("{}\n", line.strip_prefix("export ").unwrap_or(line)))
}

#[cfg(test)]
mod tests {
    use elara_explore::failure::Failure;
    use elara_history_check::{AnomalyReport, Phase};

    use super::*;

    fn operation(number: usize) -> OperationReport {
        let from = number * 2;
        let to = from + 1;
        OperationReport {
            index: from as u64,
            ended: Some(to as u64),
            process: number as u64 % 3,
            who: format!("p{}", number % 3),
            from,
            to: Some(to),
            key: None,
            label: format!("write {number}"),
            outcome: Phase::Ok,
        }
    }

    fn check_with_violation(history: &str, operations: Vec<u64>) -> CheckReport {
        let anomaly = AnomalyReport { operations, ..AnomalyReport::default() };
        CheckReport { history: history.into(), anomalies: vec![anomaly], ..CheckReport::default() }
    }

    #[test]
    fn a_page_needs_no_other_file_and_its_data_cannot_end_a_script() {
        let check = check_with_violation("</script><script>{{script}}", Vec::new());
        let page = render(&CheckPage::of(&check, &[operation(1)]));

        assert_eq!(page.matches("</script>").count(), 2, "the data and the script end once");
        for outside in ["src=", "href=", "@import", "url(", "\nimport ", "\nexport "] {
            assert!(!page.contains(outside), "the page needs {outside}");
        }
    }

    #[test]
    fn seeds_are_not_rounded() {
        let sweep = SweepReport {
            scenario: r#""seed":18446744073709551615"#.into(),
            failures: [7, u64::MAX].map(|seed| Failure { seed, ..Failure::default() }).to_vec(),
            ..SweepReport::default()
        };

        let data = data(&SweepPage::of(&[sweep], &[], &[]));
        let data: serde_json::Value = serde_json::from_str(&data).expect("it is JSON");
        let sweep = &data["sweep"][0];
        assert_eq!(sweep["scenario"], r#""seed":18446744073709551615"#);
        assert_eq!(sweep["failures"][0]["seed"], 7);
        assert_eq!(sweep["failures"][1]["seed"], "18446744073709551615");
    }

    #[test]
    fn a_long_history_is_cut_to_the_evidence_and_its_surroundings() {
        let operations: Vec<OperationReport> = (0..OPERATIONS_MAX * 2).map(operation).collect();
        let last = operations[OPERATIONS_MAX].index;
        let check = check_with_violation("long.edn", vec![8, last]);

        let page = CheckPage::of(&check, &operations);
        let has = |index| page.operations.iter().any(|operation| operation.index == index);
        assert!(has(8) && has(last) && has(last + 2) && has(last - 2) && !has(10));
        assert_eq!(page.operations.len(), OPERATIONS_MAX + 1);
        assert_eq!(page.omitted, OPERATIONS_MAX - 1);
    }
}
