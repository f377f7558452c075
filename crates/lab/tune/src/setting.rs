//! The settings that a search varies.

/// The index of a value for each setting, in the order of the settings.
pub type Choice = Vec<usize>;

/// The index of a setting's starting value.
pub(crate) const START: usize = 0;

/// A flag of a node, with the values to try.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Setting {
    /// The flag, without its dashes.
    pub name: String,
    /// Distinct values. The first is the starting value; a setting without others stays as it is.
    pub values: Vec<String>,
    /// The index of the product's default, if it is among the values. It has done well on other
    /// workloads, so the search needs less evidence to choose it.
    pub default: Option<usize>,
    /// A change needs a new cluster, so the search needs more evidence to propose one.
    pub needs_new_cluster: bool,
}

impl Setting {
    /// Returns the argument of a node that sets the value with this index.
    #[must_use]
    pub fn argument(&self, value: usize) -> String {
        format!("--{}={}", self.name, self.values[value])
    }
}

/// Returns the number of values besides the starting ones.
pub(crate) fn alternatives(settings: &[Setting]) -> usize {
    settings.iter().map(|setting| setting.values.len() - 1).sum()
}
