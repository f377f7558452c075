//! Finds out how a file is written and which columns it has.

use encoding_rs::{Encoding, UTF_8};
use serde::{Deserialize, Serialize};

use super::shape::Shape;
use super::source::{Opened, ReadFile, Source, Step};
use super::values::{Notation, Spelling};
use super::{csv, encoding, json};
use crate::error::Error;
use crate::storage::InputFile;
use crate::tables::format::Format;
use crate::tables::limits::{BLOCK_BYTES, COLUMNS_MAX};
use crate::tables::notices::{Notices, excerpt};
use crate::tables::options::Sample;
use crate::tables::request::Request;

/// The rows that a survey takes at a time, and so the most by which it exceeds the sample.
pub(super) const SURVEY_ROWS: u64 = 256;

/// How a file is written.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Layout {
    /// The name of an [`Encoding`].
    pub(super) encoding: String,
    /// The offset of the first record.
    pub(super) start: u64,
    pub(super) form: Form,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Form {
    Csv(csv::Dialect),
    Json,
}

#[derive(Clone, Debug)]
pub(super) struct Inspected {
    pub(super) file: InputFile,
    pub(super) layout: Layout,
    pub(super) columns: Vec<Column>,
    /// Whether a reader can start in the middle of the file.
    pub(super) is_splittable: bool,
    /// An estimate.
    pub(super) rows: u64,
    assumptions: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) shape: Shape,
    pub(super) notation: Notation,
    /// Says that it is text and why, if the user may expect another type.
    pub(super) remark: Option<String>,
}

/// Collects what the rows of a file show about its columns.
pub(super) trait Survey: Send {
    /// Takes up to [`SURVEY_ROWS`] rows, and returns their number.
    fn add(&mut self, text: &str, is_at_end: bool) -> Step<u64>;

    fn conclude(self: Box<Self>, assumptions: &mut Vec<String>) -> (Form, Vec<Column>);
}

impl Inspected {
    pub(super) fn report(&self, request: &Request, notices: &mut Notices) {
        self.assumptions.iter().for_each(|text| notices.add(&self.file.url, text));
        let is_inferred = |column: &&Column| {
            let has_types = request.columns.is_some() || request.options.all_varchar;
            !has_types && request.declared_type(&column.name).is_none()
        };
        for column in self.columns.iter().filter(is_inferred) {
            if let Some(remark) = &column.remark {
                let name = excerpt(&column.name);
                notices.add(&self.file.url, format!("column \"{name}\" {remark}"));
            }
        }
    }
}

pub(super) fn too_many_columns() -> String {
    format!("there are more than {COLUMNS_MAX} columns, which is the limit: declare those you need")
}

pub(in crate::tables) async fn format_by_content(
    storage: &impl ReadFile,
    file: &InputFile,
) -> Result<Format, Error> {
    let head = Opened::new(storage, file, BLOCK_BYTES).await?.head;
    // A file that is not text gets its message from the reader of CSV.
    let encoding = encoding::detect(&head, None).map_or(UTF_8, |(encoding, _)| encoding);
    Ok(Format::of_bytes(&head).unwrap_or_else(|| Format::of_text(&encoding.decode(&head).0)))
}

/// Examines about `bytes` of a file's text, unless the options ask for more.
pub(super) async fn inspect(
    storage: &impl ReadFile,
    file: &InputFile,
    format: Format,
    request: &Request,
    bytes: u64,
) -> Result<Inspected, Error> {
    let (options, mut assumptions) = (&request.options, Vec::new());
    let opened = Opened::new(storage, file, BLOCK_BYTES).await?;
    let chosen = options.encoding.as_ref().and_then(|name| Encoding::for_label(name.as_bytes()));
    let (encoding, is_guess) = encoding::detect(&opened.head, chosen)
        .map_err(|cause| Error::invalid(cause).about(&file.url))?;
    if is_guess {
        let name = encoding.name().to_lowercase();
        assumptions.push(format!("not UTF-8, assumed encoding => '{name}'"));
    }
    let (is_compressed, spelling) = (opened.is_compressed, Spelling::new(options)?);
    let mut source = Source::whole(storage, file, opened, encoding);
    let mut is_array = false;
    source
        .parse(|text, _| {
            let unmarked = text.trim_start_matches('\u{feff}');
            is_array = format == Format::Json && unmarked.trim_start().starts_with('[');
            Ok((text.len() - unmarked.len(), (!text.is_empty()).then_some(())))
        })
        .await?;
    let mut survey: Box<dyn Survey> = if format == Format::Csv {
        let detect = |text: &str, is_at_end| {
            let detect =
                |text, is_at_end| csv::detect(text, is_at_end, &file.url, request, &spelling);
            // A table of many files has little time for each.
            let sample = &text[..text.floor_char_boundary(bytes as usize)];
            match (sample.len() < text.len()).then(|| detect(sample, false)) {
                None | Some(Ok((_, None))) => detect(text, is_at_end),
                Some(decided) => decided,
            }
        };
        let head = source.parse(detect).await?.unwrap_or_default();
        Box::new(csv::Survey::new(head, options, &spelling))
    } else {
        Box::new(json::Survey::new(request, &spelling))
    };
    let (start, mut rows) = (source.offset(), 0);
    let is_enough = |offset: u64, rows| match options.sample {
        Sample::Usual => offset - start >= bytes,
        Sample::Rows(wanted) => offset - start >= bytes && rows >= wanted,
        Sample::Everything => false,
    };
    while let Some(more) = source.parse(|text, is_at_end| survey.add(text, is_at_end)).await? {
        rows += more;
        if is_enough(source.offset(), rows) {
            // Text shrinks to about a fifth.
            let size = if is_compressed { file.size.saturating_mul(5) } else { file.size };
            rows = rows.max(size / (source.offset() / rows.max(1)).max(1));
            break;
        }
        tokio::task::consume_budget().await;
    }
    let (form, columns) = survey.conclude(&mut assumptions);
    Ok(Inspected {
        file: file.clone(),
        layout: Layout { encoding: encoding.name().to_owned(), start, form },
        columns,
        is_splittable: !is_compressed && encoding == UTF_8 && !is_array,
        rows,
        assumptions,
    })
}
