//! Passes on the level of optimisation, which Cargo tells only a build script.

fn main() {
    let level = std::env::var_os("OPT_LEVEL").unwrap_or_default();
    println!("cargo::rustc-env=ELARA_OPT_LEVEL={}", level.display());
    println!("cargo::rerun-if-changed=build.rs");
}
