//! A statement of SQL as tokens, to show it on one line with its parameters and without secrets.
//!
//! If any part of a statement mentions a secret, all its values are hidden, since only a parser
//! with the schema could tell which one is meant.

use std::rc::Rc;

use elara_base::words::payloads::mentions_secret;

use crate::traffic::database::{Access, AccessKind, HIDDEN, Meaning};
use crate::traffic::postgres::values::Datum;

#[derive(Clone, Default)]
pub(super) struct Sql {
    /// Each token, and whether space or a comment is before it.
    tokens: Rc<[(bool, Token)]>,
    pub is_secret: bool,
    pub control: Option<Control>,
}

/// The effect of a statement on the transaction of its session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Control {
    Begin,
    End,
}

#[derive(Clone)]
enum Token {
    /// A keyword, a name or a sign.
    Word(String),
    Literal(Datum),
    /// `$1` has the number 1.
    Parameter(usize),
}

impl Token {
    fn is(&self, keyword: &str) -> bool {
        matches!(self, Self::Word(word) if word.eq_ignore_ascii_case(keyword))
    }
}

impl Sql {
    pub fn new(text: &str) -> Self {
        let is_secret = mentions_secret(text);
        let mut tokens = Vec::new();
        let mut rest = text;
        loop {
            let start = skip_space(rest);
            let is_spaced = start.len() < rest.len() && !tokens.is_empty();
            let Some((token, length)) = next_token(start) else { break };
            rest = &start[length..];

            // A setting decides whether a backslash escapes a quote, and a password may lack its
            // quotes by mistake. Either way, the end of the secret is uncertain.
            let follows_keyword =
                tokens.last().is_some_and(|(_, last)| Token::is(last, "password"))
                    && matches!(&token, Token::Word(word) if word.starts_with('"') || is_last(rest))
                    && start.starts_with(|it: char| it == '"' || it.is_alphabetic());
            if follows_keyword || (is_secret && start[..length].contains('\\')) {
                tokens.push((is_spaced, Token::Word(HIDDEN.to_owned())));
                break;
            }
            tokens.push((is_spaced, token));
        }

        let is = |position: usize, keywords: &[&str]| {
            let token = tokens.get(position).map(|(_, token)| token);
            token.is_some_and(|token| keywords.iter().any(|keyword| token.is(keyword)))
        };
        let goes_on = (1..4).any(|position| is(position, &["to", "chain"]));
        let control = if is(0, &["begin", "start"]) {
            Some(Control::Begin)
        } else {
            (is(0, &["commit", "end", "rollback", "abort"]) && !goes_on).then_some(Control::End)
        };
        Self { tokens: tokens.into(), is_secret, control }
    }

    /// A statement whose text is not on the connection. Its values may be anything.
    pub fn unknown() -> Self {
        Self { is_secret: true, ..Self::new("(unknown statement)") }
    }

    /// Its text, in which each parameter has its value if there is one.
    pub fn with_parameters(&self, parameters: &[Datum]) -> (String, Meaning) {
        let hidden = Datum::hidden();
        let mut text = String::new();
        let mut meaning = Meaning::default();
        let mut filled = Vec::new();
        for (is_spaced, token) in &*self.tokens {
            let datum = match token {
                Token::Word(_) => None,
                Token::Literal(datum) => Some(datum),
                Token::Parameter(number) => parameters.get(number.wrapping_sub(1)),
            };
            let datum = datum.map(|datum| if self.is_secret { &hidden } else { datum });

            if *is_spaced {
                text.push(' ');
            }
            match (token, datum) {
                (_, Some(datum)) => text += &datum.text,
                (Token::Word(word), None) => text += word,
                (Token::Parameter(number), None) => text = format!("{text}${number}"),
                (Token::Literal(_), None) => unreachable!("a literal has its value"),
            }
            meaning.shape += if let Token::Word(word) = token { word } else { "?" };
            meaning.values.extend(datum.map(|datum| datum.value.clone()));
            filled.push(datum.map_or(token.clone(), |datum| Token::Literal(datum.clone())));
        }

        meaning.arguments = meaning.values.len();
        meaning.access = access(&filled);
        (text, meaning)
    }
}

/// Whether only the end of the statement follows.
fn is_last(rest: &str) -> bool {
    skip_space(rest).chars().next().is_none_or(|next| next == ';')
}

/// Skips space and comments. Comments of the form `/* */` nest.
fn skip_space(mut text: &str) -> &str {
    let mut depth = 0_usize;
    loop {
        text = text.trim_start();
        if let Some(rest) = text.strip_prefix("/*") {
            depth += 1;
            text = rest;
        } else if let Some(rest) = text.strip_prefix("*/").filter(|_| depth > 0) {
            depth -= 1;
            text = rest;
        } else if let Some(next) = text.chars().next().filter(|_| depth > 0) {
            text = &text[next.len_utf8()..];
        } else if text.starts_with("--") {
            text = text.trim_start_matches(|it| it != '\n' && it != '\r');
        } else {
            return text;
        }
    }
}

/// The token at the start of a text, and its length.
fn next_token(text: &str) -> Option<(Token, usize)> {
    let first = text.chars().next()?;
    let end_of = |from: usize, is_part: fn(char) -> bool| {
        text.len() - text[from..].trim_start_matches(is_part).len()
    };
    let is_in_name = |it: char| it.is_alphanumeric() || it == '_';

    if first == '\'' || text.starts_with("E'") || text.starts_with("e'") {
        let (content, length) = string(text, '\'', first != '\'');
        return Some((Token::Literal(Datum::of_text(&content)), length));
    }
    if first == '$' {
        let end = end_of(1, is_in_name);
        if let Ok(number) = text[1..end].parse() {
            return Some((Token::Parameter(number), end));
        }
        // A string between two tags, such as `$$` or `$body$`.
        if text[end..].starts_with('$') {
            let (tag, rest) = text.split_at(end + 1);
            let (content, after) = rest.split_once(tag).unwrap_or((rest, ""));
            return Some((Token::Literal(Datum::of_text(content)), text.len() - after.len()));
        }
    }

    let length = match first {
        '"' => string(text, '"', false).1,
        '0'..='9' => end_of(0, |it| it.is_alphanumeric() || it == '.'),
        _ if is_in_name(first) => end_of(0, |it| it.is_alphanumeric() || it == '_' || it == '$'),
        _ => first.len_utf8(),
    };
    let word = &text[..length];
    let token = if first.is_ascii_digit() {
        Token::Literal(Datum::bare(word))
    } else {
        Token::Word(word.to_owned())
    };
    Some((token, length))
}

/// The content and the length of a string that begins at the first `quote`. It may lack its end.
fn string(text: &str, quote: char, has_escapes: bool) -> (String, usize) {
    let mut content = String::new();
    let mut characters = text.char_indices().skip_while(|(_, it)| *it != quote).skip(1).peekable();
    while let Some((offset, character)) = characters.next() {
        if character == quote && characters.next_if(|(_, next)| *next == quote).is_none() {
            return (content, offset + 1);
        }
        content.push(character);
        if character == '\\' && has_escapes {
            content.extend(characters.next().map(|(_, escaped)| escaped));
        }
    }
    (content, text.len())
}

/// Guesses the table and the rows of the first `SELECT`, `UPDATE` or `INSERT`.
fn access(tokens: &[Token]) -> Option<Access> {
    let find = |tokens: &[Token], keyword| tokens.iter().position(|token| token.is(keyword));
    let after = |keyword| find(tokens, keyword).map(|position| &tokens[position + 1..]);
    let values = |tokens: &[Token]| {
        let literals = tokens.iter().filter_map(|token| match token {
            Token::Literal(datum) => Some(datum.value.clone()),
            _ => None,
        });
        literals.collect::<Vec<_>>()
    };

    let verbs = ["select", "update", "insert"];
    let verb = tokens.iter().find_map(|token| verbs.into_iter().find(|verb| token.is(verb)))?;
    let mut row = values(after("where").unwrap_or_default());
    let (table, kind) = match verb {
        "select" if find(tokens, "for").is_some() => return None,
        "select" => (after("from")?, AccessKind::Read),
        "insert" => {
            // Only with `ON CONFLICT DO UPDATE` can it replace a row. Most keys come first.
            row = values(after("values").filter(|_| after("update").is_some())?);
            row.truncate(1);
            (after("into")?, AccessKind::Overwrite)
        }
        _ => {
            // It overwrites if it assigns a plain value, as in `SET units = 7`.
            let settings = after("set")?;
            let settings = &settings[..find(settings, "where").unwrap_or(settings.len())];
            let is_plain = |setting: &[Token]| match setting {
                [_, _, Token::Literal(_)] => true,
                [_, _, sign, Token::Literal(_)] => sign.is("-"),
                [_, _, Token::Literal(_), cast, ..] => cast.is(":"),
                _ => false,
            };
            let overwrites = settings.split(|token| token.is(",")).any(is_plain);
            (after("update")?, if overwrites { AccessKind::Overwrite } else { AccessKind::Change })
        }
    };

    let (Token::Word(name), _) = (match table {
        [_schema, dot, name, rest @ ..] if dot.is(".") => (name, rest),
        _ => table.split_first()?,
    }) else {
        return None;
    };
    Some(Access { kind, object: name.to_ascii_lowercase(), row })
}
