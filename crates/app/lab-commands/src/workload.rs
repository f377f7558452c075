//! Loads workloads: presets by name, others from a TOML file.

use synod_workload::{Workload, presets};

/// Returns the TOML text of a preset or a file.
pub(crate) fn text(name: &str) -> Result<String, String> {
    if let Some(preset) = presets::find(name) {
        return Ok(preset.text.into());
    }
    let names = presets::ALL.map(|preset| preset.name).join(", ");
    synod_text::read_lossy(name).map_err(|error| {
        format!("`{name}` is neither a workload ({names}) nor a readable file: {error}")
    })
}

/// Returns the parsed workload.
pub(crate) fn find(name: &str) -> Result<Workload, String> {
    Workload::parse(&text(name)?).map_err(|error| format!("{name}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_however_an_editor_saved_it() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("workload.toml");
        let preset = text("mixed").unwrap();
        let latin_1 = [b"# caf\xe9\n", preset.as_bytes()].concat();
        for content in synod_text::saved_forms(&preset).into_iter().chain([latin_1]) {
            std::fs::write(&file, content).unwrap();
            assert_eq!(find(file.to_str().unwrap()), find("mixed"));
        }
    }
}
