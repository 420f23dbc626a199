//! Turns the symbol of a static into the path that a user would write.
//!
//! A test declares a static by that path. So it is the same with both of Rust's manglings, and with
//! any optimisation.

/// The full path of a Rust static; `None` for a variable of C or of the compiler.
///
/// A static with `no_mangle` has no path, but Rust names statics in capitals, and C hardly does.
pub(super) fn demangled(symbol: &str) -> Option<String> {
    if let Ok(path) = rustc_demangle::try_demangle(symbol) {
        return Some(without_suffix(&format!("{path:#}")).to_owned());
    }

    let name = without_suffix(symbol);
    let is_capital = |letter: char| matches!(letter, 'A'..='Z' | '0'..='9' | '_');
    let is_of_rust = name.starts_with(char::is_uppercase) && name.chars().all(is_capital);
    (is_of_rust && !symbol.starts_with("DW.ref.")).then(|| name.to_owned())
}

/// LLVM appends `.0` to a field that it has split off, and `.llvm.123` to a name that it exports.
fn without_suffix(name: &str) -> &str {
    name.split_once('.').map_or(name, |(name, _)| name)
}

/// The crates that a full path names, each with the item after it. Those of `<a::A as b::B>::f::X`
/// are `a` with `A`, and `b` with `B`.
pub(super) fn crates_in(path: &str) -> impl Iterator<Item = (&str, &str)> {
    let paths = path.split(|letter: char| !letter.is_alphanumeric() && !"_:".contains(letter));
    paths.filter_map(|path| {
        let mut segments = path.split("::");
        Some((segments.next().filter(|name| !name.is_empty())?, segments.next()?))
    })
}

/// A full path without traits, generic arguments and closures, and without the parts that
/// `thread_local!` and `lazy_static!` add.
pub(super) fn readable(path: &str) -> String {
    let mut kept: Vec<String> = Vec::new();
    for segment in split_outside_brackets(path, "::") {
        if let Some(header) = segment.strip_prefix('<').and_then(|rest| rest.strip_suffix('>')) {
            kept = vec![readable(self_type(header))];
        } else if !segment.starts_with('{') {
            kept.push(segment.split('<').next().unwrap_or(segment).to_owned());
        }
    }

    // Older versions of Rust call the value of a thread-local only `VAL`.
    if path.ends_with("::__RUST_STD_INTERNAL_VAL") || path.ends_with("}::VAL") {
        kept.pop();
    }

    let path = kept.join("::");
    path.strip_suffix("::deref::__stability::LAZY").unwrap_or(&path).to_owned()
}

/// The type in `T as Trait`, `impl Trait for T`, `impl T` or `T`.
fn self_type(header: &str) -> &str {
    match header.strip_prefix("impl ") {
        Some(rest) => split_outside_brackets(rest, " for ").pop().unwrap_or(rest),
        None => split_outside_brackets(header, " as ")[0],
    }
}

fn split_outside_brackets<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut depth = 0;
    for (index, letter) in text.char_indices() {
        match letter {
            '<' | '{' | '(' | '[' => depth += 1,
            '>' if text[..index].ends_with('-') => {}
            '>' | '}' | ')' | ']' => depth -= 1,
            _ if depth == 0 && index >= start && text[index..].starts_with(separator) => {
                parts.push(&text[start..index]);
                start = index + separator.len();
            }
            _ => {}
        }
    }
    parts.push(&text[start..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_manglings_give_the_same_name() {
        let cases = [
            ("a::f::X", "a::f::{{closure}}::X", "a::f::{closure#0}::X"),
            ("a::A::f::X", "a::A<T>::f::X", "<a::A<_>>::f::X"),
            ("a::A::f::X", "a::m::<impl a::A>::f::X", "<a::A>::f::X"),
            ("a::A::f::X", "a::m::<impl b::B<c::C> for a::A>::f::X", "<a::A as b::B<c::C>>::f::X"),
            ("a::A::f::X", "<a::A<fn() -> T> as b::B>::f::X", "<a::A<fn() -> _> as b::B>::f::X"),
            (
                "a::KEY",
                "a::KEY::{{constant}}::{{closure}}::VAL",
                "a::KEY::{K#0}::{closure#1}::__RUST_STD_INTERNAL_VAL",
            ),
            (
                "a::TABLE",
                "<a::TABLE as core::ops::deref::Deref>::deref::__stability::LAZY",
                "<a::TABLE as core::ops::deref::Deref>::deref::__stability::LAZY",
            ),
        ];
        for (name, legacy, v0) in cases {
            assert_eq!([readable(legacy), readable(v0)], [name; 2]);
        }
    }

    #[test]
    fn the_suffixes_of_llvm_are_removed() {
        for suffix in ["", ".0", ".llvm.123", ".1.llvm.123"] {
            for symbol in ["_ZN5store5CACHE17h0123456789abcdefE", "_RNvCs1234_5store5CACHE"] {
                assert_eq!(demangled(&format!("{symbol}{suffix}")).unwrap(), "store::CACHE");
            }
        }
    }

    #[test]
    fn only_capitals_are_a_rust_static_without_a_path() {
        assert_eq!(demangled("HAS_RUN.0").unwrap(), "HAS_RUN");
        let others = ["mi_stats", "completed.0", "OPENSSL_ia32cap_P", "__TMC_END__", "DW.ref.f"];
        assert_eq!(others.map(demangled), [const { None }; 5]);
    }
}
