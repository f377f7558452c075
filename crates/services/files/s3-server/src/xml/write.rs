//! Writes XML responses. Names come from the code, and every value is escaped.

use super::is_forbidden;
use quick_xml::escape::escape;
use std::fmt::Display;

/// The beginning of every XML response.
pub(crate) const DECLARATION: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";

const NAMESPACE: &str = r#" xmlns="http://s3.amazonaws.com/doc/2006-03-01/""#;

/// A root element with its content.
#[derive(Debug)]
pub(crate) struct Document(String);

impl Document {
    /// A root in S3's namespace.
    pub(crate) fn new(root: &'static str, content: impl FnOnce(&mut Writer)) -> Self {
        Self::in_namespace(root, NAMESPACE, content)
    }

    /// `namespace` is the whole attribute, after a space.
    pub(crate) fn in_namespace(
        root: &'static str,
        namespace: &'static str,
        content: impl FnOnce(&mut Writer),
    ) -> Self {
        let mut writer = Writer(String::new());
        writer.element_with(root, namespace, content);
        Self(writer.0)
    }

    pub(crate) fn without_namespace(root: &'static str, content: impl FnOnce(&mut Writer)) -> Self {
        Self::in_namespace(root, "", content)
    }

    /// A root in S3's namespace with one child.
    pub(crate) fn with_text(
        root: &'static str,
        name: &'static str,
        value: Option<impl Display>,
    ) -> Self {
        Self::new(root, |xml| _ = xml.optional(name, value))
    }

    pub(crate) fn with_declaration(mut self) -> String {
        self.0.insert_str(0, DECLARATION);
        self.0
    }

    pub(crate) fn without_declaration(self) -> String {
        self.0
    }
}

/// Appends children to an element.
#[derive(Debug)]
pub(crate) struct Writer(String);

impl Writer {
    pub(crate) fn element(
        &mut self,
        name: &'static str,
        content: impl FnOnce(&mut Self),
    ) -> &mut Self {
        self.element_with(name, "", content)
    }

    /// `attributes` begins with a space.
    pub(crate) fn element_with(
        &mut self,
        name: &'static str,
        attributes: &'static str,
        content: impl FnOnce(&mut Self),
    ) -> &mut Self {
        self.0.extend(["<", name, attributes, ">"]);
        content(self);
        self.0.extend(["</", name, ">"]);
        self
    }

    pub(crate) fn text(&mut self, name: &'static str, value: impl Display) -> &mut Self {
        self.element(name, |writer| writer.escaped(&value.to_string()))
    }

    pub(crate) fn optional(
        &mut self,
        name: &'static str,
        value: Option<impl Display>,
    ) -> &mut Self {
        match value {
            Some(value) => self.text(name, value),
            None => self,
        }
    }

    /// Repeats the key of the request, unless XML cannot represent it: strict parsers would refuse the whole response.
    pub(crate) fn requested_key(&mut self, key: &str) -> &mut Self {
        self.optional("Key", Some(key).filter(|key| !key.contains(is_forbidden)))
    }

    /// XML 1.0 cannot represent most control characters. In listings they become references, as in AWS, which many parsers
    /// accept; clients with a strict one ask for `encoding-type=url`.
    pub(crate) fn escaped(&mut self, text: &str) {
        for character in escape(text).chars() {
            match character {
                '\0'..='\x1f' | '\u{fffe}' | '\u{ffff}' => {
                    self.0.push_str(&format!("&#x{:X};", u32::from(character)))
                }
                _ => self.0.push(character),
            }
        }
    }
}
