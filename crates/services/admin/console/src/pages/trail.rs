//! The way to a name in a tree whose levels end with a slash.

use crate::query::Link;
use crate::view::Cell;

/// The levels that are linked: the last ones of a name with more.
const LEVELS_MAX: usize = 12;

/// A link to each directory of `name`.
pub(super) fn directories(name: &[u8], link: impl Fn(&[u8]) -> Link) -> Vec<Cell> {
    let ends: Vec<usize> = (1..=name.len()).filter(|end| name[end - 1] == b'/').collect();
    let ends = &ends[ends.len().saturating_sub(LEVELS_MAX)..];
    let begins = [0].into_iter().chain(ends.iter().copied());
    begins
        .zip(ends)
        .map(|(begin, &end)| Cell::data(&name[begin..end]).link(link(&name[..end])))
        .collect()
}

/// The length of the directories at the beginning of `name`.
pub(super) fn directory_length(name: &[u8]) -> usize {
    name.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1)
}
