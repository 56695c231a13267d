//! The commit that a program is built from.
//!
//! This is a macro because a build script would make Cargo recompile the package's library and tests after every commit.

mod git;

use std::env;
use std::path::PathBuf;

use proc_macro::TokenStream;

/// A constant `&'static str`: `UWASA_COMMIT` if it is set and not empty, else the full hash that `.git` names, else `unknown`.
///
/// Every commit recompiles the crate that calls this. Call it only in a program's `main.rs`, and pass the value to the library.
#[proc_macro]
pub fn commit(input: TokenStream) -> TokenStream {
    assert!(input.is_empty(), "`commit!` takes no arguments");
    let mut inputs = Vec::new();
    let given = env::var("UWASA_COMMIT").ok().filter(|commit| !commit.is_empty());
    let commit = given.or_else(|| {
        let package = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR")?);
        git::head(&package, &mut inputs)
    });
    let code = expansion(commit.as_deref().unwrap_or("unknown"), &inputs);
    code.parse().expect("the expansion is valid Rust")
}

/// Rustc does not see what a macro reads. The unused constants put it into the dependency file, and nothing into the program.
fn expansion(commit: &str, inputs: &[PathBuf]) -> String {
    let paths = inputs.iter().filter_map(|path| path.to_str());
    let tracked: String =
        paths.map(|path| format!("const _: &[u8] = include_bytes!({path:?}); ")).collect();
    format!("{{ const _: Option<&str> = option_env!(\"UWASA_COMMIT\"); {tracked}{commit:?} }}")
}

#[cfg(test)]
mod tests {
    use super::expansion;

    #[test]
    fn the_expansion_tracks_its_inputs_and_escapes_them() {
        assert_eq!(
            expansion("a\"b", &[r"C:\.git\HEAD".into()]),
            concat!(
                r#"{ const _: Option<&str> = option_env!("UWASA_COMMIT"); "#,
                r#"const _: &[u8] = include_bytes!("C:\\.git\\HEAD"); "a\"b" }"#
            )
        );
    }
}
