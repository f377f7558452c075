//! Recognizes the directories in which a log says which files count. Their other files are replaced or unfinished data.

use std::collections::BTreeSet;

use synod_mvcc::Revision;

use super::InputFile;

/// What has written a log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum LogKind {
    Delta,
    SparkStream,
    /// With a description for messages.
    Unsupported(&'static str),
}

/// The names of a log's files, below the table's directory.
pub(super) struct Marker {
    kind: LogKind,
    pub(super) prefix: &'static str,
    suffixes: &'static [&'static str],
}

pub(super) const MARKERS: [Marker; 7] = [
    Marker { kind: LogKind::Delta, prefix: "_delta_log/", suffixes: &[""] },
    Marker { kind: LogKind::SparkStream, prefix: "_spark_metadata/", suffixes: &[""] },
    Marker {
        kind: LogKind::Unsupported("an Iceberg table"),
        prefix: "metadata/",
        suffixes: &[".metadata.json", ".metadata.json.gz", "-m0.avro", "-m0.avro.crc"],
    },
    Marker { kind: LogKind::Unsupported("a Hudi table"), prefix: ".hoodie/", suffixes: &[""] },
    Marker {
        kind: LogKind::Unsupported("a Paimon table"),
        prefix: "manifest/manifest-list-",
        suffixes: &[""],
    },
    Marker {
        kind: LogKind::Unsupported("a DuckLake table"),
        prefix: "ducklake-0",
        suffixes: &[".parquet"],
    },
    Marker {
        kind: LogKind::Unsupported("the output of Databricks' transactional writes"),
        prefix: "_started_",
        suffixes: &[""],
    },
];

/// A directory with a log.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Log {
    /// Ends with a slash.
    pub(crate) root: String,
    pub(crate) kind: LogKind,
}

impl Log {
    /// The log to which a file belongs.
    pub(crate) fn with_file(url: &str) -> Option<Self> {
        directories(url).filter(|it| !it.ends_with("://")).find_map(|root| {
            let is_of = |it: &&Marker| {
                url[root.len()..].starts_with(it.prefix)
                    && it.suffixes.iter().any(|it| url.ends_with(it))
            };
            MARKERS.iter().find(is_of).map(|it| Self { root: root.to_owned(), kind: it.kind })
        })
    }
}

/// The directories that lead to a name, each with its slash.
pub(super) fn directories(name: &str) -> impl Iterator<Item = &str> {
    name.match_indices('/').map(|(at, _)| &name[..=at])
}

/// What a name stands for.
#[derive(Clone, Default, Debug)]
pub(crate) struct Listing {
    pub(crate) files: Vec<InputFile>,
    /// The directory that the name is, with its slash.
    pub(crate) directory: Option<String>,
    /// The logs above and among the files. One file that is named exactly has none.
    pub(crate) logs: BTreeSet<Log>,
    /// For stored files, a revision of their metadata whose changes the listing has.
    pub(super) revision: Option<Revision>,
}

impl Listing {
    /// Whether it has, or would have, files of the file or directory with this URL.
    pub(super) fn overlaps(&self, url: &str) -> bool {
        let prefix = format!("{url}/");
        let is_nested =
            |directory: &String| directory.starts_with(&prefix) || prefix.starts_with(directory);
        self.directory.as_ref().is_some_and(is_nested)
            || self.files.iter().any(|file| file.url == url || file.url.starts_with(&prefix))
    }
}
