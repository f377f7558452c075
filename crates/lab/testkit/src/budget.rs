//! How far tests search. The tests of other crates share this file.

/// Returns `whole` with `SYNOD_SEARCH=whole` in the environment, and otherwise `small`.
#[allow(clippy::disallowed_methods, reason = "how far to search is for the caller to say")]
pub(crate) fn budget<T>(small: T, whole: T) -> T {
    if std::env::var_os("SYNOD_SEARCH").is_some_and(|it| it == "whole") { whole } else { small }
}
