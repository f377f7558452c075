//! The ACL, tags and locks of an object in headers and in XML.

use crate::encoding::decode_component;
use crate::error::{Code, Error, Result, quoted};
use crate::head::Head;
use crate::limits::{OBJECT_TAGS_MAX, TAG_CHARS_MAX};
use crate::time::parse_xml_time;
use crate::xml::{Document, Element, Writer};
use crate::{conditions, encryption, metadata};
use synod_files_server::{Mode, Properties, PutOptions, Retention, Tags};

pub(crate) const ACL: &str = "x-amz-acl";
pub(crate) const BYPASS: &str = "x-amz-bypass-governance-retention";
pub(crate) const LEGAL_HOLD: &str = "x-amz-object-lock-legal-hold";
pub(crate) const MODE: &str = "x-amz-object-lock-mode";
pub(crate) const RETAIN_UNTIL: &str = "x-amz-object-lock-retain-until-date";

/// The texts of a legal hold that is set, and of one that is not.
pub(crate) const ON_OFF: [&str; 2] = ["ON", "OFF"];

/// What the headers of a request say of its new object.
pub(crate) fn put_options(head: &Head) -> Result<PutOptions> {
    let legal_hold = |text: &str| match text {
        "ON" | "OFF" => Ok(text == "ON"),
        _ => Err(Error::invalid(LEGAL_HOLD, text, "ON or OFF")),
    };
    Ok(PutOptions {
        headers: metadata::stored(head)?,
        conditions: conditions::of_target(head)?,
        checksum: None,
        properties: Properties {
            is_public: has_public_acl(head)?,
            tags: tags_of_header(head.header("x-amz-tagging")?.unwrap_or_default())?,
            retention: retention(head.header(MODE)?, head.header(RETAIN_UNTIL)?)?,
            legal_hold: head.header(LEGAL_HOLD)?.map(legal_hold).transpose()?,
            envelope: None,
        },
        encryption: encryption::requested(head)?,
        is_copy: false,
    })
}

/// Whether the canned ACL of a request is `public-read`. Nothing has an owner, so those for the bucket's owner add nothing.
pub(crate) fn has_public_acl(head: &Head) -> Result<bool> {
    match head.header(ACL)?.unwrap_or_default().to_ascii_lowercase().as_str() {
        "" | "private" | "bucket-owner-full-control" | "bucket-owner-read" => Ok(false),
        "public-read" => Ok(true),
        other => Err(Error::unsupported(format_args!(
            "{ACL}: {}. Use private, public-read or a bucket policy",
            quoted(other)
        ))),
    }
}

pub(crate) fn retention(mode: Option<&str>, until: Option<&str>) -> Result<Option<Retention>> {
    match (mode, until) {
        (None, None) => Ok(None),
        (Some(mode), Some(until)) => Ok(Some(Retention {
            mode: parse_mode(mode)?,
            until_ms: parse_xml_time("The end of the retention", until)?,
        })),
        _ => Err(Code::InvalidArgument.because("A retention needs both a mode and a date.")),
    }
}

pub(crate) fn parse_mode(text: &str) -> Result<Mode> {
    let found =
        [Mode::Governance, Mode::Compliance].into_iter().find(|it| mode_name(*it) == text.trim());
    found.ok_or_else(|| Error::invalid("The mode", text, "GOVERNANCE or COMPLIANCE"))
}

pub(crate) fn mode_name(mode: Mode) -> &'static str {
    match mode {
        Mode::Governance => "GOVERNANCE",
        Mode::Compliance => "COMPLIANCE",
    }
}

pub(crate) fn legal_hold_name(is_on: bool) -> &'static str {
    ON_OFF[usize::from(!is_on)]
}

fn tags_of_header(text: &str) -> Result<Tags> {
    let tag = |pair: &str| {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let tag = decode_component(key).zip(decode_component(value));
        tag.ok_or_else(|| Error::invalid("x-amz-tagging", text, "encoded as the query of a URL"))
    };
    checked(
        text.split('&').filter(|it| !it.is_empty()).map(tag).collect::<Result<_>>()?,
        OBJECT_TAGS_MAX,
    )
}

/// Parses a document `Tagging`.
pub(crate) fn parse_tagging(bytes: &[u8], count_max: usize) -> Result<Tags> {
    let root = Element::parse_with(bytes, "Tagging", &["TagSet"])?;
    tags_in(root.child("TagSet", &["Tag"])?.ok_or_else(|| root.lacks("TagSet"))?, count_max)
}

/// The children `Tag` of an element, by key.
pub(crate) fn tags_in(parent: &Element, count_max: usize) -> Result<Tags> {
    checked(tag_elements(parent)?, count_max)
}

/// The children `Tag` of an element, in their order.
pub(crate) fn tags_in_order(parent: &Element, count_max: usize) -> Result<Tags> {
    let tags = tag_elements(parent)?;
    checked(tags.clone(), count_max).map(|_| tags)
}

fn tag_elements(parent: &Element) -> Result<Tags> {
    let tag = |it: &Element| {
        it.allow_only(&["Key", "Value"])?;
        Ok((it.required("Key")?.to_owned(), it.text_of("Value")?.unwrap_or_default().to_owned()))
    };
    parent.all("Tag").map(tag).collect()
}

fn checked(mut tags: Tags, count_max: usize) -> Result<Tags> {
    let [key_max, value_max] = TAG_CHARS_MAX;
    tags.sort();
    let is_invalid = |text: &str, chars_max| {
        text.chars().count() > chars_max
            || text.contains(|it: char| it.is_control() || matches!(it, '\u{fffe}' | '\u{ffff}'))
    };
    let message = if tags.len() > count_max {
        format!("There are {} tags, but at most {count_max} are allowed.", tags.len())
    } else if let Some(pair) = tags.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        format!("The tag {} occurs twice.", quoted(&pair[0].0))
    } else if let Some((key, _)) = tags.iter().find(|(key, _)| key.starts_with("aws:")) {
        format!("The tag {} begins with aws:, which is reserved.", quoted(key))
    } else if let Some((key, _)) = tags.iter().find(|(key, value)| {
        key.is_empty() || is_invalid(key, key_max) || is_invalid(value, value_max)
    }) {
        format!(
            "The tag {} must have a key of 1 to {key_max} and a value of at most {value_max} printable characters.",
            quoted(key)
        )
    } else {
        return Ok(tags);
    };
    Err(Code::InvalidTag.because(message))
}

pub(crate) fn write_tags(xml: &mut Writer, tags: &Tags) {
    for (key, value) in tags {
        xml.element("Tag", |xml| _ = xml.text("Key", key).text("Value", value));
    }
}

pub(crate) fn tagging(tags: &Tags) -> Document {
    Document::new("Tagging", |xml| _ = xml.element("TagSet", |xml| write_tags(xml, tags)))
}
