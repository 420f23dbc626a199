//! A validator for the part of JSON Schema (draft 2020-12) that the schema of scenarios uses. It
//! panics at an unknown keyword, so that no rule of the schema goes unchecked.

use std::sync::LazyLock;

use elara::book::systems;
use elara_scenario::ScenarioFile;
use serde_json::Value;

/// The schema for the systems that come with elara.
pub fn schema() -> &'static Value {
    static SCHEMA: LazyLock<Value> = LazyLock::new(|| {
        let systems: Vec<_> =
            systems().into_iter().map(|system| system.description().clone()).collect();
        elara_scenario::schema::schema(&systems, &[])
    });
    &SCHEMA
}

pub fn parse(text: &str) -> Result<ScenarioFile, String> {
    crate::parse_file("s.json", text.as_bytes(), &[]).map_err(|error| error.to_string())
}

/// Collects the JSON pointer of every object in a value.
pub fn objects(value: &Value, path: &str, found: &mut Vec<String>) {
    match value {
        Value::Object(entries) => {
            found.push(path.to_owned());
            for (key, item) in entries {
                objects(item, &format!("{path}/{key}"), found);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                objects(item, &format!("{path}/{index}"), found);
            }
        }
        _ => {}
    }
}

/// Validates a value against the schema `root`, and returns the first error.
pub fn complaint(root: &Value, value: &Value) -> Option<String> {
    Validator { root }.check(root, value, "").err()
}

/// The keys of all objects that the schema describes, each once.
pub fn keys(schema: &Value, found: &mut Vec<String>) {
    match schema {
        Value::Object(entries) => {
            for (key, item) in entries {
                if key == "properties" {
                    let names = item.as_object().expect("properties are an object").keys();
                    found.extend(names.cloned());
                }
                keys(item, found);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| keys(item, found)),
        _ => {}
    }
    found.sort();
    found.dedup();
}

struct Validator<'a> {
    root: &'a Value,
}

impl Validator<'_> {
    fn check(&self, schema: &Value, value: &Value, path: &str) -> Result<(), String> {
        for (keyword, argument) in schema.as_object().expect("a schema is an object") {
            let fits = match keyword.as_str() {
                "$schema" | "$defs" | "title" | "description" | "examples" | "pattern"
                | "default" => true,
                "$ref" => {
                    let pointer = argument.as_str().and_then(|text| text.strip_prefix('#'));
                    let schema = self.root.pointer(pointer.expect("references are local"));
                    self.check(schema.expect("the reference leads somewhere"), value, path)?;
                    true
                }
                "anyOf" => {
                    let all = argument.as_array().expect("anyOf is a list");
                    all.iter().any(|schema| self.check(schema, value, path).is_ok())
                }
                "type" => has_type(value, argument.as_str().expect("types are texts")),
                "enum" => argument.as_array().expect("enum is a list").contains(value),
                "const" => argument == value,
                "minimum" => number(value).is_none_or(|n| n >= number(argument).expect("a number")),
                "maximum" => number(value).is_none_or(|n| n <= number(argument).expect("a number")),
                "minItems" => length(value).is_none_or(|n| Some(n) >= argument.as_u64()),
                "maxItems" => length(value).is_none_or(|n| Some(n) <= argument.as_u64()),
                "items" => {
                    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
                        self.check(argument, item, &format!("{path}[{index}]"))?;
                    }
                    true
                }
                "required" => argument
                    .as_array()
                    .expect("required is a list")
                    .iter()
                    .all(|key| value.get(key.as_str().expect("keys are texts")).is_some()),
                // One pass checks both keywords.
                "additionalProperties" if schema.get("properties").is_some() => true,
                "properties" | "additionalProperties" => self.properties(schema, value, path)?,
                other => panic!("this validator does not know the keyword {other}"),
            };
            if !fits {
                return Err(format!("{path}: {keyword}"));
            }
        }
        Ok(())
    }

    fn properties(&self, schema: &Value, value: &Value, path: &str) -> Result<bool, String> {
        let Some(entries) = value.as_object() else { return Ok(true) };
        for (key, item) in entries {
            let path = format!("{path}.{key}");
            match (schema["properties"].get(key), &schema["additionalProperties"]) {
                (Some(schema), _) => self.check(schema, item, &path)?,
                (None, Value::Bool(false)) => return Err(format!("{path}: unknown")),
                (None, Value::Null) => {}
                (None, more) => self.check(more, item, &path)?,
            }
        }
        Ok(true)
    }
}

fn has_type(value: &Value, name: &str) -> bool {
    match name {
        "object" => value.is_object(),
        "array" => value.is_array(),
        "string" => value.is_string(),
        "null" => value.is_null(),
        "boolean" => value.is_boolean(),
        "number" => value.is_number(),
        "integer" => value.is_u64() || value.is_i64(),
        other => panic!("this validator does not know the type {other}"),
    }
}

fn number(value: &Value) -> Option<f64> {
    value.as_f64()
}

fn length(value: &Value) -> Option<u64> {
    value.as_array().map(|items| items.len() as u64)
}
