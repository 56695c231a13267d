//! Stands in for the `protobuf-build` crate in the build script of `raft-proto`.
//!
//! That crate runs `protoc`, accepts only version 3, and bundles none for Apple Silicon, FreeBSD or 32-bit ARM. This one has
//! the calls that the script makes, on a parser in Rust.

use std::path::PathBuf;
use std::{env, fs};

/// Generates Rust modules from `.proto` files.
#[derive(Default, Debug)]
pub struct Builder {
    inputs: Vec<PathBuf>,
    includes: Vec<String>,
}

impl Builder {
    /// Without inputs.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes the `.proto` files of a directory as inputs.
    ///
    /// # Panics
    /// It cannot be read.
    pub fn search_dir_for_protos(&mut self, directory: &str) -> &mut Self {
        let entries = fs::read_dir(directory).expect("the package has this directory");
        let paths = entries.map(|entry| entry.expect("the directory is readable").path());
        self.inputs =
            paths.filter(|path| path.extension().is_some_and(|it| it == "proto")).collect();
        self.inputs.sort();
        self
    }

    /// Sets the directories in which imports are looked up.
    pub fn includes(&mut self, directories: &[String]) -> &mut Self {
        self.includes = directories.to_vec();
        self
    }

    /// The parser has Google's definitions built in.
    pub const fn include_google_protos(&mut self) -> &mut Self {
        self
    }

    /// Writes a module for each input, and `mod.rs`, to `$OUT_DIR/protos`.
    ///
    /// # Panics
    /// An input is invalid, or the directory cannot be written.
    pub fn generate(&self) {
        let out = PathBuf::from(env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR")).join("protos");
        fs::create_dir_all(&out).expect("OUT_DIR is writable");
        protobuf_codegen_pure::Codegen::new()
            .out_dir(&out)
            .inputs(&self.inputs)
            .includes(&self.includes)
            .customize(protobuf_codegen_pure::Customize {
                gen_mod_rs: Some(true),
                // Reflection is most of the generated code, and `raft` uses none.
                lite_runtime: Some(true),
                // The input asks for this too, by an option that the parser may not resolve.
                carllerche_bytes_for_bytes: Some(true),
                ..Default::default()
            })
            .run()
            .expect("the inputs are valid");
    }
}
