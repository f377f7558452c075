//! The arguments of `get`, `del` and `watch` that select keys.

use clap::Args;
use synod_cli::problem::Problem;
use synod_cli::text;

/// One key, a prefix, or a range.
#[derive(Args, Clone, Debug)]
pub struct Keys {
    /// The key; with --prefix, the prefix of the keys
    #[arg(required_unless_present = "all")]
    key: Option<String>,

    /// End of the range that begins at KEY, exclusive
    #[arg(conflicts_with_all = ["prefix", "from_key", "all"])]
    range_end: Option<String>,

    /// Select all keys that begin with KEY
    #[arg(short, long, conflicts_with_all = ["from_key", "all"])]
    prefix: bool,

    /// Select KEY and all keys after it
    #[arg(long, conflicts_with = "all")]
    from_key: bool,

    /// Select all keys
    #[arg(long, conflicts_with = "key")]
    all: bool,
}

/// A range of keys in the form of etcd's API.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Span {
    pub(crate) key: Vec<u8>,
    pub(crate) range_end: Vec<u8>,
}

impl Keys {
    /// Returns whether the arguments select a single key.
    pub(crate) fn is_single(&self) -> bool {
        self.range_end.is_none() && !self.prefix && !self.from_key && !self.all
    }

    /// Returns the range that the arguments select.
    pub(crate) fn span(&self, hex: bool) -> Result<Span, Problem> {
        if self.all {
            return Ok(Span { key: vec![0], range_end: vec![0] });
        }
        let key = text::bytes(self.key.as_deref().unwrap_or_default(), hex)?;
        if key.is_empty() {
            return Err(Problem::Usage("the key is empty; use --all to select all keys".into()));
        }
        let range_end = match &self.range_end {
            Some(end) => text::bytes(end, hex)?,
            None if self.prefix => after_prefix(&key),
            None if self.from_key => vec![0],
            None => Vec::new(),
        };
        Ok(Span { key, range_end })
    }
}

/// Returns the first key after all that begin with `prefix`, or `[0]` (no end) if there is none.
pub(crate) fn after_prefix(prefix: &[u8]) -> Vec<u8> {
    let Some(last) = prefix.iter().rposition(|&byte| byte != 0xff) else { return vec![0] };
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_prefix_carries() {
        assert_eq!(after_prefix(b"a"), b"b");
        assert_eq!(after_prefix(b"a\xff"), b"b");
        assert_eq!(after_prefix(b"\xff\xff"), b"\0");
    }
}
