//! The requests of dtm's API.

use crate::Target;
use synod_saga_server::AllowList;

/// The body of a request.
pub(crate) const SAGAS: Target = Target {
    name: "sagas",
    run: |input| {
        let allowed = AllowList("http://s:*/a".parse().into_iter().collect());
        synod_saga_server::parses(input, &allowed)
    },
    seeds: || {
        let seeds = [
            r#"{"gid":"g","trans_type":"saga","payloads":["{}",""],"custom_data":"{\"concurrent\":true,\"orders\":{\"1\":[0]}}",
                "steps":[{"action":"http://s:1/a/%41?b","compensate":""},{"action":"http://s/a"}],"branch_headers":{"a":"b"}}"#,
            r#"{"gid":"g","trans_type":"msg","query_prepared":"http://s/a","custom_data":"{\"delay\":9}","timeout_to_fail":7}"#,
            r#"{"gid":"g","trans_type":"tcc","branch_id":"01","data":"1","confirm":"http://s/a","cancel":""}"#,
        ];
        seeds.map(Into::into).into()
    },
    is_slow: false,
};
