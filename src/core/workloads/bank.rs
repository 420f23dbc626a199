//! A bank: transfers between accounts, and reads of all balances. A lost update changes the total
//! for good, and a read skew for one read.
//!
//! A *probe* is an update that the recovery phase repeats until it succeeds.
//!
//! Source: `jepsen.tests.bank`.

use elara_base::history::{
    Fails, Function, FunctionName, Operation, Phase, Phrases, Value, ValueShape, functions,
};
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};
use elara_base::words::join_list;
use elara_checkers::models::Bank;
use elara_checkers::{Checker, Property, Verdict, Violation, When};
use serde_json::Value as Json;

use crate::Workload;
use crate::generator::{Choices, OperationGenerator, RunPlan};
use crate::level::{Conditions, Level};
use crate::messages::{field, map_key, mismatch, value_of};

/// The workload `bank`.
pub static BANK: Workload = Workload {
    functions: &[(&TRANSFER, 1), (&BALANCES, 1)],
    keys: 8,
    generators: |plan| plan.each(&BankClient),
    levels: || [&Level::searches(&Bank)[..], &[constant_total(), no_overdraft()]].concat(),
    default_run_level: Some(TOTAL),
    has_many_objects: false,
    needs_two_answers: true,
    ..Workload::new(
        "bank",
        "Accounts between which money is moved; the first read shows their balances.",
    )
};

/// The name of the level that checks only the total.
pub const TOTAL: &str = "constant-total";

/// The name of the level that also forbids a negative balance.
pub const NO_OVERDRAFT: &str = "no-overdraft";

/// The checker of the total in a run that names no workload. It expects accounts to begin empty.
pub const ZERO_TOTAL: &str = "snapshot-read";

const AMOUNT_MAX: u64 = 9;

static TRANSFER: Function = Function {
    result: ValueShape::Acknowledgement,
    request: &["from", "to", "amount"],
    example: [r#"{"type": "transfer", "from": 0, "to": 2, "amount": 5}"#, "{}"],
    fails: Fails::OnConflict,
    import: |value, _| import_transfer(value),
    words: |call| Phrases {
        short: Phrases::new(call, "transfer $2 from $0 to $1", "").noun,
        ..Phrases::new(
            call,
            "transfer of $2 from account $0 to account $1",
            "moves $2 from account $0 to account $1",
        )
    },
    result_words: |_| Some(("done".into(), "done".into())),
    ..Function::new(
        functions::TRANSFER,
        "Moves an amount in one transaction. It may fail if the money is not there.",
    )
};

static BALANCES: Function = Function {
    aliases: &[functions::READ],
    argument: ValueShape::Any,
    result: ValueShape::NumbersByKey,
    request: &["accounts"],
    reply: Some("balances"),
    example: [r#"{"type": "balances", "accounts": [0, 1, 2]}"#, r#"{"balances": [95, 100, 105]}"#],
    // A database may roll back even a transaction that only reads.
    fails: Fails::OnConflict,
    decode: Some(decode_balances),
    import: |value, _| import_balances(value),
    words: |call| Phrases {
        short: functions::BALANCES.into(),
        ..Phrases::new(call, "read of all accounts", "reads all accounts")
    },
    result_words: |call| {
        Some((balances_in_words(&call.value), format!("sum {}", Bank::total(&call.value)?)))
    },
    ..Function::read(functions::BALANCES, "Returns the balances of all accounts at one moment.")
};

#[derive(Clone)]
struct BankClient;

fn read_all(plan: &RunPlan) -> Operation {
    let accounts = (0..plan.keys.max(2)).map(|account| Value::Int(account as i64));
    Operation::new(&BALANCES, Value::Nil, Value::list(accounts))
}

/// A transfer of 1 between this account and a random other one. Its direction is random too,
/// because either account may be empty.
fn smallest_transfer(account: u64, accounts: u64, stream: &mut Stream) -> Operation {
    let other = (account + 1 + stream.below(accounts - 1)) % accounts;
    let mut ends = [account, other];
    stream.shuffle(&mut ends);
    let [from, to] = ends.map(|account| Value::Int(account as i64));
    Operation::new(&TRANSFER, Value::Nil, Value::list([from, to, Value::Int(1)]))
}

impl OperationGenerator for BankClient {
    fn draw(&mut self, function: FunctionName, choices: &mut Choices<'_>) -> Operation {
        if function.is(&BALANCES) {
            return read_all(choices.plan);
        }

        let accounts = choices.plan.keys.max(2);
        if choices.is_probe() {
            return smallest_transfer(choices.key_number(), accounts, choices.stream);
        }

        let from = choices.stream.below(accounts);
        // Any account except `from`.
        let to = (from + 1 + choices.stream.below(accounts - 1)) % accounts;
        let amount = 1 + choices.stream.below(AMOUNT_MAX);
        let value = Value::list([from, to, amount].map(|number| Value::Int(number as i64)));
        Operation::new(function, Value::Nil, value)
    }

    /// A probe like `example`: a transfer of 1 in a random direction. It is between the same
    /// accounts, because a script may read only those.
    fn renew(&mut self, example: &Operation, choices: &mut Choices<'_>) -> Operation {
        let mut arguments: Vec<Value> = example.value.elements().iter().take(2).cloned().collect();
        choices.stream.shuffle(&mut arguments);
        arguments.push(Value::Int(1));
        Operation::new(&TRANSFER, Value::Nil, Value::list(arguments))
    }

    /// Both accounts of the failed transfer may be empty, so it tries a random other account.
    fn unblock(&mut self, failed: &Operation, choices: &mut Choices<'_>) -> Option<Operation> {
        let account = failed.value.elements().first()?.as_int()?;
        let accounts = choices.plan.keys.max(2);
        Some(smallest_transfer(account as u64 % accounts, accounts, choices.stream))
    }

    fn final_reads(&self, _: FunctionName, plan: &RunPlan) -> Vec<Operation> {
        vec![read_all(plan)]
    }
}

/// The level of Jepsen's checker with `:negative-balances? true`.
#[must_use]
pub fn constant_total() -> Level {
    let about = "The balances in each read add up to the same total.";
    Level {
        model: Some(&Bank),
        ..Level::new(TOTAL, about, |conditions| TotalChecker::boxed(TOTAL, conditions))
    }
}

fn no_overdraft() -> Level {
    let about = "The total is constant, and no balance is negative.";
    Level {
        model: Some(&Bank),
        ..Level::new(NO_OVERDRAFT, about, |conditions| {
            TotalChecker::boxed(NO_OVERDRAFT, conditions)
        })
    }
}

/// Checks that all reads add up to the initial total, or else to that of the first read.
struct TotalChecker {
    name: &'static str,
    expected: Option<i128>,
    /// The first read, if the expected total comes from it.
    first: Option<(Event, RequestId)>,
    has_compared: bool,
}

impl TotalChecker {
    fn boxed(name: &'static str, conditions: &Conditions) -> Box<dyn Checker> {
        // The initial value is the total itself, or the balances.
        let initial = conditions.initial.as_ref();
        let total = initial.and_then(|initial| initial.as_int().or_else(|| Bank::total(initial)));
        let expected = total.map(i128::from);
        Box::new(Self { name, expected, first: None, has_compared: false })
    }
}

impl Checker for TotalChecker {
    fn property(&self) -> Property {
        Property::of_answers(self.name, When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY
    }

    /// Checks each successful read of the balances. If no total is known, the first read sets it.
    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let Fact::History(read) = &event.fact else { return Ok(()) };
        if read.phase != Phase::Ok || !read.operation.function.is(&BALANCES) {
            return Ok(());
        }

        let reader = read.actor();
        let value = &read.operation.value;
        let violation = |message| Violation::new(event.at, message).about(read.request);
        if !BALANCES.result.fits(value) {
            return Err(violation(format!("{reader} reads {value}, not balances")).because(event));
        }

        if self.name == NO_OVERDRAFT
            && let Some((account, balance)) = balances(value).find(|(_, balance)| *balance < 0)
        {
            let message = format!("{reader} reads a balance of {balance} in account {account}");
            return Err(violation(message).because(event).with_signature("overdrawn"));
        }

        let total: i128 = balances(value).map(|(_, balance)| i128::from(balance)).sum();
        let Some(expected) = self.expected else {
            self.expected = Some(total);
            self.first = Some((event.clone(), read.request));
            return Ok(());
        };

        self.has_compared = true;
        if total == expected {
            return Ok(());
        }

        let sum = format!("the balances that {reader} reads add up to {total}, but to {expected}");
        match &self.first {
            None => Err(violation(format!("{sum} at the beginning")).because(event)),
            Some((first, request)) => Err(violation(format!("{sum} in the first read"))
                .because_both(first, event)
                .about(*request)),
        }
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(self.has_compared, "no read has a total to be compared with")
    }
}

/// The accounts in a result whose balances are not nil.
fn balances(result: &Value) -> impl Iterator<Item = (&Value, i64)> {
    result.elements().iter().filter_map(|pair| match pair.elements() {
        [account, Value::Int(balance)] => Some((account, *balance)),
        _ => None,
    })
}

/// The answer to a read, as the end of a sentence: `5 for account 1 and nothing else`.
fn balances_in_words(result: &Value) -> String {
    let mut parts: Vec<String> = balances(result)
        .map(|(account, balance)| format!("{balance} for account {account}"))
        .collect();
    if parts.is_empty() {
        return "that all are empty".to_owned();
    }

    if parts.len() < result.elements().len() {
        parts.push("nothing else".to_owned());
    }
    join_list(parts)
}

/// Pairs each balance in a reply with the account that was requested at its position.
fn decode_balances(read: &Operation, json: &Json) -> Result<Value, String> {
    let accounts = read.value.elements();
    let balances = match json.as_array() {
        Some(list) if list.len() == accounts.len() && list.iter().all(Json::is_i64) => list,
        _ => {
            let expected = format!("a list of {} integers", accounts.len());
            return Err(mismatch("balances", json, &expected));
        }
    };

    let pairs = accounts.iter().zip(balances);
    Ok(Value::list(
        pairs.map(|(account, balance)| Value::list([account.clone(), value_of(balance)])),
    ))
}

/// A transfer as `[from, to, amount]`. A value of an unknown form stays as it is.
fn import_transfer(value: &Value) -> Value {
    let fields = ["from", "to", "amount"].map(|name| field(value, name));
    match (fields, value.elements()) {
        ([Some(from), Some(to), Some(amount)], _) | (_, [from, to, amount @ Value::Int(_)]) => {
            Value::list([map_key(from), map_key(to), amount.clone()])
        }
        _ => value.clone(),
    }
}

/// Normalizes the accounts in recorded balances, so that they equal those in transfers.
fn import_balances(value: &Value) -> Value {
    let Value::List(pairs) = value else { return value.clone() };
    Value::list(pairs.iter().map(|pair| match pair.elements() {
        [account, balance] => Value::list([map_key(account), balance.clone()]),
        _ => pair.clone(),
    }))
}
