//! Decides on concatenations: one entry appends the bytes of some files to another one, and deletes those files.

use crate::limits::{CONCAT_SOURCES_MAX, ENTRY_BYTES_MAX};
use crate::{
    Action, Blob, Content, Decision, Entry, Error, Name, Now, Object, Receipt, Refusal, Right,
    State,
};
use std::collections::BTreeSet;

/// A request to concatenate files.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Concatenation {
    /// The file that grows.
    pub target: Name,
    /// The files whose bytes it gets, in order.
    pub sources: Vec<Name>,
    /// The receipt to write.
    pub receipt: Receipt,
}

impl Concatenation {
    /// What its caller needs.
    #[must_use]
    pub fn rights(&self) -> Vec<Right> {
        let of_source = |name| [Action::GET_OBJECT.on(name), Action::DELETE_OBJECT.on(name)];
        let of_sources = self.sources.iter().flat_map(of_source);
        of_sources.chain([Action::PUT_OBJECT.on(&self.target)]).collect()
    }
}

fn directory_of(name: &Name) -> (&str, &str) {
    (name.bucket(), name.key().rsplit_once('/').map_or("", |(directory, _)| directory))
}

impl State {
    /// The sources of a concatenation, if this state would take it, and the bytes that their deletion frees.
    ///
    /// # Errors
    /// As [`State::appendable`], [`Refusal::NoSuchKey`] for a source, and [`Refusal::InvalidSources`].
    pub fn concat_sources(
        &self,
        request: &Concatenation,
        now: Now,
    ) -> Result<(Vec<Object>, u64), Error> {
        if request.sources.len() > CONCAT_SOURCES_MAX {
            return Err(Refusal::TooManySources.into());
        }
        let target = self.appendable(&request.target, now)?;
        let mut keys = BTreeSet::new();
        let mut sources = Vec::new();
        let mut freed_bytes = 0;
        for name in &request.sources {
            let history = self.history(name)?;
            let source = history.object(None)?;
            if let Some(why) = why_invalid((name, &source), (&request.target, &target)) {
                return Err(Refusal::InvalidSources(why).into());
            }
            if !keys.insert(name.key()) {
                return Err(Refusal::InvalidSources("a source is named twice").into());
            }
            // A lock may refuse it.
            history.deleting(Entry::blank(self), now)?;
            freed_bytes += history.freed_bytes()?;
            sources.push(source);
        }
        Ok((sources, freed_bytes))
    }

    /// Like [`State::append`], with the bytes of the sources as they were `copied`.
    ///
    /// # Errors
    /// As [`State::concat_sources`] and [`State::append`].
    pub fn concat(
        &self,
        request: &Concatenation,
        (begun, copied): (&Object, &[Object]),
        stored: (Blob, &[Content]),
        now: Now,
    ) -> Result<Decision<Object>, Error> {
        let (sources, freed_bytes) = self.concat_sources(request, now)?;
        let bytes = |object: &Object| (object.blob, object.size);
        if !sources.iter().map(bytes).eq(copied.iter().map(bytes)) {
            return Err(Refusal::ChangedDuringAppend.into());
        }
        let (mut entry, object) = self.appending(&request.target, begun, stored, now)?;
        for name in &request.sources {
            entry = self.deleting(entry, name, now)?;
        }
        if entry.bytes() > ENTRY_BYTES_MAX {
            return Err(Refusal::TooManySources.into());
        }
        let (key, value) = request.receipt.record(now);
        let entry = entry.put(key, value).needing(request.rights()).freeing(freed_bytes);
        Ok(Decision::Propose(entry, object))
    }
}

/// All but the last of these rules are those of HDFS.
fn why_invalid(
    (name, source): (&Name, &Object),
    (target_name, target): (&Name, &Object),
) -> Option<&'static str> {
    if directory_of(name) != directory_of(target_name) {
        Some("a source is not in the directory of the target: rename it first")
    } else if name == target_name {
        Some("the target is one of the sources")
    } else if source.size == 0 {
        Some("a source is empty: leave it out")
    } else if source.properties.envelope.is_some() && target.properties.envelope.is_none() {
        Some(
            "a source is encrypted, and the target is not: encrypt the target first, by a copy onto itself",
        )
    } else {
        None
    }
}
