//! The values of RESP2 and RESP3 (<https://redis.io/docs/latest/develop/reference/protocol-spec/>).

/// A value that nests deeper counts as malformed. No command of Redis comes near it.
const DEPTH_MAX: usize = 32;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Resp<'a> {
    Nil,
    /// A status such as `OK`, or a number or a boolean as it is written.
    Plain(&'a [u8]),
    Bytes(&'a [u8]),
    Error(&'a [u8]),
    /// An array, a set, or the keys and values of a map.
    List(Vec<Self>),
    Push(Vec<Self>),
}

/// The reason why bytes have no value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Problem {
    Incomplete,
    Malformed,
}

/// Takes a line without its end.
pub(super) fn line<'a>(bytes: &mut &'a [u8]) -> Result<&'a [u8], Problem> {
    let end = bytes.iter().position(|byte| *byte == b'\n').ok_or(Problem::Incomplete)?;
    let line = &bytes[..end];
    *bytes = &bytes[end + 1..];
    Ok(line.strip_suffix(b"\r").unwrap_or(line))
}

/// Takes a value.
pub(super) fn value<'a>(bytes: &mut &'a [u8]) -> Result<Resp<'a>, Problem> {
    nested(bytes, 0)
}

fn nested<'a>(bytes: &mut &'a [u8], depth: usize) -> Result<Resp<'a>, Problem> {
    let (kind, head) = line(bytes)?.split_first().ok_or(Problem::Malformed)?;
    if depth > DEPTH_MAX {
        return Err(Problem::Malformed);
    }
    let length = || {
        let length = str::from_utf8(head).ok().and_then(|digits| digits.parse::<u32>().ok());
        length.map(|length| length as usize).ok_or(Problem::Malformed)
    };
    let mut elements = |count: usize| -> Result<Vec<_>, _> {
        (0..count).map(|_| nested(bytes, depth + 1)).collect()
    };

    Ok(match kind {
        b'_' => Resp::Nil,
        b'$' | b'*' if head == b"-1" => Resp::Nil,
        b'+' | b':' | b',' | b'(' => Resp::Plain(head),
        b'#' => Resp::Plain(if head == b"t" { b"true" } else { b"false" }),
        b'-' => Resp::Error(head),
        b'*' | b'~' => Resp::List(elements(length()?)?),
        b'%' => Resp::List(elements(length()?.saturating_mul(2))?),
        b'>' => Resp::Push(elements(length()?)?),
        // Attributes only describe the value after them.
        b'|' => {
            elements(length()?.saturating_mul(2))?;
            nested(bytes, depth + 1)?
        }
        b'$' | b'!' | b'=' => {
            let content = bytes.split_off(..length()?).ok_or(Problem::Incomplete)?;
            if !line(bytes)?.is_empty() {
                return Err(Problem::Malformed);
            }
            match kind {
                b'!' => Resp::Error(content),
                // It begins with its format, as in `txt:`.
                b'=' => Resp::Bytes(content.get(4..).ok_or(Problem::Malformed)?),
                _ => Resp::Bytes(content),
            }
        }
        _ => return Err(Problem::Malformed),
    })
}
