//! The error for an unknown key, which may be a typo, a synonym, or a key that belongs elsewhere in
//! the file.

use serde_json::Value;

use crate::comment;
use crate::error::Problem;
use crate::json::{JsonEntry, shorten};
use crate::keys::Context;
use crate::schema::schema;
use crate::suggest::{KnownName, did_you_mean, nearest, one_of};

/// The number of nesting levels that are searched for a misplaced key. Deeper objects are parts of
/// faults.
const DEPTH_MAX: usize = 3;

/// The recursion limit of `collect_objects`, because definitions in the schema may refer to
/// themselves.
const RECURSION_MAX: usize = 6;

const TOP_LEVEL: &str = "the scenario itself, not in a part of it";

const COMMENT: KnownName<'_> =
    KnownName { name: comment::KEY, synonyms: &["//", "#", "comment", "comments", "note"] };

/// The error for a key that is not among the `known` keys of its object. The hint is the first that
/// applies: a synonym or a typo, the object in which the key belongs, a looser match, or all keys.
pub fn unknown_key(
    entry: &JsonEntry,
    object_name: &str,
    known: &[KnownName<'static>],
    context: &Context<'_>,
) -> Problem {
    let key = &entry.key;
    let problem =
        Problem::at_id(entry.id, format!("unknown key `{}` in {object_name}", shorten(key)));

    let known = || known.iter().copied().chain([COMMENT]);
    let synonym = known().find(|known| known.matches(key)).map(|known| known.name);
    if let Some(intended) = synonym.or_else(|| nearest(key, known().map(|known| known.name))) {
        return problem.hint(format!("did you mean `{intended}`?"));
    }

    let locations = valid_locations(key, context);
    // For these two objects, the schema has the keys of both simulated systems and real servers. So
    // the key may be in the right object, but belong to the other form of scenario.
    let is_of_other_form = match object_name {
        "the scenario" => locations == [TOP_LEVEL],
        "the cluster" => locations == ["`cluster`"],
        _ => false,
    };
    if is_of_other_form {
        let has_servers = known().all(|known| known.name != "system");
        return problem.hint(if has_servers {
            "it cannot be combined with `servers`, so remove one of the two"
        } else {
            "it is only for real servers, in a scenario with the key `servers`"
        });
    }
    if !locations.is_empty() {
        return problem.hint(format!("it belongs in {}", locations.join(" or in ")));
    }

    if let Some(question) = did_you_mean(key, known()) {
        return problem.hint(question);
    }
    let names: Vec<&str> =
        known().map(|key| key.name).filter(|name| *name != COMMENT.name).collect();
    problem.hint(format!("expected {}", one_of(&names)))
}

/// Describes the outermost objects that accept this key. Faults count only if every kind of fault
/// accepts it.
fn valid_locations(key: &str, context: &Context<'_>) -> Vec<String> {
    let root = schema(std::slice::from_ref(context.system()), &[]);
    let top = Section { path: String::new(), is_list: false, schemas: vec![&root] };
    let mut sections = vec![top];
    for _ in 0..DEPTH_MAX {
        let found = sections
            .iter()
            .filter(|section| section.schemas.iter().all(|schema| has_key(schema, key)));
        let found: Vec<String> = found.map(Section::describe).collect();
        if !found.is_empty() {
            return found;
        }

        sections = sections.iter().flat_map(|section| section.children(&root)).collect();
    }
    Vec::new()
}

fn has_key(schema: &Value, key: &str) -> bool {
    schema["properties"].get(key).is_some()
}

/// A part of a scenario: an object, or the entries of a list.
struct Section<'s> {
    path: String,
    is_list: bool,
    /// The schemas of its objects. A fault, for example, has one for each kind.
    schemas: Vec<&'s Value>,
}

impl<'s> Section<'s> {
    /// The sections one level down: the objects, and the lists of objects, under this one's keys.
    fn children(&self, root: &'s Value) -> Vec<Self> {
        let keys =
            self.schemas.iter().filter_map(|schema| schema["properties"].as_object()).flatten();

        let mut sections = Vec::new();
        for (name, schema) in keys {
            let mut objects = Vec::new();
            let mut entries = Vec::new();
            collect_objects(root, schema, RECURSION_MAX, &mut objects, &mut entries);

            let path =
                if self.path.is_empty() { name.clone() } else { format!("{}.{name}", self.path) };
            sections.push(Self { path: path.clone(), is_list: false, schemas: objects });
            sections.push(Self { path, is_list: true, schemas: entries });
        }

        sections.retain(|section| !section.schemas.is_empty());
        sections
    }

    fn describe(&self) -> String {
        match &*self.path {
            "" => TOP_LEVEL.to_owned(),
            path if self.is_list => format!("an entry of `{path}`"),
            path => format!("`{path}`"),
        }
    }
}

/// Adds the objects that `schema` allows to `objects`, and those that it allows in lists to
/// `entries`.
fn collect_objects<'s>(
    root: &'s Value,
    schema: &'s Value,
    depth_left: usize,
    objects: &mut Vec<&'s Value>,
    entries: &mut Vec<&'s Value>,
) {
    let Some(depth_left) = depth_left.checked_sub(1) else { return };

    // Other references are those of a record's origin, which only repeats the top level.
    if let Some(name) = schema["$ref"].as_str().and_then(|name| name.strip_prefix("#/$defs/")) {
        collect_objects(root, &root["$defs"][name], depth_left, objects, entries);
    }

    if schema["properties"].is_object() {
        objects.push(schema);
    }
    if schema["items"].is_object() {
        // The objects of the item schema are the entries. Lists inside lists are ignored.
        collect_objects(root, &schema["items"], depth_left, entries, &mut Vec::new());
    }
    for schema in schema["anyOf"].as_array().into_iter().flatten() {
        collect_objects(root, schema, depth_left, objects, entries);
    }
}
