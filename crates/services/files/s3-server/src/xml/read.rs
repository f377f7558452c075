//! Reads an XML request into a tree of bounded depth and size. Namespaces and attributes are ignored.

use super::is_forbidden;
use crate::encoding::decimal;
use crate::error::{Code, Error, Result, quoted};
use crate::limits::{XML_DEPTH_MAX, XML_ELEMENTS_MAX};
use quick_xml::Reader;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesRef, Event};
use std::fmt::Display;
use std::str::FromStr;

/// An element with all its text and children.
#[derive(Debug, Default)]
pub(crate) struct Element {
    pub(crate) name: String,
    text: String,
    pub(crate) children: Vec<Element>,
}

impl Element {
    /// Parses a document whose root must have the name `root`.
    pub(crate) fn parse(bytes: &[u8], root: &str) -> Result<Self> {
        let text = str::from_utf8(bytes).map_err(|_| malformed("it is not UTF-8"))?;
        text.chars().try_for_each(check_character)?;
        let document = parse_document(text.trim_start_matches('\u{feff}'))?;
        match <[Self; 1]>::try_from(document.children) {
            Ok([element]) if element.name == root && document.text.trim().is_empty() => Ok(element),
            _ => Err(malformed(format_args!("it must consist of one element {root}"))),
        }
    }

    /// The text of an element that has no children.
    pub(crate) fn text(&self) -> Result<&str> {
        self.allow_only(&[])?;
        Ok(&self.text)
    }

    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Self> {
        self.children.iter().filter(move |child| child.name == name)
    }

    /// Parses a document whose root may have only these children.
    pub(crate) fn parse_with(bytes: &[u8], root: &str, children: &[&str]) -> Result<Self> {
        let element = Self::parse(bytes, root)?;
        element.allow_only(children).map(|()| element)
    }

    /// A child that occurs at most once, and may have only these children.
    pub(crate) fn child<'a>(
        &'a self,
        name: &'a str,
        children: &[&str],
    ) -> Result<Option<&'a Self>> {
        let mut all = self.all(name);
        match (all.next(), all.next()) {
            (only, None) => only.map(|it| it.allow_only(children).map(|()| it)).transpose(),
            _ => Err(malformed(format_args!("{} has more than one {name}", self.name))),
        }
    }

    /// The text of a child that occurs at most once.
    pub(crate) fn text_of<'a>(&'a self, name: &'a str) -> Result<Option<&'a str>> {
        self.child(name, &[])?.map(Self::text).transpose()
    }

    /// The number in a child that occurs at most once.
    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        let parse = |text: &str| {
            decimal(text.trim())
                .ok_or_else(|| Error::invalid(name, text, "a whole number in its range"))
        };
        self.text_of(name)?.map(parse).transpose()
    }

    /// Whether a child that occurs at most once has the first of two texts, and not the second one.
    pub(crate) fn choice(&self, name: &str, [yes, no]: [&str; 2]) -> Result<Option<bool>> {
        match self.text_of(name)?.map(str::trim) {
            Some(text) if text != yes && text != no => {
                Err(malformed(format_args!("{name} must be {yes} or {no}")))
            }
            text => Ok(text.map(|it| it == yes)),
        }
    }

    /// The truth value in a child that occurs at most once.
    pub(crate) fn flag(&self, name: &str) -> Result<Option<bool>> {
        self.choice(name, ["true", "false"])
    }

    /// Refuses an element that lacks a child.
    pub(crate) fn lacks(&self, name: &str) -> Error {
        malformed(format_args!("{} lacks {name}", self.name))
    }

    /// The text of a child that occurs exactly once.
    pub(crate) fn required<'a>(&'a self, name: &'a str) -> Result<&'a str> {
        self.text_of(name)?.ok_or_else(|| self.lacks(name))
    }

    /// Refuses children with other names, so that nothing that a client asks for is ignored.
    pub(crate) fn allow_only(&self, names: &[&str]) -> Result<()> {
        match self.children.iter().find(|child| !names.contains(&child.name.as_str())) {
            Some(child) => Err(malformed(format_args!(
                "{} in {} is not supported",
                quoted(&child.name),
                self.name
            ))),
            None => Ok(()),
        }
    }
}

/// The error for a body that is not the XML that its operation needs.
pub(crate) fn malformed(reason: impl Display) -> Error {
    Code::MalformedXML.because(format!("The XML of the request is not valid: {reason}."))
}

/// Returns an element without a name that contains the document.
fn parse_document(text: &str) -> Result<Element> {
    let mut reader = Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    let (mut current, mut ancestors, mut count) = (Element::default(), Vec::new(), 0);
    loop {
        match reader.read_event().map_err(|error| malformed(quoted(&error.to_string())))? {
            Event::Start(start) => {
                count += 1;
                if ancestors.len() == XML_DEPTH_MAX || count > XML_ELEMENTS_MAX {
                    return Err(malformed(format_args!(
                        "it has more than {XML_DEPTH_MAX} levels or {XML_ELEMENTS_MAX} elements"
                    )));
                }
                let child =
                    Element { name: start.local_name().as_ref().into(), ..Element::default() };
                ancestors.push(std::mem::replace(&mut current, child));
            }
            Event::End(_) => {
                let parent = ancestors.pop().ok_or_else(|| malformed("an element ends twice"))?;
                let child = std::mem::replace(&mut current, parent);
                current.children.push(child);
            }
            // Line ends are not normalized: a key with a carriage return must not name another object.
            Event::Text(text) => current.text.push_str(&text),
            Event::CData(text) => current.text.push_str(&text),
            Event::GeneralRef(reference) => current.text.push(resolve(&reference)?),
            Event::DocType(_) => return Err(malformed("document types are not supported")),
            Event::Eof if ancestors.is_empty() => return Ok(current),
            Event::Eof => return Err(malformed("it ends within an element")),
            Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
        }
    }
}

fn resolve(reference: &BytesRef<'_>) -> Result<char> {
    let named = || resolve_xml_entity(reference)?.chars().next();
    let resolved = reference.resolve_char_ref().ok().flatten().or_else(named);
    let unknown = || malformed(format_args!("the entity {} is unknown", quoted(reference)));
    let character = resolved.ok_or_else(unknown)?;
    check_character(character).map(|()| character)
}

/// A response would repeat the character, and clients could not parse it. AWS refuses it too.
fn check_character(character: char) -> Result<()> {
    if !is_forbidden(character) {
        return Ok(());
    }
    Err(malformed(format_args!(
        "XML does not allow the character U+{:04X}. If a key has it, delete that object with DeleteObject",
        u32::from(character)
    )))
}
