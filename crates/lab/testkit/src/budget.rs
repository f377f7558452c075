//! How far tests search.

/// Returns `whole` with `SYNOD_SEARCH=whole` in the environment, and otherwise `small`.
pub fn budget<T>(small: T, whole: T) -> T {
    if std::env::var_os("SYNOD_SEARCH").is_some_and(|it| it == "whole") { whole } else { small }
}

/// Returns all seeds of a budget, beginning with the one that last succeeded. Searches are thus
/// short until a change affects the runs, and then as thorough as from 0.
pub fn seeds_from(likely: u64, budget: u64) -> impl Iterator<Item = u64> {
    (likely..budget).chain(0..likely)
}
