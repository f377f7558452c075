//! A bucket's CORS rules: which web pages may send which requests, and the headers that tell a browser so.

use crate::encoding::decimal;
use crate::error::{Code, Error, Result};
use crate::limits::CORS_RULES_MAX;
use crate::xml::{Document, Element, malformed};
use http::HeaderName;

const METHODS: [&str; 5] = ["GET", "HEAD", "PUT", "POST", "DELETE"];

/// The rules of a bucket. The first one that matches a request applies.
#[derive(PartialEq, Eq, Debug, Default)]
pub(crate) struct Rules(Vec<Rule>);

#[derive(PartialEq, Eq, Debug)]
struct Rule {
    id: Option<String>,
    /// Patterns with at most one `*`.
    origins: Vec<String>,
    methods: Vec<String>,
    /// Patterns with at most one `*`.
    headers: Vec<String>,
    exposed: Vec<String>,
    max_age_seconds: Option<u32>,
}

/// What a web page sends, or asks in a preflight request whether it may send.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CrossOrigin<'a> {
    pub(crate) origin: &'a str,
    pub(crate) method: &'a str,
    /// Names separated by commas. Only a preflight request lists them.
    pub(crate) headers: &'a str,
}

impl Rules {
    /// Parses a `CORSConfiguration`.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self> {
        let root = Element::parse(bytes, "CORSConfiguration")?;
        root.allow_only(&["CORSRule"])?;
        if !(1..=CORS_RULES_MAX).contains(&root.children.len()) {
            return Err(malformed(format_args!("it must have 1 to {CORS_RULES_MAX} of CORSRule")));
        }
        root.children.iter().map(Rule::parse).collect::<Result<_>>().map(Self)
    }

    pub(crate) fn document(&self) -> Document {
        Document::new("CORSConfiguration", |xml| {
            for rule in &self.0 {
                xml.element("CORSRule", |xml| {
                    xml.optional("ID", rule.id.as_ref());
                    for (name, values) in [
                        ("AllowedOrigin", &rule.origins),
                        ("AllowedMethod", &rule.methods),
                        ("AllowedHeader", &rule.headers),
                        ("ExposeHeader", &rule.exposed),
                    ] {
                        for value in values {
                            xml.text(name, value);
                        }
                    }
                    xml.optional("MaxAgeSeconds", rule.max_age_seconds);
                });
            }
        })
    }

    /// The response headers that allow the request; `None` if no rule does.
    pub(crate) fn allow(&self, request: CrossOrigin<'_>) -> Option<Vec<(&'static str, String)>> {
        let rule = self.0.iter().find(|rule| rule.matches(request))?;
        // Browsers send no credentials to a server that allows every origin.
        let is_public = rule.origins.iter().any(|origin| origin == "*");
        let headers = [
            ("access-control-allow-origin", if is_public { "*" } else { request.origin }.into()),
            ("access-control-allow-credentials", if is_public { "" } else { "true" }.into()),
            ("access-control-allow-methods", rule.methods.join(", ")),
            ("access-control-allow-headers", request.headers.to_ascii_lowercase()),
            ("access-control-expose-headers", rule.exposed.join(", ")),
            (
                "access-control-max-age",
                rule.max_age_seconds.map(|it| it.to_string()).unwrap_or_default(),
            ),
        ];
        Some(headers.into_iter().filter(|(_, value)| !value.is_empty()).collect())
    }
}

impl Rule {
    fn parse(element: &Element) -> Result<Self> {
        element.allow_only(&[
            "ID",
            "AllowedOrigin",
            "AllowedMethod",
            "AllowedHeader",
            "ExposeHeader",
            "MaxAgeSeconds",
        ])?;
        let is_pattern = |text: &str| text.matches('*').count() <= 1;
        let is_name = |text: &str| !text.contains('*') && HeaderName::try_from(text).is_ok();
        let pattern = "a pattern with at most one *";
        let seconds = |text: &str| {
            decimal(text.trim()).ok_or_else(|| malformed("MaxAgeSeconds is not a number"))
        };
        let rule = Self {
            id: element.text_of("ID")?.map(Into::into),
            origins: values(element, "AllowedOrigin", is_pattern, pattern)?,
            methods: values(
                element,
                "AllowedMethod",
                |it| METHODS.contains(&it),
                "GET, HEAD, PUT, POST or DELETE",
            )?,
            headers: values(element, "AllowedHeader", is_pattern, pattern)?,
            exposed: values(element, "ExposeHeader", is_name, "the name of a header")?,
            max_age_seconds: element.text_of("MaxAgeSeconds")?.map(seconds).transpose()?,
        };
        if rule.origins.is_empty() || rule.methods.is_empty() {
            return Err(malformed("every CORSRule needs an AllowedOrigin and an AllowedMethod"));
        }
        Ok(rule)
    }

    fn matches(&self, request: CrossOrigin<'_>) -> bool {
        let mut headers = request.headers.split(',').map(str::trim).filter(|name| !name.is_empty());
        matches_any(&self.origins, request.origin)
            && self.methods.iter().any(|method| method == request.method)
            && headers.all(|name| matches_any(&self.headers, name))
    }
}

fn values(
    rule: &Element,
    name: &str,
    is_valid: impl Fn(&str) -> bool,
    expected: &str,
) -> Result<Vec<String>> {
    let value = |element: &Element| match element.text()?.trim() {
        text if is_valid(text) => Ok(text.to_owned()),
        text => Err(Error { code: Code::InvalidRequest, ..Error::invalid(name, text, expected) }),
    };
    rule.all(name).map(value).collect()
}

/// Origins and names of headers are both case-insensitive.
fn matches_any(patterns: &[String], text: &str) -> bool {
    let is =
        |part: Option<&str>, expected| part.is_some_and(|it| it.eq_ignore_ascii_case(expected));
    patterns.iter().any(|pattern| match pattern.split_once('*') {
        Some((start, end)) => {
            text.len() >= start.len() + end.len()
                && is(text.get(..start.len()), start)
                && is(text.get(text.len() - end.len()..), end)
        }
        None => pattern.eq_ignore_ascii_case(text),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const APP: &str = "<ID>a&amp;b</ID><AllowedOrigin>https://*.example.org</AllowedOrigin><AllowedMethod>PUT</AllowedMethod>\
        <AllowedHeader>X-Amz-*</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>60</MaxAgeSeconds>";
    const PUBLIC: &str = "<AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>";

    fn parse(rules: &[&str]) -> Result<Rules> {
        let rules: String =
            rules.iter().map(|rule| format!("<CORSRule>{rule}</CORSRule>")).collect();
        Rules::parse(format!("<CORSConfiguration>{rules}</CORSConfiguration>").as_bytes())
    }

    #[test]
    fn a_rule_must_match_origin_method_and_every_header() {
        let rules = parse(&[APP, PUBLIC]).unwrap();
        let allow = |origin, method, headers| {
            let headers = rules.allow(CrossOrigin { origin, method, headers })?;
            Some(headers.into_iter().map(|(_, value)| value).collect::<Vec<_>>().join("|"))
        };
        let app = "https://a.example.org";
        assert_eq!(
            allow(app, "PUT", "x-amz-a, X-AMZ-B").unwrap(),
            format!("{app}|true|PUT|x-amz-a, x-amz-b|ETag|60")
        );
        assert_eq!(allow("http://other", "GET", "").unwrap(), "*|GET");
        assert_eq!(allow(app, "PUT", "x-amz-a, range"), None);
        assert_eq!(allow(app, "DELETE", ""), None);
        for origin in [
            "https://a.example.org.test",
            "http://a.example.org",
            "https://example.org",
            "ääääääääää",
        ] {
            assert_eq!(allow(origin, "PUT", ""), None, "{origin}");
        }
    }

    #[test]
    fn rules_survive_their_document() {
        let rules = parse(&[APP, PUBLIC]).unwrap();
        assert_eq!(Rules::parse(rules.document().with_declaration().as_bytes()), Ok(rules));
    }

    #[test]
    fn invalid_rules_are_refused() {
        for addition in [
            "<AllowedMethod>PATCH</AllowedMethod>",
            "<AllowedOrigin>*.*</AllowedOrigin>",
            "<ExposeHeader>a&#10;b</ExposeHeader>",
            "<MaxAgeSeconds>-1</MaxAgeSeconds>",
            "<Other/>",
        ] {
            assert!(parse(&[&format!("{PUBLIC}{addition}")]).is_err(), "{addition}");
        }
        assert!(parse(&[]).is_err() && parse(&[""]).is_err());
        assert!(
            parse(&[PUBLIC; CORS_RULES_MAX]).is_ok()
                && parse(&[PUBLIC; CORS_RULES_MAX + 1]).is_err()
        );
    }
}
