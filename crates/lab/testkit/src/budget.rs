//! How far tests search.

/// Returns `whole` with `SYNOD_SEARCH=whole` in the environment, and otherwise `small`.
pub fn budget<T>(small: T, whole: T) -> T {
    if std::env::var_os("SYNOD_SEARCH").is_some_and(|it| it == "whole") { whole } else { small }
}
