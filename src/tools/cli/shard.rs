//! Selects the shard of a sweep for this process: the one that the user names, or the one of the
//! scheduler's environment.
//!
//! Each scheduler numbers the tasks of an array in its own way. Sources: the manual page
//! `sbatch(1)` of Slurm, section "Output environment variables"; GitLab's "Predefined CI/CD
//! variables reference"; Kubernetes' "Indexed Job for Parallel Processing with Static Work
//! Assignment"; AWS Batch's "Array jobs".

use std::num::NonZeroU64;

use elara_explore::seeds::Shard;

use crate::Failure;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShardChoice {
    /// The one that the user names.
    Fixed(Shard),
    /// The one that the environment defines, with the number of shards if the user sets it.
    Auto(Option<NonZeroU64>),
}

impl ShardChoice {
    /// Reads `I/N`, `auto` or `auto/N`.
    pub fn parse(text: &str) -> Result<Self, String> {
        match text.strip_prefix("auto") {
            None => Shard::parse(text).map(Self::Fixed),
            Some("") => Ok(Self::Auto(None)),
            Some(rest) => match rest.strip_prefix('/').and_then(|total| total.parse().ok()) {
                Some(total) => Ok(Self::Auto(Some(total))),
                None => Err("expected auto or auto/N".into()),
            },
        }
    }

    /// The shard of this process.
    pub fn shard(self) -> Result<Shard, Failure> {
        match self {
            Self::Fixed(shard) => Ok(shard),
            Self::Auto(total) => detect_shard(total, &read_variable).map_err(Failure::Other),
        }
    }

    /// A notice that names the shard, if the environment has chosen it.
    pub fn notice(self) -> Result<Option<String>, Failure> {
        let Self::Auto(_) = self else { return Ok(None) };
        Ok(Some(describe(self.shard()?, &read_variable)))
    }
}

fn read_variable(name: &str) -> Option<String> {
    Some(std::env::var_os(name)?.to_string_lossy().into_owned())
}

/// Names a shard that [`detect_shard`] has found.
fn describe(shard: Shard, variable: &dyn Fn(&str) -> Option<String>) -> String {
    let extent = if shard.of == 1 { ", which is all the work" } else { "" };
    let notice = format!("--shard auto: this is shard {shard}{extent}");
    // Slurm makes a new array of the tasks that are submitted again, and tells nothing of the old
    // one. So no variable shows whether this has happened.
    match variable(SLURM_INDEX) {
        Some(task) => format!(
            "{notice}; if task {task} of a larger array was submitted again, write --shard I/N \
             to repeat its shard"
        ),
        None => notice,
    }
}

const SLURM_INDEX: &str = "SLURM_ARRAY_TASK_ID";

/// The environment variables with which a scheduler numbers the tasks of an array.
struct Scheduler {
    /// The number of this task.
    index: &'static str,
    /// The number of the first task.
    first: FirstIndex,
    /// The step from one number to the next, if it is not always 1.
    step: Option<&'static str>,
    /// The number of tasks, if the scheduler knows it.
    count: Option<&'static str>,
}

enum FirstIndex {
    Number(u64),
    Variable(&'static str),
}

/// In this order: Slurm, GitLab CI, Kubernetes, AWS Batch.
const SCHEDULERS: &[Scheduler] = &[
    Scheduler {
        index: SLURM_INDEX,
        first: FirstIndex::Variable("SLURM_ARRAY_TASK_MIN"),
        step: Some("SLURM_ARRAY_TASK_STEP"),
        count: Some("SLURM_ARRAY_TASK_COUNT"),
    },
    Scheduler {
        index: "CI_NODE_INDEX",
        first: FirstIndex::Number(1),
        step: None,
        count: Some("CI_NODE_TOTAL"),
    },
    Scheduler {
        index: "JOB_COMPLETION_INDEX",
        first: FirstIndex::Number(0),
        step: None,
        count: None,
    },
    Scheduler {
        index: "AWS_BATCH_JOB_ARRAY_INDEX",
        first: FirstIndex::Number(0),
        step: None,
        count: Some("AWS_BATCH_JOB_ARRAY_SIZE"),
    },
];

/// Finds this process's shard of the work in the environment of a job scheduler such as Slurm.
/// `total` is the N of `--shard auto/N`, and `variable` looks up an environment variable.
fn detect_shard(
    total: Option<NonZeroU64>,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Shard, String> {
    let found = SCHEDULERS.iter().find(|scheduler| variable(scheduler.index).is_some());
    let Some(scheduler) = found else {
        let names: Vec<&str> = SCHEDULERS.iter().map(|scheduler| scheduler.index).collect();
        let names = names.join(", ");
        return Err(format!("--shard auto finds none of {names}; write --shard I/N"));
    };

    let read_number = |name: &str| match variable(name) {
        None => Ok(None),
        Some(text) => match text.parse::<u64>() {
            Ok(number) => Ok(Some(number)),
            Err(_) => {
                Err(format!("--shard auto: {name} is `{text}`, not a number; write --shard I/N"))
            }
        },
    };

    let index = read_number(scheduler.index)?.expect("the scheduler was found by this variable");
    let first = match scheduler.first {
        FirstIndex::Number(first) => first,
        FirstIndex::Variable(name) => read_number(name)?.unwrap_or(1),
    };
    let step = match scheduler.step {
        Some(name) => read_number(name)?.unwrap_or(1).max(1),
        None => 1,
    };
    let count = match scheduler.count {
        Some(name) => read_number(name)?.and_then(NonZeroU64::new),
        None => None,
    };

    let name = scheduler.index;
    let total = match (total, count) {
        (Some(total), Some(count)) if total != count => {
            return Err(format!(
                "--shard auto/{total}, but {name} is one of {count}; if only some tasks were \
                 submitted again, write --shard I/N for each, or else correct the number"
            ));
        }
        (total, count) => total.or(count).ok_or_else(|| {
            format!(
                "{name} has the index of this shard, but the number of shards is unknown; \
                write --shard auto/N"
            )
        })?,
    };

    // Shards count from 1: the tasks 10, 12 and 14 get the shards 1, 2 and 3.
    let number = index.checked_sub(first).map(|distance| distance / step + 1);
    number.and_then(|number| Shard::new(number, total)).ok_or_else(|| {
        format!(
            "--shard auto: {name} is {index}, which is not one of {total} indices from {first} on; \
             write --shard I/N"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shard(of: Option<u64>, variables: &[(&str, &str)]) -> Result<(u64, u64), String> {
        let variable = |name: &str| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        detect_shard(of.and_then(NonZeroU64::new), &variable).map(|shard| (shard.index, shard.of))
    }

    #[test]
    fn the_task_index_of_each_scheduler_maps_to_a_shard() {
        let slurm = |id, min, step| {
            shard(
                None,
                &[
                    ("SLURM_ARRAY_TASK_ID", id),
                    ("SLURM_ARRAY_TASK_MIN", min),
                    ("SLURM_ARRAY_TASK_COUNT", "4"),
                    ("SLURM_ARRAY_TASK_STEP", step),
                ],
            )
        };
        assert_eq!(slurm("0", "0", "1"), Ok((1, 4)));
        assert_eq!(slurm("4", "1", "1"), Ok((4, 4)));
        assert_eq!(slurm("16", "10", "2"), Ok((4, 4)));
        assert!(slurm("7", "1", "1").is_err(), "an array with gaps");

        assert_eq!(shard(None, &[("CI_NODE_INDEX", "2"), ("CI_NODE_TOTAL", "5")]), Ok((2, 5)));
        assert_eq!(shard(Some(3), &[("JOB_COMPLETION_INDEX", "2")]), Ok((3, 3)));

        let batch = [("AWS_BATCH_JOB_ARRAY_INDEX", "0"), ("AWS_BATCH_JOB_ARRAY_SIZE", "3")];
        assert_eq!(shard(None, &batch), Ok((1, 3)));
        assert_eq!(shard(Some(3), &batch[..1]), Ok((1, 3)));
    }

    #[test]
    fn errors_say_which_shard_option_to_write() {
        assert!(shard(None, &[]).expect_err("nobody says").contains("write --shard I/N"));

        let kubernetes = [("JOB_COMPLETION_INDEX", "2")];
        assert!(shard(None, &kubernetes).expect_err("of how many?").contains("--shard auto/N"));
        assert!(shard(Some(2), &kubernetes).expect_err("too many").contains("is 2, which is not"));

        let gitlab = [("CI_NODE_INDEX", "2"), ("CI_NODE_TOTAL", "5")];
        assert!(shard(Some(4), &gitlab).expect_err("they differ").contains("is one of 5"));

        assert!(shard(None, &[("CI_NODE_INDEX", "x")]).expect_err("no number").contains("`x`"));
    }

    #[test]
    fn a_shard_is_given_or_comes_from_the_environment() {
        let fixed = Shard { index: 2, of: 4 };
        assert_eq!(ShardChoice::parse("2/4"), Ok(ShardChoice::Fixed(fixed)));
        assert_eq!(ShardChoice::parse("auto"), Ok(ShardChoice::Auto(None)));
        assert_eq!(ShardChoice::parse("auto/4"), Ok(ShardChoice::Auto(NonZeroU64::new(4))));

        for bad in ["auto/0", "auto/", "autos", "5/4", ""] {
            assert!(ShardChoice::parse(bad).is_err(), "{bad}");
        }
    }
}
