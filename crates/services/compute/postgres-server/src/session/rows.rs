//! Sends the description and the rows of a result.

use bytes::{BufMut, BytesMut};
use datafusion::arrow::array::{Array, RecordBatch};
use datafusion::arrow::datatypes::Schema;
use pgwire::messages::PgWireBackendMessage as Response;
use pgwire::messages::copy::{CopyData, CopyDone, CopyOutResponse};
use pgwire::messages::data::{DataRow, FieldDescription, RowDescription};
use synod_compute::spreadsheet;
use synod_compute::sql::postgres::{column_name, postgres_type, type_modifier, type_size};

use super::Session;
use crate::answer::Answer;
use crate::copy::{BINARY_HEADER, BINARY_TRAILER, CopyFormat};
use crate::error::{Error, Result, notice};
use crate::values::{self, Encoded};

/// The protocol's codes for text or binary: none, one for all values, or one for each.
#[derive(Default)]
pub(super) struct Formats(pub(super) Vec<i16>);

impl Formats {
    pub(super) fn is_binary(&self, at: usize) -> bool {
        self.0.get(at).or(self.0.first()) == Some(&1)
    }
}

fn column_count(schema: &Schema) -> Result<i16> {
    schema
        .fields()
        .len()
        .try_into()
        .map_err(|_| Error::new("54011", format!("a result has at most {} columns", i16::MAX)))
}

/// The scale of a decimal may depend on parameters, and a driver would round later results to the one that it knows.
pub(super) fn description(
    schema: &Schema,
    formats: &Formats,
    has_parameters: bool,
) -> Result<Response> {
    column_count(schema)?;
    let fields = schema.fields().iter().enumerate().map(|(at, field)| {
        let (name, of) = (column_name(field.name()).to_owned(), postgres_type(field.data_type()));
        FieldDescription::new(
            name,
            0,
            0,
            of.oid(),
            type_size(&of),
            if has_parameters { -1 } else { type_modifier(field.data_type()) },
            formats.is_binary(at).into(),
        )
    });
    Ok(Response::RowDescription(RowDescription::new(fields.collect())))
}

fn row_of(columns: &[Encoded], row: usize) -> impl Iterator<Item = Option<&[u8]>> {
    columns.iter().map(move |it| it.is_valid(row).then(|| it.value(row)))
}

impl Session<'_> {
    /// Returns the number of rows that it has sent.
    pub(super) async fn send_rows(
        &mut self,
        answer: &mut Answer,
        formats: &Formats,
        rows_max: usize,
    ) -> Result<usize> {
        let mut sent = 0;
        while sent < rows_max
            && let Some(rows) = answer.rows(self.client, rows_max - sent).await?
        {
            let count = column_count(rows.schema_ref())?;
            let message = |columns: &[Encoded], row| {
                let mut data = BytesMut::new();
                row_of(columns, row).for_each(|it| values::put_with_length(&mut data, it));
                Response::DataRow(DataRow::new(data, count))
            };
            sent += self.send_each(&rows, formats, message).await?;
        }
        Ok(sent)
    }

    /// Like [`Session::send_rows`], for `COPY`.
    pub(super) async fn copy_rows(
        &mut self,
        answer: &mut Answer,
        format: &CopyFormat,
    ) -> Result<usize> {
        let schema = answer.schema(self.client).await?;
        let code = i8::from(format.is_binary);
        let codes = vec![code.into(); schema.fields().len()];
        let count = column_count(&schema)?;
        self.send(&Response::CopyOutResponse(CopyOutResponse::new(code, count, codes)))?;
        if format.is_binary {
            self.copy_binary(answer, count).await
        } else {
            self.copy_text(answer, format).await
        }
    }

    /// Drivers expect the header in the message of the first row, or in that of the trailer.
    async fn copy_binary(&mut self, answer: &mut Answer, column_count: i16) -> Result<usize> {
        let binary = Formats(vec![1]);
        let mut unsent_header = BINARY_HEADER;
        let mut sent = 0;
        while let Some(rows) = answer.rows(self.client, usize::MAX).await? {
            let message = |columns: &[Encoded], row| {
                let mut data = BytesMut::from(std::mem::take(&mut unsent_header));
                data.put_i16(column_count);
                row_of(columns, row).for_each(|value| values::put_with_length(&mut data, value));
                Response::CopyData(CopyData::new(data.freeze()))
            };
            sent += self.send_each(&rows, &binary, message).await?;
        }
        let end = [unsent_header, BINARY_TRAILER].concat();
        self.send(&Response::CopyData(CopyData::new(end.into())))?;
        self.send(&Response::CopyDone(CopyDone::new()))?;
        Ok(sent)
    }

    async fn copy_text(&mut self, answer: &mut Answer, format: &CopyFormat) -> Result<usize> {
        let schema = answer.schema(self.client).await?;
        let message = |line: Vec<u8>| Response::CopyData(CopyData::new(line.into()));
        let marked = |rows: RecordBatch| {
            if format.is_for_spreadsheet { spreadsheet::as_text(&rows) } else { Ok(rows) }
        };
        if format.is_for_spreadsheet {
            self.send(&message(spreadsheet::BYTE_ORDER_MARK.into()))?;
        }
        if format.has_header {
            self.send(&message(
                format.header(
                    marked(RecordBatch::new_empty(schema))?
                        .schema()
                        .fields()
                        .iter()
                        .map(|it| column_name(it.name())),
                ),
            ))?;
        }
        let (mut sent, mut has_formula) = (0, false);
        while let Some(rows) =
            answer.rows(self.client, usize::MAX).await?.map(marked).transpose()?
        {
            has_formula = has_formula || format.is_csv && spreadsheet::has_formula(&rows);
            sent += self
                .send_each(&rows, &Formats::default(), |columns, row| {
                    message(format.line(row_of(columns, row)))
                })
                .await?;
        }
        self.send(&Response::CopyDone(CopyDone::new()))?;
        if has_formula {
            self.send(&notice("a spreadsheet would run some of this text as a formula; the option SPREADSHEET keeps it text"))?;
        }
        Ok(sent)
    }

    async fn send_each(
        &mut self,
        rows: &RecordBatch,
        formats: &Formats,
        mut message: impl FnMut(&[Encoded], usize) -> Response,
    ) -> Result<usize> {
        let zone = self.transaction.settings().zone()?;
        let columns: Vec<_> = rows
            .columns()
            .iter()
            .enumerate()
            .map(|(at, it)| values::encode(it, formats.is_binary(at), &zone))
            .collect::<Result<_>>()?;
        for row in 0..rows.num_rows() {
            self.send(&message(&columns, row))?;
            self.client.socket.flush_if_full().await?;
        }
        tokio::task::yield_now().await;
        Ok(rows.num_rows())
    }
}
