//! **Session guarantees**: the state that a client's session sees never goes back in time.
//!
//! An answer shows the version of the state, which is a log index. A read must show at least the
//! version of every earlier answer in its session: *monotonic reads* after a read, *read your
//! writes* after a write. A write with a smaller version than an earlier answer breaks *monotonic
//! writes* or *writes follow reads*. Source: Terry et al., *Session Guarantees for Weakly
//! Consistent Replicated Data*, 1994, section 3.
//!
//! Bounded reads and answers without a version are not checked. A new session of a client has not
//! seen any state yet. If nodes have several logs, versions are compared by key: each log has its
//! own versions, and a key stays in one log. For recorded histories without versions, [`check`]
//! checks each guarantee by the values alone.

mod values;

use elara_base::history::{HistoryEvent, Operation, Phase, Value, functions};
use elara_base::primitives::ids::{ClientId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};
pub use values::{Guarantee, check};

use crate::checker_set::BuiltInChecker;
use crate::histories::is_read;
use crate::models::Effect;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Evidence, Property, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A client's session never sees an older state than before.",
        severity: Severity::WrongAnswer,
        is_required: false,
        ..Property::new("session-guarantees", When::Always)
    },
    applies_to: AppliesTo::MostSystems,
    interest: Interest::HISTORY,
    source: "Terry et al. 1994, section 3",
    needs: "the history, in which responses include the version of the state",
    build: Build::Once(new_checker::<SessionGuarantees>),
};

/// The newest version that a session has seen, and the operation that showed it.
#[derive(Clone, Debug)]
struct NewestVersion {
    version: u64,
    at: Instant,
    request: RequestId,
    operation: Operation,
}

/// Checks that no session goes back in time.
#[derive(Debug, Default)]
struct SessionGuarantees {
    /// By client, and also by key if there are several logs.
    seen: SortedMap<(ClientId, Option<Value>), NewestVersion>,
    has_read: bool,
}

impl SessionGuarantees {
    /// Checks that an answer's version is at least the newest one that its session has seen, and
    /// then remembers it.
    fn on_answer(&mut self, history: &HistoryEvent, run: &RunState) -> Result<(), Violation> {
        let HistoryEvent { at, client, version, request, ref operation, .. } = *history;
        self.has_read |= operation.function == functions::READ_SESSION;

        let key = (client, run.has_several_logs().then(|| operation.key.clone()));
        if let Some(seen) = self.seen.get(&key)
            && seen.request.client_session() == request.client_session()
            && version < seen.version
        {
            let guarantee = Guarantee::between(effect(&seen.operation), effect(operation)).name();
            let message = format!(
                "{client} sees version {version} after version {}: {guarantee} is broken",
                seen.version
            );
            let fact = |at, request, operation: &Operation, version: u64| {
                Evidence::at(at, client, format_args!("{operation} at version {version}"))
                    .about(request)
            };
            return Err(Violation::new(at, message)
                .because(fact(seen.at, seen.request, &seen.operation, seen.version))
                .because(fact(at, request, operation, version))
                .about(request)
                .about(seen.request));
        }

        let operation = operation.clone();
        self.seen.insert(key, NewestVersion { version, at, request, operation });
        Ok(())
    }
}

fn effect(operation: &Operation) -> Effect {
    if is_read(operation) { Effect::ReadOnly } else { Effect::Update }
}

impl BuiltInChecker for SessionGuarantees {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        match &event.fact {
            Fact::History(history) if history.phase == Phase::Ok && history.version > 0 => {
                // A bounded read promises a maximum age, not a position in the session.
                if history.operation.function == functions::READ_BOUNDED {
                    return Ok(());
                }
                self.on_answer(history, run)
            }
            _ => Ok(()),
        }
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(self.has_read, "no session read was answered with a version")
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::ids::{GroupId, RequestId};

    use super::*;
    use crate::CheckerOptions;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "session-guarantees";

    fn operation(function: &'static str) -> Operation {
        Operation::new(function, 1, 5)
    }

    /// One process executes these operations, and each answer shows a version.
    fn session(answers: &[(&'static str, u64)]) -> Script {
        answers.iter().fold(Script::new(), |script, &(function, version)| {
            script.invoke(1, operation(function)).ok_at(1, version)
        })
    }

    #[test]
    fn growing_versions_keep_all_guarantees() {
        let script =
            session(&[("write", 3), ("read-session", 3), ("read-session", 5), ("write", 6)]);
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn the_message_names_the_broken_guarantee() {
        for (earlier, later, name) in [
            ("read-session", "read-session", "monotonic reads"),
            ("write", "read-session", "read your writes"),
            ("read-session", "write", "writes follow reads"),
            ("write", "cas", "monotonic writes"),
        ] {
            let verdict = session(&[(earlier, 5), (later, 4)]).check(NAME);
            assert_violation(&verdict, &format!("{name} is broken"));
        }
    }

    #[test]
    fn sessions_are_independent() {
        let script = session(&[("write", 5)]).invoke(2, operation("read-session")).ok_at(2, 4);
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn bounded_reads_and_answers_without_a_version_are_not_checked() {
        let script = session(&[("write", 5), ("read-bounded", 4), ("read-session", 0)]);
        assert_unknown(&script.check(NAME), "no session read");
        assert_unknown(&session(&[("write", 5)]).check(NAME), "no session read");
    }

    /// The verdict on these events; `session` derives the session of an event from its operation.
    fn verdict(script: &Script, session: impl Fn(&Operation) -> u64) -> Result<(), Violation> {
        let mut checker = SessionGuarantees::default();
        let run = RunState::new(CheckerOptions::new(3));
        script.events().iter().cloned().try_for_each(|mut event| {
            let Fact::History(history) = &mut event.fact else { panic!("only clients act") };
            history.request.session = session(&history.operation);
            checker.observe(&event, &run)
        })
    }

    #[test]
    fn a_new_session_has_seen_nothing() {
        let script = session(&[("write", 5), ("read-session", 4)]);
        assert!(verdict(&script, |_| 1).is_err());
        assert_eq!(verdict(&script, |operation| 1 + u64::from(is_read(operation))), Ok(()));
    }

    #[test]
    fn versions_of_several_logs_are_compared_by_key() {
        let write = |key: i64| Operation::new(functions::WRITE, key, 5);
        let other = Script::new().invoke(1, write(1)).ok_at(1, 57).invoke(1, write(2)).ok_at(1, 23);
        let same = other.clone().invoke(1, write(1)).ok_at(1, 56);

        let verdict = |script: &Script, groups: &[u32]| {
            let mut run = RunState::new(CheckerOptions::new(3));
            for &group in groups {
                let claim = Script::new().apply(0, 1, 11).events()[0].clone();
                let claim = Event { group: GroupId(group), ..claim };
                run.select_group(&claim);
                run.observe(&claim);
            }

            let mut checker = SessionGuarantees::default();
            script.events().iter().try_for_each(|event| checker.observe(event, &run)).is_ok()
        };

        assert!(!verdict(&other, &[0]));
        assert!(verdict(&other, &[0, 1]));
        assert!(!verdict(&same, &[0, 1]));
    }

    #[test]
    fn reads_with_separate_numbers_belong_to_the_same_session() {
        let apart =
            |operation: &Operation| if is_read(operation) { 1 | RequestId::READ } else { 1 };
        let missed = verdict(&session(&[("write", 5), ("read-session", 4)]), apart);
        let missed = missed.map_err(|violation| violation.message);
        assert!(missed.is_err_and(|message| message.contains("read your writes is broken")));

        let script = session(&[("write", 5), ("read-session", 5), ("write", 6)]);
        assert_eq!(verdict(&script, apart), Ok(()));
    }
}
