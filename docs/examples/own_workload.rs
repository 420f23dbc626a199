//! A workload of your own: a rate limiter must grant at most ten requests in a second.
//!
//! `cargo run --example own_workload -- explain rate-limit`; `run` and `check` know it too.

use elara::history::Phase;
use elara::prelude::*;
use elara::workload::{ClientCall, ClientCalls, Fails, Function, Level, Phrases, Workload};

/// The workload.
pub static RATE_LIMIT: Workload = Workload {
    functions: &[(&ADMIT, 1)],
    levels: || {
        let about = "No second has more than ten admissions.";
        vec![Level::new("ten-per-second", about, |_| Box::<Admissions>::default())]
    },
    ..Workload::new("rate-limit", "A rate limiter.")
};

static ADMIT: Function = Function {
    example: [r#"{"type": "admit"}"#, "{}"],
    fails: Fails::OnConflict,
    words: |it| Phrases::new(it, "request for admission", "asks for admission"),
    ..Function::new("admit", "Fails if the limit is reached.")
};

#[derive(Default)]
struct Admissions {
    calls: ClientCalls,
    granted: Vec<ClientCall>,
}

impl Checker for Admissions {
    fn property(&self) -> Property {
        Property::of_answers("admissions", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let granted = self.calls.observe(event).filter(|call| call.ended.phase == Phase::Ok);
        self.granted.extend(granted);
        let is_recent = |call: &&ClientCall| event.at < call.invoked.at + Duration::from_secs(1);
        match self.granted.iter().filter(is_recent).nth(10) {
            Some(call) => {
                Err(call.violation("an eleventh request is admitted in one second".into()))
            }
            None => Ok(()),
        }
    }

    fn finish(&mut self, _: VirtualInstant) -> Verdict {
        Verdict::ok_if(self.granted.len() > 10, "too few requests were admitted")
    }
}

/// For real servers and Maelstrom's programs. Nodes in Rust get it with `Cluster::clients`.
fn main() -> ExitCode {
    elara::cli::main(&elara::system::programs_with(&[&RATE_LIMIT]))
}

#[cfg(test)]
mod tests {
    use elara::run::{RunOptions, RunVerdict, run_on};

    use super::*;

    /// Admits fewer than ten requests in a second, but knows nothing of other nodes.
    #[derive(Debug, Default)]
    struct Limiter {
        next_admission: LocalTime,
    }

    impl Node for Limiter {
        type Message = ();
        type Timer = ();

        fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
            if ctx.now() < self.next_admission {
                return ctx.reply(request.token, Reply::Fail("the limit is reached"));
            }
            self.next_admission = ctx.now() + Duration::from_millis(110);
            ctx.reply(request.token, Reply::ok(Value::Nil));
        }
    }

    /// The checkers that find a violation in a run of this many limiters.
    fn violated_with(nodes: usize) -> Vec<String> {
        let cluster = Cluster::of(nodes, |_| Limiter::default()).clients(&RATE_LIMIT);
        let json = r#"{
          "elara": 1, "name": "limiters", "duration": "2s",
          "workload": { "kind": "rate-limit", "routing": "fixed" }
        }"#;
        let scenario = elara::scenario::parse(&cluster, json).expect("it is valid");

        let run = run_on(&cluster, &scenario, &RunOptions::default()).expect("it can be run");
        assert_ne!(run.verdict, RunVerdict::Unknown, "{run}");
        run.violations.into_iter().map(|violation| violation.checker).collect()
    }

    #[test]
    fn one_limiter_keeps_the_limit_and_two_do_not() {
        assert_eq!(violated_with(1), [""; 0]);
        assert_eq!(violated_with(2), ["admissions"]);
    }
}
