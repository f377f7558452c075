//! The conditions of a request on an object, as in RFC 9110, section 13.2.2.

use crate::{Object, Refusal};

/// The ETags that a condition names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Etags {
    /// `*`.
    Any,
    /// These, without quotes.
    OneOf(Vec<String>),
}

impl Etags {
    fn include(&self, object: &Object) -> bool {
        match self {
            Self::Any => true,
            Self::OneOf(etags) => etags.contains(&object.etag.to_string()),
        }
    }
}

/// Conditions; by default none. Times are seconds since 1970.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Conditions {
    /// The object exists and has one of these ETags.
    pub if_match: Option<Etags>,
    /// The object is absent or has none of these ETags.
    pub if_none_match: Option<Etags>,
    /// The object was written after this time. For reads only, and ignored beside `if_none_match`.
    pub if_modified_since: Option<u64>,
    /// The object was not written after this time. Ignored beside `if_match`.
    pub if_unmodified_since: Option<u64>,
}

impl Conditions {
    /// The condition that there is no object yet.
    #[must_use]
    pub fn absent() -> Self {
        Self { if_none_match: Some(Etags::Any), ..Self::default() }
    }

    /// Evaluates the conditions of a read.
    ///
    /// # Errors
    /// [`Refusal::PreconditionFailed`] or [`Refusal::NotModified`].
    pub fn check_read(&self, object: &Object) -> Result<(), Refusal> {
        self.check_unchanged(object)?;
        let is_known = match &self.if_none_match {
            Some(etags) => etags.include(object),
            None => self
                .if_modified_since
                .is_some_and(|since| object.last_modified_ms() / 1000 <= since),
        };
        if is_known { Err(Refusal::NotModified) } else { Ok(()) }
    }

    /// Evaluates the conditions of a write on the object that it would replace or delete.
    ///
    /// # Errors
    /// [`Refusal::PreconditionFailed`], or [`Refusal::NoSuchKey`] for `if_match` without an object, as in S3.
    pub fn check_write(&self, existing: Option<&Object>) -> Result<(), Refusal> {
        let Some(object) = existing else {
            return if self.if_match.is_some() { Err(Refusal::NoSuchKey) } else { Ok(()) };
        };
        self.check_unchanged(object)?;
        let is_excluded = self.if_none_match.as_ref().is_some_and(|etags| etags.include(object));
        if is_excluded { Err(Refusal::PreconditionFailed) } else { Ok(()) }
    }

    fn check_unchanged(&self, object: &Object) -> Result<(), Refusal> {
        let holds = match &self.if_match {
            Some(etags) => etags.include(object),
            None => self
                .if_unmodified_since
                .is_none_or(|since| object.last_modified_ms() / 1000 <= since),
        };
        if holds { Ok(()) } else { Err(Refusal::PreconditionFailed) }
    }
}
