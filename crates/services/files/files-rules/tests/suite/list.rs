//! Listings against a naive model.

use crate::common::{BUCKET, Group, inline, name};
use proptest::prelude::*;
use std::collections::BTreeSet;
use synod_files_rules::{ListRequest, Listed, Upload};

fn model(keys: &BTreeSet<String>, request: &ListRequest) -> Vec<String> {
    let shown = |key: &String| {
        let rest = key.strip_prefix(&request.prefix)?;
        Some(match rest.split_once(&request.delimiter).filter(|_| !request.delimiter.is_empty()) {
            Some((before, _)) => format!("{}{before}{}", request.prefix, request.delimiter),
            None => key.clone(),
        })
    };
    let all: BTreeSet<String> = keys.iter().filter_map(shown).collect();
    all.into_iter().filter(|it| *it > request.after).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]
    #[test]
    fn pages_together_are_the_listing(
        keys in prop::collection::btree_set("[a/ü\u{1}]{1,4}", 0..24),
        (prefix, delimiter, after) in ("[a/ü]{0,2}", "[a/]{0,2}", "[a/ü]{0,3}"),
        results_max in 1usize..5,
    ) {
        let mut group = Group::new();
        for key in &keys {
            group.put(key, &inline(""));
            let (blob, upload) = (group.blob(), Upload { created_ms: 1, ..Upload::default() });
            group.run(|state, _| state.create_upload(&name(key), blob, &upload)).unwrap();
        }
        let mut request = ListRequest { bucket: BUCKET.into(), prefix, delimiter, after, results_max };
        let (expected, state, mut listed) = (model(&keys, &request), group.state(), Vec::new());
        loop {
            let (page, uploads) = (state.list(&request).unwrap(), state.list_uploads(&request, None).unwrap());
            prop_assert!(page.results.iter().map(Listed::name).eq(uploads.results.iter().map(Listed::name)));
            listed.extend(page.results.iter().map(|it| it.name().to_owned()));
            prop_assert_eq!(page.is_truncated, listed.len() < expected.len());
            let Some(last) = page.results.last().filter(|_| page.is_truncated) else { break };
            request.after = last.name().to_owned();
        }
        prop_assert_eq!(listed, expected);
    }
}

#[test]
fn the_uploads_of_one_key_are_listed_in_pages_by_age() {
    let mut group = Group::new();
    let blobs = [(); 3].map(|()| group.blob());
    for blob in blobs {
        let upload = Upload { created_ms: 1, ..Upload::default() };
        group.run(|state, _| state.create_upload(&name("key"), blob, &upload)).unwrap();
    }
    let request = ListRequest {
        bucket: BUCKET.into(),
        after: "key".into(),
        results_max: 1,
        ..ListRequest::default()
    };
    let page = group.state().list_uploads(&request, Some(blobs[0])).unwrap();
    assert!(
        page.is_truncated
            && matches!(page.results[..], [Listed::Key(_, (blob, _))] if blob == blobs[1])
    );
}
