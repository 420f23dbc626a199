//! Turns the bytes of a user's file into UTF-8. All readers use it: those of scenarios, histories,
//! seed files and results.

use std::io::Read;

use encoding_rs_io::DecodeReaderBytesBuilder;

/// The input without its byte order mark, and converted if that mark is UTF-16's. Other bytes pass
/// unchanged, so the caller still has to refuse invalid UTF-8.
pub fn as_utf8<R: Read>(input: R) -> impl Read + use<R> {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(input)
}
