//! Comparisons with Linux that need real files or real tools, which a probe does not have.

use super::Sandbox;
use crate::programs::runnable;
use support::needs;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs");

/// Prepares real files, and runs a command first under elara, which leaves them as they are.
#[track_caller]
fn assert_same_output(preparation: &str, command: &str) {
    let mut sandbox = Sandbox::new();
    sandbox.natively(preparation);
    let simulated = sandbox.run(command).output;
    let native = sandbox.natively(command);

    assert!(!native.is_empty(), "the command prints nothing");
    let differences: Vec<_> =
        simulated.lines().zip(native.lines()).filter(|(one, other)| one != other).collect();
    assert_eq!(differences, [], "under elara, and on Linux");
    assert_eq!(simulated, native);
}

fn python(script: &str) -> String {
    runnable(&format!("python3 {PROGRAMS}/{script}"))
}

#[test]
fn each_way_to_copy_works_between_each_pair_of_places() {
    // More than a pipe holds.
    assert_same_output("seq 14000 > real; touch $(seq -f empty-%g 0 50)", &python("copies.py"));
}

#[test]
fn sockets_are_listed_with_their_processes() {
    needs::tool("ss");
    needs::tool("lsof");
    assert_same_output("true", &python("listed_sockets.py"));
}

#[test]
fn real_files_have_their_modes_also_after_a_change() {
    assert_same_output(
        "mkdir -m 700 keys; touch keys/a b c; chmod 600 keys/a; chmod 444 b; chmod 750 c",
        "stat -c %a keys keys/a b c; echo >> keys/a; mv c keys; stat -c %a keys keys/*",
    );
}

#[test]
fn a_read_only_real_file_takes_writes_until_a_program_sets_its_mode() {
    let folder = crate::programs::notices::folder(&serde_json::json!({
        "clients": { "run": "echo >> a && echo >> a && chmod 400 a && ! echo >> a" },
        "workload": "commands",
    }));
    folder.expect(0, &format!("touch a; chmod 444 a; {}", crate::programs::notices::RUN));
}

#[test]
fn a_shared_mapping_of_a_real_file_shows_later_changes() {
    // Changes of the second file stay in the node's memory.
    let other = temp_dir::TempDir::new().unwrap();
    let files = format!("old {}", other.child("old").display());
    assert_same_output(
        &format!("echo old | tee {files}"),
        &python(&format!("shared_mappings.py {files}")),
    );
}

#[test]
fn loaders_libraries_and_interpreters_come_from_the_nodes_tree() {
    needs::tool("cc");
    assert_same_output(
        "echo 'int code(void) { return 40; }' | cc -shared -xc - -o library
         echo 'int code(void); int main(int count, char **all) { return code() + count; }' > main.c
         cc main.c ./library -o relative -Wl,--dynamic-linker=own
         cc main.c ./library -o absolute -Wl,--dynamic-linker=$PWD/real
         cp $(ldd /bin/sh | grep -o '/[^ ]*/ld-[^ ]*') real; mv library spare",
        "try() { for it in relative absolute script; do ./$it; echo $it $?; done; }
         cp spare library; cp relative copy; echo '#!./copy' > script; chmod +x script; try
         mv real own; try; ln -s own real; try; chmod -x own; try",
    );
}

#[test]
fn a_write_through_aio_survives_a_power_failure_only_with_a_sync() {
    needs::tool("cc");
    let mut sandbox = Sandbox::new();
    sandbox.natively(&format!("cc {PROGRAMS}/aio.c -o aio; printf - | tee a b c d"));
    assert_eq!(sandbox.run("./aio && cat a b c d").output, "++++");

    sandbox.disk.power_failure(sandbox.now);
    assert_eq!(sandbox.run("cat a b c d").output, "+++-");
}
