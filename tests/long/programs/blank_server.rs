//! The folder of `elara new --server blank` keeps the promise of its comments.

use std::fs;

use super::runnable;
use support::program::out;
use support::user::User;

#[test]
fn the_blank_server_passes_and_loses_a_write_without_its_sync() {
    let user = User::new();
    let elara = |arguments: &[&str]| user.elara(arguments).output().expect("the program starts");
    let replace = |file: &str, old: &str, new: &str| {
        let text = fs::read_to_string(user.path(file)).expect("it was written");
        assert!(text.contains(old), "{file} lacks {old}");
        user.write(file, &text.replace(old, new));
    };

    assert!(elara(&["new", "--server", "blank", "db"]).status.success());
    for command in ["python3 server.py", "python3 client.py"] {
        replace("db/scenario.json", command, &runnable(command));
    }

    let run =
        ["run", "db/scenario.json", "--trust", "--set", "nemesis={\"swarm\":[\"power-failure\"]}"];
    let correct = elara(&run);
    assert_eq!(correct.status.code(), Some(0), "{}", out(&correct));

    // An earlier version dropped a record that zeros followed, which takes the two power failures
    // of this seed.
    let twice = elara(&["run", "db/scenario.json", "--trust", "--seed", "7"]);
    assert_eq!(twice.status.code(), Some(0), "{}", out(&twice));

    replace("db/server.py", "            os.fsync(log.fileno())\n", "");
    let loses =
        |seed| out(&elara(&[&run[..], &["--seed", seed]].concat())).contains("(linearizability)");
    assert!(["1", "2", "3"].into_iter().any(loses));
}
