//! The owner, group and mode of files and directories. They are stored among the headers, and grant no rights.

use super::create::marker;
use crate::entry::has_keys;
use crate::{Decision, Entry, Error, Headers, Now, Object, Path, Refusal, State, check_headers};

const OWNER: &str = "synod-owner";
const GROUP: &str = "synod-group";
const PERMISSION: &str = "synod-permission";

/// Attributes that are stored, or are to be changed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Attributes {
    /// The name of the owner.
    pub owner: Option<String>,
    /// The name of the group.
    pub group: Option<String>,
    /// The mode, such as `0o644`.
    pub permission: Option<u16>,
    /// When it was written, in milliseconds since 1970.
    pub modified_ms: Option<u64>,
}

impl Attributes {
    /// Those of an object.
    #[must_use]
    pub fn of(object: &Object) -> Self {
        let text = |name: &str| {
            let (_, value) = object.headers.iter().find(|(it, _)| it == name)?;
            str::from_utf8(value).ok()
        };
        Self {
            owner: text(OWNER).map(Into::into),
            group: text(GROUP).map(Into::into),
            permission: text(PERMISSION).and_then(|it| u16::from_str_radix(it, 8).ok()),
            modified_ms: Some(object.modified_ms),
        }
    }

    /// The object with those attributes replaced that are set here.
    pub(super) fn applied_to(&self, object: Object) -> Result<Object, Refusal> {
        let mut headers: Headers = object.headers;
        let permission = self.permission.map(|it| format!("{it:o}"));
        for (name, value) in [(OWNER, &self.owner), (GROUP, &self.group), (PERMISSION, &permission)]
        {
            if let Some(value) = value {
                headers.retain(|(it, _)| it != name);
                headers.push((name.to_owned(), value.clone().into()));
            }
        }
        check_headers(&headers)?;
        Ok(Object {
            headers,
            modified_ms: self.modified_ms.unwrap_or(object.modified_ms),
            ..object
        })
    }
}

impl State {
    /// Changes attributes. A bucket stores none, and stays as it is.
    ///
    /// # Errors
    /// [`Refusal::NoSuchKey`] or [`Refusal::MetadataTooLarge`].
    pub fn set_attributes(
        &self,
        path: &Path,
        attributes: &Attributes,
        now: Now,
    ) -> Result<Decision<()>, Error> {
        let putting = |key, object| {
            let object = Object { write_id: now.write_id, ..attributes.applied_to(object)? };
            Ok::<_, Refusal>(Entry::putting(self, key, object.encode()))
        };
        if let Some(object) = self.file(path)? {
            return Ok(Decision::Propose(putting(path.file_key(), object)?, ()));
        }
        self.directory(path)?.ok_or(Refusal::NoSuchKey)?;
        if path.is_bucket() {
            return Ok(Decision::Done(()));
        }
        let entry =
            putting(path.new_marker_key()?, self.marker(path)?.unwrap_or_else(|| marker(now)))?;
        Ok(Decision::Propose(entry.only_if(has_keys(path.tree())).fenced(now), ()))
    }
}
