//! A lock with fencing tokens, so that the protected resource can reject a former holder (Kleppmann
//! 2016, *How to do distributed locking*).

use elara_base::history::{Operation, Value};

use crate::models::{Effect, SequentialSpecification};

const ACQUIRE: &str = "acquire";
const RELEASE: &str = "release";

/// A lock, initially free. `acquire` returns a token, and `release` optionally takes one. The state
/// is `[holder, highest]`: the token that holds the lock, or `nil`, and the highest known token.
///
/// Tokens may skip numbers. So an acquisition of unknown outcome has an unknown token: it holds the
/// lock as `"unknown"`, which stands for any token above the highest known one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FencedLock;

fn state(holder: Value, highest: i64) -> Value {
    Value::list([holder, Value::Int(highest)])
}

fn unknown_token() -> Value {
    Value::from("unknown")
}

/// The token that holds the lock, and the highest known token.
fn decode(state: &Value) -> Option<(&Value, i64)> {
    match state.elements() {
        [holder, Value::Int(highest)] => Some((holder, *highest)),
        _ => None,
    }
}

impl SequentialSpecification for FencedLock {
    type State = Value;

    fn initial(&self) -> Value {
        state(Value::Nil, 0)
    }

    fn effect(&self, operation: &Operation) -> Option<Effect> {
        match &*operation.function {
            ACQUIRE | RELEASE => Some(Effect::Update),
            _ => None,
        }
    }

    fn step(&self, from: &Value, operation: &Operation) -> Option<(Value, Value)> {
        let (holder, highest) = decode(from)?;
        let next_token = highest.checked_add(1);

        let after = match (&*operation.function, holder, &operation.value) {
            (ACQUIRE, Value::Nil, _) => {
                return Some((state(unknown_token(), highest), Value::Int(next_token?)));
            }
            (RELEASE, Value::Int(_), Value::Nil) => state(Value::Nil, highest),
            (RELEASE, Value::Int(token), Value::Int(released)) if token == released => {
                state(Value::Nil, highest)
            }
            // A text is the unknown token, which was at least the next one.
            (RELEASE, Value::Text(_), Value::Nil) => state(Value::Nil, next_token?),
            (RELEASE, Value::Text(_), Value::Int(released)) if *released > highest => {
                state(Value::Nil, *released)
            }
            _ => return None,
        };
        Some((after, Value::Nil))
    }

    fn step_with_answer(
        &self,
        from: &Value,
        operation: &Operation,
        answer: &Value,
    ) -> Option<Value> {
        let (next, _) = self.step(from, operation)?;
        if operation.function == RELEASE {
            return Some(next);
        }

        let (_, highest) = decode(from)?;
        let token = answer.as_int().filter(|token| *token > highest)?;
        Some(state(Value::Int(token), token))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_grow_and_may_skip_numbers() {
        let acquire = Operation::new("acquire", 1, Value::Nil);
        let free = state(Value::Nil, 3);
        let answered =
            |from: &Value, answer: Value| FencedLock.step_with_answer(from, &acquire, &answer);

        assert_eq!(answered(&free, 4.into()), Some(state(4.into(), 4)));
        assert_eq!(answered(&free, 9.into()), Some(state(9.into(), 9)));
        assert_eq!(answered(&free, 3.into()), None);
        assert_eq!(answered(&free, Value::Nil), None, "an answer without a token");
        assert_eq!(answered(&state(3.into(), 3), 4.into()), None, "it is held");
    }

    #[test]
    fn an_old_token_releases_nothing() {
        let after = |token: Value| {
            FencedLock.step(&state(5.into(), 5), &Operation::new("release", 1, token))
        };
        assert_eq!(after(5.into()), Some((state(Value::Nil, 5), Value::Nil)));
        assert_eq!(after(Value::Nil), Some((state(Value::Nil, 5), Value::Nil)));
        assert_eq!(after(4.into()), None);
    }

    #[test]
    fn the_greatest_token_can_be_released() {
        let held = state(i64::MAX.into(), i64::MAX);
        let release = Operation::new("release", 1, Value::Nil);
        assert_eq!(
            FencedLock.step(&held, &release),
            Some((state(Value::Nil, i64::MAX), Value::Nil))
        );
    }

    #[test]
    fn an_unknown_token_stands_for_any_higher_one() {
        let acquire = Operation::new("acquire", 1, Value::Nil);
        let (held, _) = FencedLock.step(&state(Value::Nil, 5), &acquire).expect("it is free");
        let after = |token: Value| {
            let release = Operation::new("release", 1, token);
            FencedLock.step(&held, &release).map(|(next, _)| next)
        };

        assert_eq!(after(9.into()), Some(state(Value::Nil, 9)));
        assert_eq!(after(5.into()), None);
        assert_eq!(after(Value::Nil), Some(state(Value::Nil, 6)));
        assert_eq!(FencedLock.step(&held, &acquire), None, "it is held");
    }
}
