//! The ways to look inside a program.

use super::maelstrom::run;

#[test]
fn strace_prints_the_calls_of_a_node_and_changes_no_result() {
    let options = "-w echo --node-count 2 --time-limit 2 --seed 1 --format json";
    let result = |(code, text): &(i32, String)| {
        let mut documents = serde_json::Deserializer::from_str(text).into_iter();
        let report: serde_json::Value = documents.next().expect("a report").expect("it is JSON");
        (*code, report["digest"].as_str().expect("a digest").to_owned(), report["verdict"].clone())
    };
    let plain = run("echo.py", options);
    for (option, has_calls) in [("--strace", [true, true]), ("--strace=n1", [false, true])] {
        let traced = run("echo.py", &format!("{options} {option}"));
        assert_eq!(result(&traced), result(&plain));
        let found = ["n0", "n1"].map(|node| traced.1.contains(&format!("s {node} calls read(0, ")));
        assert_eq!(found, has_calls, "{}", traced.1);
    }
    let (code, text) = run("echo.py", &format!("{options} --strace=n2"));
    assert!(code == 2 && text.contains("there is no node `n2`"), "{text}");
}
