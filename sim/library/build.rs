//! Builds the scenarios of the library into the program, so that it has them wherever it is installed.

use std::fs;
use std::path::{Path, PathBuf};

fn main() {
    // Read when the script runs: clones that share a build directory also share the compiled script.
    let package =
        std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo names the package's directory");
    let folder = Path::new(&package).join("../../scenarios");
    println!("cargo:rerun-if-changed={}", folder.display());
    let library = format!(
        "Library {{ scenarios: {}, papers: {} }}\n",
        list(&folder),
        list(&folder.join("papers"))
    );
    let out = std::env::var_os("OUT_DIR").expect("cargo names a folder for what is made");
    fs::write(Path::new(&out).join("library.rs"), library).expect("the folder can be written");
}

/// A list in Rust: the name of each scenario, and its text by the path of the file.
fn list(folder: &Path) -> String {
    let entries = fs::read_dir(folder).expect("the scenarios are in the repository");
    let files = entries.map(|entry| entry.expect("an entry of the library").path());
    let mut files: Vec<PathBuf> = files
        .filter(|file| file.extension().is_some_and(|extension| extension == "toml"))
        .collect();
    files.sort();
    let line = |file: &PathBuf| {
        let name = file.file_stem().expect("a file has a name").to_string_lossy();
        format!("    ({name:?}, include_str!({:?})),\n", file.display().to_string())
    };
    format!("&[\n{}]", files.iter().map(line).collect::<String>())
}
