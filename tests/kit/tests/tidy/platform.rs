//! Only `platform/` knows the operating system.

use std::collections::BTreeSet;

use crate::assert_none;
use crate::paths::is_word;
use crate::sources::{Source, is_test_attribute, matcher, production_in, read};

/// These directories, with all the crates below them.
const PRODUCT: [&str; 4] = ["core/", "agent/", "consul/", "sim/"];
/// The namespaces and TUN devices of `sim run --real`, which only Linux has and nothing else uses.
const SANDBOX: &str = "sim/real/src/sandbox/";
const OS_CRATES: &str = "nix rustix libc procfs sd_notify signal_hook ctrlc sysinfo netdev \
    process_wrap win32job winapi windows windows_service windows_sys";

fn product() -> impl Iterator<Item = &'static Source> {
    let is_sandbox = matcher(&[SANDBOX]);
    production_in(&PRODUCT).filter(move |source| !is_sandbox(&source.path))
}

#[test]
fn product_code_is_the_same_on_every_system() {
    assert_none("move this to platform/", product().flat_map(os_uses));
}

#[test]
fn product_crates_depend_on_no_system() {
    let packages: BTreeSet<_> =
        product().filter_map(|source| Some(source.path.split_once("/src/")?.0)).collect();
    assert!(packages.contains("agent/driver") && packages.contains("sim/engine"), "{packages:?}");
    let violations = packages
        .iter()
        .filter(|it| !SANDBOX.starts_with(&format!("{it}/src/")))
        .flat_map(|package| {
            let path = format!("{package}/Cargo.toml");
            os_dependencies(&read(&path)).into_iter().map(move |line| format!("{path}: {line}"))
        });
    assert_none("move this to platform/, or to the dev-dependencies", violations);
}

fn is_os_crate(name: &str) -> bool {
    OS_CRATES.split(' ').any(|it| it == name)
}

fn os_uses(source: &Source) -> Vec<String> {
    let is_os_path = |path: &&str| {
        path.starts_with("std::os::") || path.split_once("::").is_some_and(|it| is_os_crate(it.0))
    };
    let paths = source.modules.iter().flat_map(|module| &module.paths).map(String::as_str);
    let mut found = Vec::from_iter(paths.filter(is_os_path));
    let lines = Vec::from_iter(source.code.lines().map(str::trim));
    // The attributes of one item stay together: a test may ask for a system.
    for group in lines.chunk_by(|one, next| one.starts_with("#[") && next.starts_with("#[")) {
        if !group.iter().any(|line| line.starts_with("//") || is_test_attribute(line)) {
            found.extend(group.iter().copied().filter(|line| names_a_system(line)));
        }
    }
    found.iter().map(|what| format!("{}: {what}", source.path)).collect()
}

fn names_a_system(line: &str) -> bool {
    let has = |words: &[&str]| line.split(|c| !is_word(c)).any(|it| words.contains(&it));
    has(&["target_os", "target_family", "target_vendor", "target_env"])
        || (has(&["cfg", "cfg_attr"]) && has(&["unix", "windows"]))
        || ["\"/proc/", "\"/proc\"", "\"/sys/"].iter().any(|path| line.contains(path))
}

fn os_dependencies(manifest: &str) -> Vec<String> {
    let (mut table, mut found) = ("", Vec::new());
    for line in manifest.lines() {
        if line.starts_with('[') {
            table = line;
        }
        let name = line.split(['.', ' ']).next().unwrap_or_default().replace('-', "_");
        // WebAssembly is an architecture without a system.
        let is_for_wasm = line.contains("target_arch = \"wasm32\"") && !names_a_system(line);
        if !table.contains("dev-dependencies")
            && (name == "[target" && !is_for_wasm || is_os_crate(&name))
        {
            found.push(line.to_owned());
        }
    }
    found
}

#[test]
fn uses_of_a_system_are_found() {
    for (code, expected) in [
        ("#[cfg(not(unix))]\nfn a() {}", 1),
        ("if cfg!(target_os = \"linux\") {}", 1),
        ("use std::{fs, os::unix::fs::MetadataExt};", 1),
        ("nix::unistd::getpid();", 1),
        ("read(\"/proc/self/stat\");", 1),
        ("// cfg(unix)\nlet unix = list.windows(2);", 0),
        ("#[cfg(test)]\n#[cfg(unix)]\nmod tests {\n    use nix::unistd;\n}", 0),
        ("#[cfg(all(test, unix))]\nmod tests;", 0),
    ] {
        assert_eq!(os_uses(&Source::new("sim/src/a.rs", code)).len(), expected, "{code}");
    }
    for (manifest, expected) in [
        ("[dependencies]\nsd-notify.workspace = true", 1),
        ("[target.'cfg(unix)'.dependencies]\nother = \"1\"", 1),
        ("[target.'cfg(unix)'.dev-dependencies]\nnix.workspace = true", 0),
    ] {
        assert_eq!(os_dependencies(manifest).len(), expected, "{manifest}");
    }
}
