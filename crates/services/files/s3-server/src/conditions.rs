//! Parses the conditions of a request. `synod-files-server` evaluates them.

use crate::error::{Error, Result};
use crate::head::Head;
use crate::time::{http_time, parse_http_time};
use synod_files_server::{Conditions, Etags, Object};

/// The conditions on the object that a request names.
pub(crate) fn of_target(head: &Head) -> Result<Conditions> {
    parse(head, "")
}

/// The conditions on the source of a copy.
pub(crate) fn of_source(head: &Head) -> Result<Conditions> {
    parse(head, "x-amz-copy-source-")
}

/// Whether `If-Range` allows a partial response.
pub(crate) fn allows_range(head: &Head, object: &Object) -> Result<bool> {
    let matches = |text: &str| {
        unquoted(text) == object.etag.to_string() || text == http_time(object.last_modified_ms())
    };
    Ok(head.header("if-range")?.is_none_or(matches))
}

/// An ETag without its quotes, which some clients leave out.
pub(crate) fn unquoted(etag: &str) -> &str {
    etag.trim().trim_matches('"')
}

fn parse(head: &Head, prefix: &str) -> Result<Conditions> {
    let list = |name| head.list_header(&format!("{prefix}{name}"));
    Ok(Conditions {
        // A weak ETag keeps its `W/` here, and so never matches (RFC 9110, section 13.1.1).
        if_match: list("if-match")?.map(|text| etags(&text)),
        if_none_match: list("if-none-match")?.map(|text| etags(&text.replace("W/", ""))),
        if_modified_since: seconds(head, &format!("{prefix}if-modified-since"))?,
        if_unmodified_since: seconds(head, &format!("{prefix}if-unmodified-since"))?,
    })
}

/// Parses `*` or a list of ETags.
pub(crate) fn etags(text: &str) -> Etags {
    let etags: Vec<String> = text.split(',').map(|etag| unquoted(etag).into()).collect();
    // No object has the ETag `*`, so a client that quotes it means any.
    if etags.iter().any(|etag| etag == "*") { Etags::Any } else { Etags::OneOf(etags) }
}

fn seconds(head: &Head, name: &str) -> Result<Option<u64>> {
    let parse = |text| match parse_http_time(text) {
        Some(time) => Ok(time.as_second().try_into().unwrap_or(0)),
        None => Err(Error::invalid(name, text, "a time such as Sat, 31 Jan 2026 23:59:59 GMT")),
    };
    head.header(name)?.map(parse).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::head::tests::head;

    #[test]
    fn etags_may_be_listed_unquoted_and_weak() {
        let headers =
            [("if-match", "\"a\", b"), ("if-match", "W/\"c\""), ("if-none-match", "W/\"d\"")];
        let conditions = of_target(&head("GET /b/k", &headers)).unwrap();
        assert_eq!(
            conditions.if_match,
            Some(Etags::OneOf(vec!["a".into(), "b".into(), "W/\"c".into()]))
        );
        assert_eq!(conditions.if_none_match, Some(Etags::OneOf(vec!["d".into()])));
        assert_eq!(
            of_target(&head("PUT /b/k", &[("if-none-match", "\"*\"")])),
            Ok(Conditions::absent())
        );
    }

    #[test]
    fn a_malformed_time_is_not_ignored() {
        assert!(
            of_source(&head("PUT /b/k", &[("x-amz-copy-source-if-unmodified-since", "noon")]))
                .is_err()
        );
    }
}
