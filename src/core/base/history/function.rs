//! The functions that clients call. A workload defines them, and each operation refers to its
//! definition. So clients, hosts, checkers and reports need no list of function names.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value as Json;

use crate::history::{Operation, Phrases, Value, functions};
use crate::primitives::names::interned;

/// Converts the field of a reply to the result of this operation, or says why it is malformed.
type Decoder = fn(&Operation, &Json) -> Result<Value, String>;

/// All that elara knows about a function. Build it with `..Function::new(name, about)`, or with
/// `..Function::read(name, about)`.
#[derive(Clone, Copy, Debug)]
pub struct Function {
    /// Its name, in kebab-case. In the `type` of a request, underscores replace the dashes.
    pub name: &'static str,
    /// Its meaning, in a sentence.
    pub about: &'static str,
    /// The type of its argument.
    pub argument: ValueShape,
    /// The type of its result.
    pub result: ValueShape,
    /// The fields of a request to a program, besides `type` and `key`. A single field gets the
    /// argument; several get its elements.
    pub request: &'static [&'static str],
    /// The field of a program's reply that has the result.
    pub reply: Option<&'static str>,
    /// A request and its reply, as JSON, for `explain` and the documentation.
    pub example: [&'static str; 2],
    /// Whether this call changes nothing, so that a client may repeat it.
    pub is_read: fn(&Operation) -> bool,
    /// When a healthy system may answer with `fail`.
    pub fails: Fails,
    /// The operations that show the effect of this call at the end of a run.
    pub final_reads: fn(&Operation) -> Vec<Operation>,
    /// The words for this call in reports.
    pub words: fn(&Operation) -> Phrases,
    /// Other names that scenarios and recorded histories may use.
    #[doc(hidden)]
    pub aliases: &'static [&'static str],
    /// Search terms, which are not accepted as its name.
    #[doc(hidden)]
    pub synonyms: &'static [&'static str],
    /// Whether this successful call depends on the state, so that it could have shown a bug.
    #[doc(hidden)]
    pub observes: fn(&Operation) -> bool,
    /// The long and the short wording of a result, or `None` to print its plain value.
    #[doc(hidden)]
    pub result_words: fn(&Operation) -> Option<(String, String)>,
    /// Writes the fields of a request that `request` cannot describe.
    #[doc(hidden)]
    pub encode: Option<fn(&Operation) -> Json>,
    /// Reads a result that `result` cannot describe.
    #[doc(hidden)]
    pub decode: Option<Decoder>,
    /// Whether every Maelstrom error code leaves the outcome unknown, as in Maelstrom's own client.
    #[doc(hidden)]
    pub ignores_error_codes: bool,
    /// Converts an argument or a result from the forms that other tools record.
    #[doc(hidden)]
    pub import: fn(&Value, CallPart) -> Value,
    /// The argument of this call in a script; `None` if the call is a follow-up of another one.
    #[doc(hidden)]
    pub scripted: fn(&Operation) -> Option<Value>,
}

impl Function {
    /// Defines a kind of client operation with cautious defaults: it may change the state, and its
    /// argument and result may be any value. `about` gives its meaning in a sentence.
    #[must_use]
    pub const fn new(name: &'static str, about: &'static str) -> Self {
        Self {
            name,
            about,
            argument: ValueShape::Any,
            result: ValueShape::Any,
            request: &[],
            reply: None,
            example: ["", ""],
            is_read: |_| false,
            fails: Fails::Rarely,
            final_reads: |_| Vec::new(),
            words: Phrases::of_call,
            aliases: &[],
            synonyms: &[],
            observes: |operation| operation.function.definition().reply.is_some(),
            result_words: |_| None,
            encode: None,
            decode: None,
            ignores_error_codes: false,
            import: |value, _| value.clone(),
            scripted: |operation| Some(operation.value.clone()),
        }
    }

    /// Defines a read without an argument, whose result is in the field `value` of the reply. To
    /// see the final state, clients repeat the same read at the end of a run.
    #[must_use]
    pub const fn read(name: &'static str, about: &'static str) -> Self {
        Self {
            argument: ValueShape::Nil,
            result: ValueShape::State,
            reply: Some("value"),
            is_read: |_| true,
            fails: Fails::Never,
            final_reads: |read| vec![read.clone()],
            ..Self::new(name, about)
        }
    }

    /// Defines an update that a client invokes only in consequence of another operation, such as
    /// the release of a lock. A script, which is a fixed list of operations, leaves it out.
    #[must_use]
    pub const fn follow_up(name: &'static str, about: &'static str) -> Self {
        Self { result: ValueShape::Argument, scripted: |_| None, ..Self::new(name, about) }
    }

    /// Whether this is its name, or an alias.
    #[must_use]
    #[doc(hidden)]
    pub fn is_called(&self, name: &str) -> bool {
        self.name == name || self.aliases.contains(&name)
    }
}

/// One of the two values of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallPart {
    /// The value that the client sends.
    Argument,
    /// The value that it gets back.
    Result,
}

/// When a healthy system may answer a call with `fail`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fails {
    /// Never.
    Never,
    /// Now and then.
    Rarely,
    /// Often, if clients contend, as for a CAS.
    OnConflict,
    /// Even in every call. So in the recovery phase, a `fail` is as good as a success.
    Freely,
}

/// The type of an argument or a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ValueShape {
    /// Any value.
    Any,
    /// The state of an object. It may be any value; nil means that the object is empty.
    State,
    /// A result that only acknowledges.
    Acknowledgement,
    /// A result that only acknowledges. The history repeats the argument in its place.
    Argument,
    /// Nil.
    Nil,
    /// A whole number.
    Number,
    /// A whole number, or nil.
    NumberOrNil,
    /// A text or a number, or nil for the empty text.
    Text,
    /// A list.
    List,
    /// A list of two.
    Pair,
    /// A list of pairs, each of which ends with a whole number or nil.
    NumbersByKey,
}

impl ValueShape {
    /// Whether the value has this type.
    #[must_use]
    #[doc(hidden)]
    pub fn fits(self, value: &Value) -> bool {
        match (self, value) {
            (Self::Any | Self::State | Self::Acknowledgement | Self::Argument, _)
            | (Self::Nil | Self::NumberOrNil | Self::Text, Value::Nil)
            | (Self::Number | Self::NumberOrNil | Self::Text, Value::Int(_))
            | (Self::Text, Value::Text(_))
            | (Self::List, Value::List(_)) => true,
            (Self::Pair, Value::List(values)) => values.len() == 2,
            (Self::NumbersByKey, Value::List(pairs)) => {
                pairs.iter().all(|pair| matches!(pair.elements(), [_, Value::Int(_) | Value::Nil]))
            }
            _ => false,
        }
    }

    /// The type in words.
    #[must_use]
    #[doc(hidden)]
    pub const fn expected(self) -> &'static str {
        match self {
            Self::Any | Self::State | Self::Acknowledgement | Self::Argument => "a value",
            Self::Nil => "nil",
            Self::Number => "a whole number",
            Self::NumberOrNil => "a whole number, or nil",
            Self::Text => "a text, or nil",
            Self::List => "a list",
            Self::Pair => "a list of two",
            Self::NumbersByKey => "a map of whole numbers",
        }
    }
}

/// The function of an operation. It compares, hashes, prints and dereferences as its name.
#[derive(Clone, Copy)]
pub struct FunctionName {
    name: &'static str,
    definition: &'static Function,
}

impl FunctionName {
    /// Its definition; a general one, if only its name is known.
    #[must_use]
    #[doc(hidden)]
    pub const fn definition(self) -> &'static Function {
        self.definition
    }

    /// Whether a workload defines it. If not, elara knows only its name.
    #[must_use]
    #[doc(hidden)]
    pub const fn is_defined(self) -> bool {
        // The stand-in definitions of unknown functions have an empty name.
        !self.definition.name.is_empty()
    }

    /// Whether it is this very function, and not another workload's with the same name.
    #[must_use]
    pub fn is(self, function: &'static Function) -> bool {
        std::ptr::eq(self.definition, function)
    }
}

impl From<&'static Function> for FunctionName {
    fn from(definition: &'static Function) -> Self {
        Self { name: definition.name, definition }
    }
}

impl From<&'static str> for FunctionName {
    /// A function that is known only by its name. It gets a nameless stand-in definition, which
    /// only tells whether it is a read.
    fn from(name: &'static str) -> Self {
        static READ: Function = Function::read("", "");
        static OTHER: Function = Function::new("", "");

        // `items` reads a whole shopping cart. `is_read` knows only the reads of a key's value.
        let is_read = functions::is_read(name) || name == functions::ITEMS;
        Self { name, definition: if is_read { &READ } else { &OTHER } }
    }
}

impl Deref for FunctionName {
    type Target = str;

    fn deref(&self) -> &str {
        self.name
    }
}

impl PartialEq for FunctionName {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for FunctionName {}

impl PartialEq<str> for FunctionName {
    fn eq(&self, name: &str) -> bool {
        self.name == name
    }
}

impl PartialEq<&str> for FunctionName {
    fn eq(&self, name: &&str) -> bool {
        self.name == *name
    }
}

impl PartialOrd for FunctionName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for FunctionName {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name.cmp(other.name)
    }
}

impl Hash for FunctionName {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl fmt::Debug for FunctionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.name, f)
    }
}

impl fmt::Display for FunctionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name)
    }
}

impl Serialize for FunctionName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name)
    }
}

impl<'de> Deserialize<'de> for FunctionName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(interned(&String::deserialize(deserializer)?).into())
    }
}
