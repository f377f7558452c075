//! The heads of WebHDFS requests.

use crate::Target;

/// A method and a target.
pub(crate) const HEAD: Target = Target {
    name: "webhdfs_head",
    run: |input| {
        let text = String::from_utf8_lossy(input);
        let request = text.split_once(' ').and_then(|(method, uri)| {
            http::Request::builder().method(method).uri(uri).body(()).ok()
        });
        request.is_some_and(|request| synod_webhdfs_server::parses(&request.into_parts().0))
    },
    seeds: || {
        vec![
            "PUT /webhdfs/v1/data/a%20b?op=RENAME&destination=%2Fdata%2Fc+d&delegation=AklEBnNlY3JldAAA".into(),
            "GET /webhdfs/v1/?op=open&offset=7&overwrite=True&permission=1777&destination=/&delegation=ID:secret".into(),
        ]
    },
    is_slow: false,
};
