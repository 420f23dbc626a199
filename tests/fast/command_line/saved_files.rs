//! All readers decode a file in the same way, however an editor or a shell has saved it.

use std::fs;

use support::folder::TestFolder;
use support::program::SMALL;

pub const ENCODINGS: [&str; 4] = ["UTF-8", "UTF-8 with a mark", "UTF-16LE", "UTF-16BE"];

/// The text in one of [`ENCODINGS`]. UTF-16 gets a byte order mark.
pub fn encode(text: &str, encoding: &str) -> Vec<u8> {
    let marked = format!("\u{feff}{text}");
    match encoding {
        "UTF-8" => text.into(),
        "UTF-16LE" => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        "UTF-16BE" => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        _ => marked.into(),
    }
}

#[test]
fn scenarios_seed_files_and_results_are_read_in_each_encoding() {
    let results = ENCODINGS.map(|encoding| {
        let folder = TestFolder::new();
        let save = |file, text: &str| {
            fs::write(folder.path(file), encode(&text.replace('\n', "\r\n"), encoding)).unwrap();
        };
        save("s.json", &SMALL.replacen('{', "{\n\"about\": \"größer 😀\",", 1));
        save(
            "s.seeds.jsonl",
            "{\"seed\": 77, \"checker\": \"durability\", \"elara\": \"0.1.0\"}\n",
        );

        let (sweep, _) = folder.document("sweep s.json --seeds 1 --format json");
        assert_eq!(sweep["remembered"]["runs"], 1, "{encoding}");
        save("results.json", &format!("{sweep:#}"));
        let (merged, _) = folder.document("merge results.json --format json");
        merged["scenario-digest"].as_str().expect("a digest").to_owned()
    });
    assert!(results.iter().all(|digest| *digest == results[0]), "{results:?}");
}

#[test]
fn a_history_in_another_encoding_is_refused_with_the_cause() {
    let entry = r#"{"process":0,"type":"invoke","f":"write","value":"é"}"#;
    let latin_1 = entry.chars().map(|character| character as u8).collect();
    let marked = encode(entry, "UTF-8 with a mark");
    let utf_32 = format!("\u{feff}{entry}");

    let folder = TestFolder::new();
    for (bytes, cause) in [
        (latin_1, "is not in UTF-8"),
        (encode(entry, "UTF-16LE")[2..].to_vec(), "save it as UTF-8"),
        (utf_32.chars().flat_map(|it| u32::from(it).to_le_bytes()).collect(), "save it as UTF-8"),
        (b"\x1f\x8b\x08\x08".to_vec(), "decompress the file"),
        (b"\x28\xb5\x2f\xfd".to_vec(), "decompress the file"),
        (marked.repeat(2), "remove the byte order mark"),
    ] {
        fs::write(folder.path("h"), bytes).unwrap();
        folder.refused("check h --model register", cause);
    }
}
