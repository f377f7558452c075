//! The XML of requests and responses.

mod read;
mod write;

pub(crate) use read::{Element, malformed};
pub(crate) use write::{DECLARATION, Document, Writer};

/// Whether XML 1.0 lacks a character, also as a reference (its section 2.2).
fn is_forbidden(character: char) -> bool {
    matches!(character, '\0'..='\x08' | '\x0b' | '\x0c' | '\x0e'..='\x1f' | '\u{fffe}' | '\u{ffff}')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;
    use crate::limits::{XML_DEPTH_MAX, XML_ELEMENTS_MAX};
    use proptest::prelude::*;

    #[test]
    fn namespaces_entities_and_cdata_are_understood() {
        for text in [
            "<A><B> &#34;x&quot;&amp;<![CDATA[<]]><!-- c --></B><C/></A>",
            "\u{feff}<?xml version='1.0'?>\n<A xmlns='urn:a'>\n<B> \"x\"&#x26;&lt;</B><C></C></A>\n",
            "<s:A xmlns:s='urn:a'><s:B> \"x\"&amp;&lt;</s:B><s:C/></s:A>",
        ] {
            let root = Element::parse(text.as_bytes(), "A").unwrap();
            assert_eq!(root.text_of("B"), Ok(Some(" \"x\"&<")), "{text}");
            assert_eq!((root.text_of("C"), root.text_of("D")), (Ok(Some("")), Ok(None)));
        }
    }

    #[test]
    fn malformed_and_oversized_documents_are_refused() {
        let deep = "<A>".repeat(XML_DEPTH_MAX + 1) + &"</A>".repeat(XML_DEPTH_MAX + 1);
        let wide = format!("<A>{}</A>", "<B/>".repeat(XML_ELEMENTS_MAX));
        let doctype = "<!DOCTYPE A [<!ENTITY e 'x'>]><A/>";
        for text in [
            "",
            "<A>",
            "<A></B>",
            "<B/>",
            "<A/><A/>",
            "<A/>x",
            "<A>&e;</A>",
            "<A>&#0;</A>",
            "<A>&#x1;</A>",
            "<A>&#xffff;</A>",
            "<A>\x1b</A>",
            doctype,
            &deep,
            &wide,
        ] {
            let error = Element::parse(text.as_bytes(), "A").unwrap_err();
            assert_eq!(error.code, Code::MalformedXML, "{text:.40}");
        }
        assert!(Element::parse(b"<A>\xff</A>", "A").is_err());
        assert!(Element::parse(b"<A><B/><B/></A>", "A").unwrap().text_of("B").is_err());
        assert!(Element::parse(b"<A><B>a<C/></B></A>", "A").unwrap().text_of("B").is_err());
    }

    proptest! {
        #[test]
        fn text_stays_text(text in "[\\t\\n\\r -\\x7fä€\u{85}\u{2028}]*") {
            let document = Document::new("A", |xml| {
                xml.text("B", &text);
            });
            let document = document.with_declaration();
            let root = Element::parse(document.as_bytes(), "A").unwrap();
            prop_assert_eq!(root.text_of("B"), Ok(Some(text.as_str())));
        }
    }
}
