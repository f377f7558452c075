//! Predefined workloads.
//!
//! `ycsb-a` to `ycsb-f` are those of B. F. Cooper et al., "Benchmarking cloud serving systems with
//! YCSB", 2010: the same mixes, distributions and record sizes, with etcd's operations.

use crate::workload::Workload;

/// A predefined workload.
#[derive(Clone, Copy, Debug)]
pub struct Preset {
    /// Its name.
    pub name: &'static str,
    /// Its TOML file, which can serve as a template.
    pub text: &'static str,
}

macro_rules! presets {
    ($($name:literal),*) => {
        [$(Preset { name: $name, text: include_str!(concat!("../presets/", $name, ".toml")) }),*]
    };
}

/// All presets.
pub const ALL: [Preset; 16] = presets![
    "mixed",
    "puts",
    "reads",
    "inserts",
    "deletes",
    "lists",
    "transactions",
    "watched",
    "locks",
    "everything",
    "ycsb-a",
    "ycsb-b",
    "ycsb-c",
    "ycsb-d",
    "ycsb-e",
    "ycsb-f"
];

/// Returns the preset with this name.
#[must_use]
pub fn find(name: &str) -> Option<Preset> {
    ALL.into_iter().find(|preset| preset.name == name)
}

impl Preset {
    /// Returns the workload.
    ///
    /// # Panics
    /// Never: a test parses every preset.
    #[must_use]
    pub fn workload(self) -> Workload {
        Workload::parse(self.text).expect("the files of presets are tested")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_preset_is_a_workload_that_says_what_it_is() {
        for preset in ALL {
            assert!(!preset.workload().description.is_empty(), "{}", preset.name);
        }
    }
}
