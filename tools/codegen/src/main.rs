//! Generates the Rust code of all interface definitions: `cargo run -p synod-codegen`.
//!
//! The generated code is checked in, so that building Synod needs no protobuf compiler. The test of
//! this program generates it again and compares.

use protox::prost::Message;
use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

/// The crates with definitions in `proto/`. Their code is written to `src/generated/`.
const CRATES: [&str; 2] = ["crates/libs/api", "crates/services/compute/compute"];

/// The crate that also embeds its definitions as encoded descriptors, and the name of their file.
const DESCRIPTORS_CRATE: &str = "crates/libs/api";
const DESCRIPTORS: &str = "descriptors.bin";

/// File contents by name.
type Files = BTreeMap<String, Vec<u8>>;

fn main() -> Result<(), Box<dyn Error>> {
    for name in CRATES {
        let directory = generated(name);
        let files = generate(name)?;
        fs::create_dir_all(&directory)?;
        for stale in read(&directory)?.keys().filter(|it| !files.contains_key(*it)) {
            fs::remove_file(directory.join(stale))?;
        }
        for (file, content) in files {
            fs::write(directory.join(file), content)?;
        }
    }
    Ok(())
}

fn workspace_path(path: &str) -> PathBuf {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("Cargo starts this program");
    Path::new(&package).join("../..").join(path)
}

fn generated(name: &str) -> PathBuf {
    workspace_path(name).join("src/generated")
}

/// Returns the files generated from a crate's `proto/` directory.
fn generate(name: &str) -> Result<Files, Box<dyn Error>> {
    let definitions = workspace_path(name).join("proto");
    let descriptors = protox::compile(read(&definitions)?.keys(), [&definitions])?;
    let encoded = descriptors.encode_to_vec();
    let output = tempfile::tempdir()?;
    tonic_prost_build::configure()
        .bytes(".")
        .build_transport(false)
        .emit_rerun_if_changed(false)
        .out_dir(output.path())
        .compile_fds(descriptors)?;
    let mut files = read(output.path())?;
    if name == DESCRIPTORS_CRATE {
        files.insert(DESCRIPTORS.to_owned(), encoded);
    }
    Ok(files)
}

/// Reads every file in a directory.
fn read(directory: &Path) -> Result<Files, Box<dyn Error>> {
    let mut files = Files::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().expect("an entry has a name").to_string_lossy().into_owned();
        files.insert(name, fs::read(path)?);
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checked_in_code_is_what_the_definitions_generate() {
        for name in CRATES {
            let (stored, current) = (read(&generated(name)).unwrap(), generate(name).unwrap());
            let differs = |file: &&String| stored.get(*file) != current.get(*file);
            let stale: Vec<&String> = stored.keys().chain(current.keys()).filter(differs).collect();
            assert!(stale.is_empty(), "{name}: {stale:?} differ: run `cargo run -p synod-codegen`");
        }
    }
}
