//! Lifecycle rules as XML.

use crate::error::{Code, Result, quoted};
use crate::limits::{LIFECYCLE_RULES_MAX, OBJECT_TAGS_MAX, RULE_ID_CHARS_MAX};
use crate::properties::{tags_in_order, write_tags};
use crate::time::{parse_xml_time, xml_time};
use crate::xml::{Document, Element, Writer, malformed};
use std::collections::BTreeSet;
use synod_files_server::limits::DAY_MS;
use synod_files_server::{Lifecycle, Rule, md5};

/// A header about storage classes, with AWS's default. OpenTofu sends it, and waits until it reads it back.
pub(crate) const TRANSITION_DEFAULT: (&str, &[&str]) =
    ("x-amz-transition-default-minimum-object-size", &["all_storage_classes_128K"]);

const CONDITIONS: [&str; 5] =
    ["And", "Prefix", "Tag", "ObjectSizeGreaterThan", "ObjectSizeLessThan"];

pub(crate) fn parse(bytes: &[u8]) -> Result<Lifecycle> {
    let root = Element::parse_with(bytes, "LifecycleConfiguration", &["Rule"])?;
    if !(1..=LIFECYCLE_RULES_MAX).contains(&root.children.len()) {
        return Err(malformed(format_args!("it must have 1 to {LIFECYCLE_RULES_MAX} of Rule")));
    }
    let (mut ids, mut rules) = (BTreeSet::new(), Vec::new());
    for element in &root.children {
        let mut rule = parse_rule(element)?;
        if rule.id.is_empty() {
            rule.id = hex::encode(md5(format!("{} {rule:?}", rules.len()).as_bytes()));
        }
        let is_new = ids.insert(rule.id.clone());
        if let Some(problem) =
            problem_of(&rule).or((!is_new).then_some("has the ID of another one"))
        {
            return Err(
                Code::InvalidArgument.because(format!("The rule {} {problem}.", quoted(&rule.id)))
            );
        }
        rules.push(rule);
    }
    Ok(Lifecycle(rules))
}

fn parse_rule(element: &Element) -> Result<Rule> {
    let actions = ["Expiration", "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload"];
    element.allow_only(&[&["ID", "Status", "Prefix", "Filter"][..], &actions].concat())?;
    let mut rule = Rule {
        id: element.text_of("ID")?.unwrap_or_default().into(),
        is_enabled: element
            .choice("Status", ["Enabled", "Disabled"])?
            .ok_or_else(|| element.lacks("Status"))?,
        ..Rule::default()
    };
    match (element.text_of("Prefix")?, element.child("Filter", &CONDITIONS)?) {
        (Some(prefix), None) => (rule.prefix, rule.has_bare_prefix) = (Some(prefix.into()), true),
        (None, Some(filter)) if filter.children.len() <= 1 => {
            let joined = filter.child("And", &CONDITIONS[1..])?;
            rule.has_needless_and = joined.is_some_and(|joined| joined.children.len() < 2);
            let all = joined.unwrap_or(filter);
            rule.prefix = all.text_of("Prefix")?.map(Into::into);
            // OpenTofu sends them in any order, and waits until it reads that order back.
            rule.tags = tags_in_order(all, OBJECT_TAGS_MAX)?;
            (rule.size_above, rule.size_below) =
                (all.number(CONDITIONS[3])?, all.number(CONDITIONS[4])?);
        }
        // MinIO's clients leave out an empty filter.
        (None, None) => {}
        _ => {
            return Err(malformed(
                "a Rule has either Prefix or Filter, and a Filter joins several conditions with And",
            ));
        }
    }
    if let Some(it) = element.child(actions[0], &["Days", "Date", "ExpiredObjectDeleteMarker"])? {
        (rule.days, rule.deletes_markers) =
            (it.number("Days")?, it.flag("ExpiredObjectDeleteMarker")?);
        rule.date_ms = it.text_of("Date")?.map(|text| parse_xml_time("Date", text)).transpose()?;
    }
    if let Some(it) = element.child(actions[1], &["NoncurrentDays", "NewerNoncurrentVersions"])? {
        rule.old_version_days =
            Some(it.number("NoncurrentDays")?.ok_or_else(|| it.lacks("NoncurrentDays"))?);
        rule.old_versions_kept = it.number("NewerNoncurrentVersions")?;
    }
    if let Some(it) = element.child(actions[2], &["DaysAfterInitiation"])? {
        rule.upload_days =
            Some(it.number("DaysAfterInitiation")?.ok_or_else(|| it.lacks("DaysAfterInitiation"))?);
    }
    Ok(rule)
}

fn problem_of(rule: &Rule) -> Option<&'static str> {
    let ages = [rule.days, rule.old_version_days, rule.upload_days];
    let selects_objects =
        !rule.tags.is_empty() || rule.size_above.is_some() || rule.size_below.is_some();
    let deletes_markers = rule.deletes_markers == Some(true);
    let problems = [
        (rule.id.chars().count() > RULE_ID_CHARS_MAX, "has an ID of more than 255 characters"),
        (
            ages == [None; 3] && rule.date_ms.is_none() && rule.deletes_markers.is_none(),
            "has no action",
        ),
        (ages.contains(&Some(0)), "must have at least 1 day"),
        (rule.date_ms.is_some_and(|it| it % DAY_MS != 0), "must have a Date at midnight in UTC"),
        (rule.days.is_some() && rule.date_ms.is_some(), "must expire by either Days or Date"),
        (
            rule.size_above.zip(rule.size_below).is_some_and(|(above, below)| above >= below),
            "selects no size",
        ),
        (
            selects_objects && (deletes_markers || rule.upload_days.is_some()),
            "cannot select uploads or delete markers by tag or size",
        ),
    ];
    problems.into_iter().find(|(is_present, _)| *is_present).map(|(_, text)| text)
}

pub(crate) fn document(Lifecycle(rules): &Lifecycle) -> Document {
    Document::new("LifecycleConfiguration", |xml| {
        for rule in rules {
            xml.element("Rule", |xml| write_rule(xml, rule));
        }
    })
}

fn write_rule(xml: &mut Writer, rule: &Rule) {
    let conditions = |xml: &mut Writer| {
        write_tags(xml.optional("Prefix", rule.prefix.as_ref()), &rule.tags);
        xml.optional(CONDITIONS[3], rule.size_above).optional(CONDITIONS[4], rule.size_below);
    };
    let count = rule.tags.len()
        + rule.prefix.iter().len()
        + rule.size_above.iter().len()
        + rule.size_below.iter().len();
    xml.text("ID", &rule.id).text("Status", if rule.is_enabled { "Enabled" } else { "Disabled" });
    match count {
        _ if rule.has_bare_prefix => conditions(xml),
        0 | 1 if !rule.has_needless_and => _ = xml.element("Filter", conditions),
        _ => _ = xml.element("Filter", |xml| _ = xml.element("And", conditions)),
    }
    if rule.days.is_some() || rule.date_ms.is_some() || rule.deletes_markers.is_some() {
        xml.element("Expiration", |xml| {
            xml.optional("Days", rule.days).optional("Date", rule.date_ms.map(xml_time));
            xml.optional("ExpiredObjectDeleteMarker", rule.deletes_markers);
        });
    }
    if let Some(days) = rule.old_version_days {
        xml.element("NoncurrentVersionExpiration", |xml| {
            xml.text("NoncurrentDays", days)
                .optional("NewerNoncurrentVersions", rule.old_versions_kept);
        });
    }
    if let Some(days) = rule.upload_days {
        xml.element("AbortIncompleteMultipartUpload", |xml| {
            _ = xml.text("DaysAfterInitiation", days)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_reads_back_as_it_was_sent() {
        let tag = |key| format!("<Tag><Key>{key}</Key><Value>1</Value></Tag>");
        for filter in [
            String::new(),
            tag("a"),
            format!("<And>{}</And>", tag("a")),
            format!("<And>{}{}</And>", tag("z"), tag("a")),
        ] {
            let rule = format!(
                "<Rule><ID>a</ID><Status>Enabled</Status><Filter>{filter}</Filter>\
                 <Expiration><Days>1</Days></Expiration></Rule>"
            );
            let sent = format!("<LifecycleConfiguration>{rule}</LifecycleConfiguration>");
            let read = document(&parse(sent.as_bytes()).unwrap()).without_declaration();
            assert!(read.contains(&rule), "{read}");
        }
    }
}
