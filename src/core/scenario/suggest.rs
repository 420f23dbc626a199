//! "Did you mean": finds the known name that an unknown one may stand for.

use std::collections::BTreeSet;

/// A known name, and other words that people use for the same thing, in kebab-case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownName<'a> {
    /// The name.
    pub name: &'a str,
    /// The synonyms.
    pub synonyms: &'a [&'a str],
}

impl<'a> From<&'a str> for KnownName<'a> {
    fn from(name: &'a str) -> Self {
        Self { name, synonyms: &[] }
    }
}

impl KnownName<'_> {
    /// Whether this word is the name or a synonym, ignoring case and separators: `Split brain`
    /// matches `split-brain`.
    #[must_use]
    pub fn matches(&self, word: &str) -> bool {
        let word = normalize(word);
        self.name == word || self.synonyms.contains(&&*word)
    }
}

fn normalize(word: &str) -> String {
    word.trim().to_lowercase().replace(['_', ' '], "-")
}

/// Returns "did you mean ...?" if any known name is similar to `name`.
#[must_use]
pub fn did_you_mean<'a, K: Into<KnownName<'a>>>(
    name: &str,
    known: impl IntoIterator<Item = K>,
) -> Option<String> {
    let known: Vec<KnownName<'a>> = known.into_iter().map(Into::into).collect();
    let mut candidates = candidates(name, &known);
    // Things of different kinds may share a name.
    let mut seen = BTreeSet::new();
    candidates.retain(|&candidate| seen.insert(candidate));
    (!candidates.is_empty()).then(|| format!("did you mean {}?", one_of(&candidates)))
}

/// Tries exact matches of names and synonyms, then typos of names, then typos of synonyms, then
/// substrings.
fn candidates<'a>(name: &str, known: &[KnownName<'a>]) -> Vec<&'a str> {
    const SHOWN_MAX: usize = 5;
    const SHORT_LENGTH_MAX: usize = 3;

    let names = || known.iter().map(|known| known.name);
    let names_where = |predicate: &dyn Fn(&KnownName<'a>) -> bool| {
        known.iter().filter(|known| predicate(known)).map(|known| known.name).collect::<Vec<_>>()
    };

    let exact = names_where(&|known| known.matches(name));
    if !exact.is_empty() {
        return exact;
    }
    if let Some(near) = nearest(name, names()) {
        return vec![near];
    }

    // A short word is similar to too many others, so it must match a whole part of a name.
    if name.len() <= SHORT_LENGTH_MAX {
        return names()
            .filter(|known| known.split('-').any(|part| part == normalize(name)))
            .collect();
    }

    if let Some(near) = nearest(name, known.iter().flat_map(|known| known.synonyms).copied()) {
        return names_where(&|known| known.synonyms.contains(&near));
    }
    names().filter(|known| known.contains(&normalize(name))).take(SHOWN_MAX).collect()
}

/// The known name with the least edit distance, if that is at most a third of the length of `name`
/// (or 1).
pub(super) fn nearest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // The algorithm takes quadratic time, and no known name is nearly that long.
    const LENGTH_MAX: usize = 64;
    if name.len() > LENGTH_MAX {
        return None;
    }

    let length = name.chars().count();
    let limit = (length / 3).max(1);
    // A name of one letter is at distance 1 from every other.
    let is_near = |distance: usize| distance <= limit && (distance < length || distance == 0);

    let normalized = normalize(name);
    let distance = |known: &str| strsim::damerau_levenshtein(&normalized, &known.to_lowercase());
    let near = known.into_iter().filter(|known| is_near(distance(known)));
    // Typos are rare in the first letter.
    let has_other_initial = |known: &str| known.chars().next() != normalized.chars().next();
    near.min_by_key(|known| (distance(known), has_other_initial(known), *known))
}

/// The hint for an unknown name: "did you mean ...?", or else a list of the known names.
pub fn name_hint<'a, K: Into<KnownName<'a>>>(
    name: &str,
    known: impl IntoIterator<Item = K>,
) -> String {
    const SHOWN_MAX: usize = 40;

    let known: Vec<KnownName<'a>> = known.into_iter().map(Into::into).collect();
    if let Some(question) = did_you_mean(name, known.iter().copied()) {
        return question;
    }

    let names: Vec<&str> = known.iter().map(|known| known.name).collect();
    match names.len() {
        0 => String::new(),
        1..=SHOWN_MAX => format!("expected {}", one_of(&names)),
        count => {
            let examples = one_of(&names[..3]);
            format!("expected one of {count} names, such as {examples}; `elara list` shows them")
        }
    }
}

/// Formats the names as "`a`, `b` or `c`".
#[must_use]
pub fn one_of(names: &[&str]) -> String {
    let quoted: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    match quoted.split_last() {
        None => String::new(),
        Some((last, [])) => last.clone(),
        Some((last, rest)) => format!("{} or {last}", rest.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_finds_the_nearest_name() {
        let known = ["partition", "pause", "power-failure"];
        assert_eq!(nearest("partion", known), Some("partition"));
        assert_eq!(nearest("power_failure", known), Some("power-failure"));
        assert_eq!(nearest("Puase", known), Some("pause"));
        assert_eq!(nearest("earthquake", known), None);
        assert_eq!(nearest(&"p".repeat(10_000), known), None);
        assert_eq!(nearest("d", ["h", "s"]), None);
    }

    #[test]
    fn a_synonym_matches_despite_case_separators_and_typos() {
        let known = [
            KnownName { name: "majority-quorum", synonyms: &["split-brain", "quorum"] },
            KnownName { name: "lease", synonyms: &["ttl"] },
        ];
        for word in ["split-brain", "Split brain", "split_brain", "split-brian", "majority"] {
            assert_eq!(candidates(word, &known), ["majority-quorum"], "{word}");
        }
        assert_eq!(candidates("tls", &known), Vec::<&str>::new(), "it is not nearly `ttl`");
    }

    #[test]
    fn the_hint_lists_all_names_unless_one_is_similar() {
        assert_eq!(name_hint("x", ["cut", "stalled"]), "expected `cut` or `stalled`");
        assert_eq!(name_hint("cutt", ["cut", "stalled"]), "did you mean `cut`?");
    }
}
