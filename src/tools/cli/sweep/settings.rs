//! `--vary`: lists of values, as hyperfine's `--parameter-list`. A *setting* has one value of each
//! list, and is applied like `--set`.

use elara_scenario::path_covers;

use crate::Failure;

/// More settings are probably a mistake, and nobody could read their table.
const SETTINGS_MAX: usize = 1_000;

/// One `--vary`.
#[derive(Clone, Debug)]
pub struct Variable {
    paths: Vec<String>,
    /// For each choice, a `PATH=VALUE` for each path.
    choices: Vec<Vec<String>>,
}

impl Variable {
    /// Parses the value of `--vary`, such as `disk.sync=1ms,10ms`. Colons vary several paths
    /// together: `A:B=1:x,2:y` has the two choices `A=1 B=x` and `A=2 B=y`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (paths, values) =
            text.split_once('=').ok_or("expected a path and values, such as disk.sync=1ms,10ms")?;
        let paths: Vec<String> = paths.split(':').map(|path| path.trim().to_owned()).collect();
        if paths.iter().any(|path| path == "seed") {
            return Err("each setting runs the same seeds; choose them with --seeds".into());
        }

        let mut choices = Vec::new();
        for choice in &expand_ranges(&split(values, ',')?)? {
            let choice = choice.as_str();
            let values = if paths.len() == 1 { vec![choice] } else { split(choice, ':')? };
            if values.contains(&"") {
                return Err("a value is empty; write \"\" for an empty text".into());
            }
            if values.len() != paths.len() {
                return Err(format!(
                    "`{choice}` must have {} values between colons, one for each path",
                    paths.len()
                ));
            }

            let assignments =
                paths.iter().zip(values).map(|(path, value)| format!("{path}={value}")).collect();
            if choices.contains(&assignments) {
                return Err(format!("`{choice}` is listed twice; remove one"));
            }
            choices.push(assignments);
        }
        Ok(Self { paths, choices })
    }
}

/// Replaces each range by its numbers. As in `--seeds`, `3..7` excludes 7 and `3..=7` includes it.
fn expand_ranges(values: &[&str]) -> Result<Vec<String>, String> {
    let range_of = |value: &str| {
        let (from, to) = value.split_once("..")?;
        let end = match to.strip_prefix('=') {
            Some(last) => last.parse::<usize>().ok()?.saturating_add(1),
            None => to.parse().ok()?,
        };
        Some(from.parse().ok()?..end)
    };

    let mut all = Vec::new();
    for value in values {
        match range_of(value) {
            None => all.push((*value).to_owned()),
            Some(range) if (1..=SETTINGS_MAX).contains(&range.len()) => {
                all.extend(range.map(|number| number.to_string()));
            }
            Some(_) => return Err(format!("`{value}` must have 1 to {SETTINGS_MAX} numbers")),
        }
    }
    Ok(all)
}

/// Splits a text at each separator outside of JSON's strings, lists and objects.
fn split(text: &str, separator: char) -> Result<Vec<&str>, String> {
    let mut depth = 0_i32;
    let mut is_in_string = false;
    let mut is_escaped = false;
    let parts = text.split(|character| {
        match character {
            _ if is_escaped => is_escaped = false,
            '"' => is_in_string = !is_in_string,
            _ if is_in_string => is_escaped = character == '\\',
            '[' | '{' => depth += 1,
            ']' | '}' => depth -= 1,
            _ => return character == separator && depth == 0,
        }
        false
    });
    let parts = parts.map(str::trim).collect();

    if depth != 0 || is_in_string {
        return Err("a bracket or a quotation mark has no partner; put single quotes around the \
            whole option"
            .into());
    }
    Ok(parts)
}

/// All combinations of the values of the `--vary` options, each as a list of `PATH=VALUE`. The last
/// option changes fastest. Without any option there is one combination, which is empty.
pub fn settings(variables: &[Variable]) -> Result<Vec<Vec<String>>, Failure> {
    let mut settings = vec![Vec::new()];
    let mut seen: Vec<&str> = Vec::new();
    for Variable { paths, choices } in variables {
        for path in paths {
            if let Some(earlier) = seen.iter().find(|earlier| path_covers(path, earlier)) {
                return Err(Failure::Other(format!(
                    "--vary sets {earlier} twice; put all its values into one list"
                )));
            }
            seen.push(path);
        }

        if settings.len() * choices.len() > SETTINGS_MAX {
            return Err(Failure::Other(format!(
                "--vary makes more than {SETTINGS_MAX} settings; list fewer values"
            )));
        }
        settings = settings
            .iter()
            .flat_map(|setting| choices.iter().map(move |choice| [&setting[..], choice].concat()))
            .collect();
    }
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separators_inside_json_belong_to_their_value() {
        let parts = split(r#"1ms, ["a","b"],{"x":[1,2]},"a,\"]",http://a"#, ',').unwrap();
        assert_eq!(parts, ["1ms", r#"["a","b"]"#, r#"{"x":[1,2]}"#, r#""a,\"]""#, "http://a"]);
    }

    #[test]
    fn options_multiply_and_the_paths_of_one_option_vary_together() {
        let variables =
            ["a=1,2", r#"b:c=3:{"k":4},5:6"#].map(|text| Variable::parse(text).unwrap());
        let all: Vec<String> =
            settings(&variables).unwrap().iter().map(|one| one.join(" ")).collect();
        assert_eq!(
            all,
            [r#"a=1 b=3 c={"k":4}"#, "a=1 b=5 c=6", r#"a=2 b=3 c={"k":4}"#, "a=2 b=5 c=6"]
        );
    }
}
