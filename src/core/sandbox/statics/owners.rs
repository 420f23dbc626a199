//! Decides whose static a path names.
//!
//! A crate is the user's unless `Cargo.lock` takes it from a registry, so dependencies by path and
//! from Git are the user's too. A symbol has only the name of its crate. If that does not identify
//! a package, the sources in Cargo's cache decide.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{env, fs};

use super::names::{crates_in, readable};

/// The crates of Rust that have statics, or whose traits and types a path may name.
const OF_RUST: [&str; 7] =
    ["std", "core", "alloc", "std_detect", "panic_unwind", "compiler_builtins", "__rustc"];

/// The libraries of elara, without their prefix. A user's crate may have that prefix too.
const OF_ELARA: &str = "base checkers cli crash_test diagnosis explanation explore history_check \
    kit linux patterns process proptest report run sandbox scenario sdk simulation \
    specialized_checkers systems tcp tokio transactions workloads";

/// The crates whose statics elara itself changes in each run, wherever they come from.
const USED_BY_ELARA: [&str; 9] = [
    "crc32c",
    "fastrand",
    "getrandom",
    "memchr",
    "mio",
    "rand",
    "tokio",
    "tracing",
    "tracing_core",
];

/// The statics that macros and generators put into the user's crates, and that hold no state of a
/// node: the crate that is their source, and the static's name.
const OF_MACROS: [(&str, &str); 15] = [
    ("antithesis_sdk", "FUN_NAME"),
    ("antithesis_sdk", "GUARD"),
    ("antithesis_sdk", "TRACKER"),
    ("clap_derive", "DEFAULT_STRINGS"),
    ("clap_derive", "DEFAULT_VALUE"),
    ("clap_derive", "DEFAULT_VALUES"),
    ("inventory", "__INVENTORY"),
    ("lazy_regex", "RE"),
    ("metrics", "METRIC_KEY"),
    ("protobuf", "descriptor"),
    ("protobuf", "file_descriptor_proto_lazy"),
    ("protobuf", "instance"),
    ("tokio", "__KEY"),
    ("tracing", "CALLSITE"),
    ("tracing", "__CALLSITE"),
];

/// The words after which a crate's root declares an item.
const DECLARATIONS: [&str; 7] = ["mod", "static", "mut", "ref", "fn", "struct", "enum"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    User,
    /// A published crate.
    Dependency,
    /// Rust, elara or a known macro.
    Ignored,
}

pub(super) struct Owners {
    /// The packages from a registry, by the usual name of their crate. Each version has the name of
    /// its folder, such as `md-5-0.10.6`.
    published: BTreeMap<String, Vec<String>>,
    /// The usual names of the crates of all other packages, and that of the program.
    own: BTreeSet<String>,
    /// The folders with the sources of each registry.
    registries: Vec<PathBuf>,
    /// The names that the manifests of published packages give to their libraries.
    library_names: OnceCell<BTreeSet<String>>,
}

impl Owners {
    /// `None` if the lock file is not found.
    pub fn of_this_program() -> Option<Self> {
        let program = env::current_exe().unwrap_or_default();
        let package = env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
        let starts = [package, Some(program.clone()), env::current_dir().ok()];
        let folders = starts.iter().flatten().flat_map(|start| start.ancestors());
        let mut locks = folders.flat_map(|folder| fs::read_to_string(folder.join("Cargo.lock")));
        let lock = locks.find(|lock| lock.contains("name = \"elara-sandbox\""))?;

        let cargo = env::var_os("CARGO_HOME").map(PathBuf::from);
        let cargo = cargo.or_else(|| Some(env::home_dir()?.join(".cargo"))).unwrap_or_default();
        let registries = fs::read_dir(cargo.join("registry/src")).into_iter().flatten().flatten();
        Some(Self::new(&lock, &program, registries.map(|entry| entry.path()).collect()))
    }

    fn new(lock: &str, program: &Path, registries: Vec<PathBuf>) -> Self {
        let mut published = BTreeMap::<_, Vec<_>>::new();
        let mut own = BTreeSet::new();
        for package in lock.split("[[package]]").skip(1) {
            let [name, version, source] =
                ["name", "version", "source"].map(|key| value_of(key, package).unwrap_or_default());
            let crate_name = name.replace('-', "_");
            if source.starts_with("registry+") || source.starts_with("sparse+") {
                published.entry(crate_name).or_default().push(format!("{name}-{version}"));
            } else {
                own.insert(crate_name);
            }
        }

        // Cargo appends a hash to the name of a test program.
        let file = program.file_name().unwrap_or_default().to_string_lossy();
        let is_hash = |text: &str| text.len() == 16 && u64::from_str_radix(text, 16).is_ok();
        let name = file.rsplit_once('-').filter(|(_, hash)| is_hash(hash));
        own.insert(name.map_or(&*file, |(name, _)| name).replace('-', "_"));
        Self { published, own, registries, library_names: OnceCell::new() }
    }

    /// The owner of the static with this full path.
    pub fn of(&self, path: &str) -> Owner {
        if self.is_of_macro(path) {
            return Owner::Ignored;
        }

        // Only the crate that comes last in the build can name all others.
        let owners = crates_in(path).map(|(name, item)| self.of_crate(name, item));
        let owners: Vec<_> = owners.collect();
        if owners.is_empty() || owners.contains(&Owner::User) { Owner::User } else { owners[0] }
    }

    fn is_of_macro(&self, path: &str) -> bool {
        let mut known = OF_MACROS.iter().filter(|(_, name)| path.contains(name));
        known.any(|(package, name)| {
            let is_used = self.published.contains_key(*package) || self.own.contains(*package);
            is_used && readable(path).rsplit("::").next() == Some(name)
        })
    }

    /// The owner of an item in the root of a crate.
    fn of_crate(&self, name: &str, item: &str) -> Owner {
        let is_of_elara = match name.strip_prefix("elara_") {
            Some(rest) => OF_ELARA.split(' ').any(|library| library == rest),
            // A test program may be called `elara` too.
            None => name == "elara" && item == "builder",
        };
        if is_of_elara || OF_RUST.contains(&name) {
            return Owner::Ignored;
        }

        let is_published = match (self.published.get(name), self.own.contains(name)) {
            (Some(_), false) => true,
            // A file such as `tests/raft.rs` has the name of a dependency.
            (Some(folders), true) => folders.iter().any(|folder| self.declares(folder, item)),
            // It is patched.
            (None, true) => USED_BY_ELARA.contains(&name),
            (None, false) => self.library_names().contains(name),
        };
        match is_published {
            true if USED_BY_ELARA.contains(&name) => Owner::Ignored,
            true => Owner::Dependency,
            false => Owner::User,
        }
    }

    /// Whether the root of a published crate declares this item.
    fn declares(&self, folder: &str, item: &str) -> bool {
        let root = self.read(folder, "src/lib.rs").unwrap_or_default();
        let words = root.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
        // A published crate is built without its tests.
        item != "tests"
            && words.windows(2).any(|pair| DECLARATIONS.contains(&pair[0]) && pair[1] == item)
    }

    fn library_names(&self) -> &BTreeSet<String> {
        let library_of = |folder: &String| {
            let manifest = self.read(folder, "Cargo.toml")?;
            let table = manifest.split_once("\n[lib]")?.1.split("\n[").next()?;
            value_of("name", table).map(String::from)
        };
        let read_all = || self.published.values().flatten().filter_map(library_of).collect();
        self.library_names.get_or_init(read_all)
    }

    fn read(&self, folder: &str, file: &str) -> Option<String> {
        let read = |registry: &PathBuf| fs::read_to_string(registry.join(folder).join(file)).ok();
        self.registries.iter().find_map(read)
    }
}

/// The text of a key in a table that Cargo has written.
fn value_of<'a>(key: &str, table: &'a str) -> Option<&'a str> {
    table.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(" = \"")?.strip_suffix('"'))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCK: &str = r#"
[[package]]
name = "my-store"
version = "0.1.0"

[[package]]
name = "company-log"
version = "0.1.0"
source = "git+https://example.com/log#0123"

[[package]]
name = "tokio"
version = "1.51.0"
source = "git+https://example.com/tokio#0123"

[[package]]
name = "md-5"
version = "0.10.6"
source = "registry+https://github.com/rust-lang/crates.io-index"

[[package]]
name = "metrics"
version = "0.24.0"
source = "sparse+https://example.com/index/"
"#;

    #[test]
    fn each_crate_is_the_users_unless_it_is_published() {
        let registry = temp_dir::TempDir::new().unwrap();
        let write = |file: &str, text: &str| {
            let path = registry.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write("md-5-0.10.6/Cargo.toml", "[package]\nname = \"md-5\"\n\n[lib]\nname = \"md5\"\n");
        write("metrics-0.24.0/src/lib.rs", "mod recorder;\nmod tests;\n");
        let program = Path::new("/build/deps/metrics-0123456789abcdef");
        let owners = Owners::new(LOCK, program, vec![registry.path().to_owned()]);

        let cases = [
            ("my_store::CACHE", Owner::User),
            ("company_log::LEVEL", Owner::User),
            ("renamed_library::CACHE", Owner::User),
            ("elara_demo::CACHE", Owner::User),
            ("NO_MANGLE", Owner::User),
            ("<u8 as my_store::Id>::next::LAST", Owner::User),
            ("<md5::Md5 as core::convert::From<my_store::Key>>::from::LAST", Owner::User),
            ("metrics::a_test::CACHE", Owner::User),
            ("metrics::tests::CACHE", Owner::User),
            ("my_store::parse::RE", Owner::User),
            ("metrics::recorder::GLOBAL", Owner::Dependency),
            ("<md5::TABLE as core::ops::deref::Deref>::deref::LAZY", Owner::Dependency),
            ("my_store::put::{{closure}}::METRIC_KEY", Owner::Ignored),
            ("my_store::ID::__KEY::{{constant}}::{{closure}}::VAL", Owner::Ignored),
            ("tokio::runtime::task::id::NEXT_ID", Owner::Ignored),
            ("std::io::stdio::STDOUT", Owner::Ignored),
            ("elara_crash_test::closures::OUTCOMES", Owner::Ignored),
            ("elara::builder::sandboxed::HISTORIES", Owner::Ignored),
        ];
        for (path, owner) in cases {
            assert_eq!(owners.of(path), owner, "{path}");
        }
    }

    #[test]
    fn all_libraries_of_elara_are_listed() {
        let manifest = fs::read_to_string("../../../Cargo.toml").unwrap();
        let names = manifest.lines().filter(|line| line.contains("{ path = \"src/"));
        let mut libraries = BTreeSet::from(["tokio".to_owned()]);
        for name in names.filter_map(|line| line.strip_prefix("elara-")?.split(' ').next()) {
            libraries.insert(name.replace('-', "_"));
        }
        assert_eq!(libraries, OF_ELARA.split(' ').map(String::from).collect());
    }
}
