//! Reads files in memory as the leader and the tasks do.

mod forms;
mod properties;

use std::ops::Range;

use bytes::Bytes;
use datafusion::arrow::datatypes::Field;
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};

use super::read::{Wanted, read};
use super::*;
use crate::storage::ByteStream;

#[derive(Clone)]
struct Memory {
    files: Arc<HashMap<String, Bytes>>,
    piece_bytes: usize,
}

impl ReadFile for Memory {
    fn read(&self, file: &InputFile, range: Range<u64>) -> ByteStream {
        let bytes = &self.files[&file.url][range.start as usize..range.end.min(file.size) as usize];
        let pieces: Vec<_> = bytes.chunks(self.piece_bytes).map(Bytes::copy_from_slice).collect();
        stream::iter(pieces).map(Ok).boxed()
    }
}

struct Query {
    files: Vec<Vec<u8>>,
    format: Format,
    request: Request,
    split_bytes: u64,
    piece_bytes: usize,
}

#[derive(Debug, Default)]
struct Table {
    /// As in `id Int64, name Utf8`.
    columns: String,
    /// As in `1|ann`.
    rows: Vec<String>,
    notices: Vec<String>,
    splits: usize,
}

fn csv(content: impl AsRef<[u8]>) -> Query {
    let (files, request) = (vec![content.as_ref().to_vec()], Request::default());
    Query { files, format: Format::Csv, request, split_bytes: 1 << 40, piece_bytes: 4099 }
}

fn json(content: impl AsRef<[u8]>) -> Query {
    Query { format: Format::Json, ..csv(content) }
}

impl Query {
    fn and(mut self, content: &str) -> Self {
        self.files.push(content.into());
        self
    }

    fn with(mut self, option: &str, value: &str) -> Self {
        self.request.options.set(self.format, option, value).unwrap();
        self
    }

    fn declaring(mut self, columns: &[(&str, DataType)]) -> Self {
        let fields = columns.iter().map(|(name, it)| Field::new(*name, it.clone(), true));
        self.request.columns = Some(fields.collect());
        self
    }

    fn run(&self) -> Result<Table, Error> {
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(self.read())
    }

    async fn read(&self) -> Result<Table, Error> {
        let file = |(index, content): (usize, &Vec<u8>)| InputFile {
            url: format!("f{index}"),
            size: content.len() as u64,
            version: String::new(),
            modified_ms: 0,
        };
        let files: Vec<_> = self.files.iter().enumerate().map(file).collect();
        let contents =
            files.iter().zip(&self.files).map(|it| (it.0.url.clone(), it.1.clone().into()));
        let storage = Memory { files: Arc::new(contents.collect()), piece_bytes: self.piece_bytes };
        let notices = &mut Notices::default();
        let text = TextFiles::open(&storage, self.format, &self.request, &files, notices).await?;
        let all: Vec<_> = (0..text.columns.len()).collect();
        let files = files.iter().enumerate().collect();
        let splits = text.splits(&storage, files, &all, self.split_bytes, notices).await?;
        let wanted = Arc::new(Wanted::new(text.columns(), text.reading(&all), 1000)?);
        let columns = text.columns.iter().map(|it| format!("{} {}", it.name(), it.data_type()));
        let mut table = Table {
            columns: columns.collect::<Vec<_>>().join(", "),
            notices: std::mem::take(notices).lines().collect(),
            splits: splits.len(),
            rows: Vec::new(),
        };
        let options = FormatOptions::new().with_null("NULL");
        for (_, split) in splits {
            let mut batches = read(storage.clone(), split, wanted.clone());
            while let Some(rows) = batches.try_next().await? {
                let columns = rows.columns.iter();
                let columns: Vec<_> =
                    columns.map(|it| ArrayFormatter::try_new(it, &options).unwrap()).collect();
                let cells =
                    |row| columns.iter().map(|it| it.value(row).to_string()).collect::<Vec<_>>();
                table.rows.extend((0..rows.count).map(|row| cells(row).join("|")));
            }
        }
        Ok(table)
    }

    /// The query has these rows, and one notice for each part, which contains it.
    #[track_caller]
    fn gives(&self, rows: &[&str], notices: &[&str]) -> Table {
        let table = self.run().unwrap();
        assert_eq!(table.rows, rows, "{table:?}");
        let is_noticed = |part: &&str| table.notices.iter().any(|notice| notice.contains(part));
        assert!(
            table.notices.len() == notices.len() && notices.iter().all(is_noticed),
            "{table:?}"
        );
        table
    }

    #[track_caller]
    fn fails(&self, parts: &[&str]) {
        let error = self.run().map(|table| table.columns).unwrap_err().to_string();
        assert!(parts.iter().all(|part| error.contains(part)) && !error.contains('\n'), "{error}");
    }
}
