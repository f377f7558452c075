//! The arguments and the result of one call of a function of JSON, for a batch of rows.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, LargeListArray, LargeStringArray, LargeStringBuilder, ListArray,
    StringArray, StringViewArray,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Field, Fields};
use datafusion::config::ConfigOptions;
use datafusion::error::Result;
use datafusion::logical_expr::ScalarFunctionArgs;

use crate::error::Error;
use crate::json::from_sql::{as_lists, items_of, to_json};
use crate::json::scan::{self, Fault};
use crate::json::value::{self, Value};
use crate::json::{self, Kind};
use crate::text::array_items;
use crate::time::Zone;

pub(super) struct Call {
    /// A constant has one value.
    pub(super) arguments: Vec<ArrayRef>,
    pub(super) rows: usize,
    /// The type in the function's name.
    pub(super) kind: Kind,
    pub(super) result: DataType,
    options: Arc<ConfigOptions>,
}

impl Call {
    pub(super) fn new(call: ScalarFunctionArgs, rows: usize, kind: Kind) -> Result<Self> {
        let arguments = call.args.iter().map(|value| plain(value.to_array(1)?));
        let arguments = arguments.collect::<Result<_>>()?;
        let result = call.return_type().clone();
        Ok(Self { arguments, rows, kind, result, options: call.config_options })
    }

    pub(super) fn to_json(&self, values: &ArrayRef) -> Result<LargeStringArray> {
        to_json(values, &Zone::of_session(&self.options)?)
    }

    pub(super) fn documents(&self, position: usize) -> Result<Documents> {
        self.as_documents(&self.arguments[position])
    }

    pub(super) fn as_documents(&self, values: &ArrayRef) -> Result<Documents> {
        let kind = Kind::of(values.data_type());
        let texts = match kind {
            Some(_) => Texts::Large(json::texts(values)),
            None if values.data_type().is_nested() => Texts::Large(self.to_json(values)?),
            None => Texts::of(values)?,
        };
        Ok(Documents { texts, kind })
    }

    /// Computes each row. `None` is NULL.
    pub(super) fn each<T, All: Array + FromIterator<Option<T>> + 'static>(
        &self,
        row: impl FnMut(usize) -> Result<Option<T>, Error>,
    ) -> Result<ArrayRef> {
        Ok(Arc::new((0..self.rows).map(row).collect::<Result<All, Error>>()?))
    }

    /// Computes the text of each row, for a result that is text or JSON.
    pub(super) fn each_text<Text: AsRef<str>>(
        &self,
        row: impl FnMut(usize) -> Result<Option<Text>, Error>,
    ) -> Result<ArrayRef> {
        column((0..self.rows).map(row).collect::<Result<_, Error>>()?, &self.result)
    }

    /// Computes a list of text or JSON for each row. `fill` adds the items, and returns whether the row has a list.
    pub(super) fn each_list(
        &self,
        mut fill: impl FnMut(usize, &mut LargeStringBuilder) -> Result<bool, Error>,
    ) -> Result<ArrayRef> {
        let mut items = LargeStringBuilder::new();
        let mut ends = Vec::with_capacity(self.rows);
        for row in 0..self.rows {
            let has_list = fill(row, &mut items)?;
            ends.push((items.offsets_slice().len() - 1, has_list));
        }
        lists(column(items.finish(), &item_type(&self.result))?, &ends)
    }
}

pub(super) fn strictly(values: &dyn Array, to: &DataType) -> Result<ArrayRef> {
    Ok(cast_with_options(values, to, &CastOptions { safe: false, ..CastOptions::default() })?)
}

fn plain(values: ArrayRef) -> Result<ArrayRef> {
    match values.data_type() {
        DataType::Dictionary(_, plain) => strictly(&values, plain),
        _ => Ok(values),
    }
}

/// The position of a row's value in an argument, which may be a constant.
pub(super) fn at(values: &dyn Array, row: usize) -> Option<usize> {
    Some(row.min(values.len() - 1)).filter(|position| values.is_valid(*position))
}

/// Makes a column of text or of JSON.
pub(super) fn column(texts: LargeStringArray, data_type: &DataType) -> Result<ArrayRef> {
    match Kind::of(data_type) {
        Some(kind) => Ok(kind.column(texts)),
        None => strictly(&texts, data_type),
    }
}

/// `ends` has, for each row, where its items end, and whether it has a list.
pub(super) fn lists(items: ArrayRef, ends: &[(usize, bool)]) -> Result<ArrayRef> {
    i32::try_from(items.len()).map_err(|_| Error::invalid("the arrays have too many elements"))?;
    let offsets = [0].into_iter().chain(ends.iter().map(|(end, _)| *end as i32));
    let validity = ends.iter().map(|(_, has_list)| *has_list).collect();
    let item = Field::new_list_field(items.data_type().clone(), true);
    let offsets = OffsetBuffer::new(offsets.collect());
    Ok(Arc::new(ListArray::try_new(item.into(), offsets, items, Some(validity))?))
}

pub(super) fn list_type(item: DataType) -> DataType {
    DataType::new_list(item, true)
}

/// `Null` for a type that is no list.
pub(super) fn item_type(list: &DataType) -> DataType {
    match list {
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            item.data_type().clone()
        }
        _ => DataType::Null,
    }
}

pub(super) fn member_fields(value: DataType) -> Fields {
    vec![Field::new("key", DataType::Utf8, true), Field::new("value", value, true)].into()
}

pub(super) fn member_type(value: DataType) -> DataType {
    DataType::Struct(member_fields(value))
}

pub(super) fn numbered_fields(item: DataType) -> Fields {
    vec![Field::new("item", item, true), Field::new("ordinality", DataType::Int64, true)].into()
}

pub(super) fn numbered_type(list: &DataType) -> DataType {
    list_type(DataType::Struct(numbered_fields(item_type(list))))
}

/// An argument as text. Text is not copied.
pub(super) enum Texts {
    Small(StringArray),
    Large(LargeStringArray),
    Views(StringViewArray),
}

impl Texts {
    pub(super) fn of(values: &ArrayRef) -> Result<Self> {
        Ok(match values.data_type() {
            DataType::Utf8 => Self::Small(values.as_string().clone()),
            DataType::Utf8View => Self::Views(values.as_string_view().clone()),
            _ => Self::Large(strictly(values, &DataType::LargeUtf8)?.as_string().clone()),
        })
    }

    pub(super) fn at(&self, row: usize) -> Option<&str> {
        match self {
            Self::Small(texts) => at(texts, row).map(|position| texts.value(position)),
            Self::Large(texts) => at(texts, row).map(|position| texts.value(position)),
            Self::Views(texts) => at(texts, row).map(|position| texts.value(position)),
        }
    }
}

/// An argument as JSON.
pub(super) struct Documents {
    pub(super) texts: Texts,
    /// `None` for text that nothing has checked.
    pub(super) kind: Option<Kind>,
}

impl Documents {
    /// The text of a row after a cast to `kind`.
    pub(super) fn cast(&self, row: usize, kind: Kind) -> Result<Option<Cow<'_, str>>, Error> {
        let convert = |text| converted(text, self.kind, kind).map_err(|fault| fault.about(text));
        self.texts.at(row).map(convert).transpose()
    }

    pub(super) fn value(&self, row: usize) -> Result<Option<Value<'_>>, Error> {
        let parse = |text| Value::parse(text).map_err(|fault| fault.about(text));
        self.texts.at(row).map(parse).transpose()
    }
}

/// Casts a text, whose type is `from` if it has been checked.
pub(super) fn converted(text: &str, from: Option<Kind>, to: Kind) -> Result<Cow<'_, str>, Fault> {
    match (from, to) {
        (Some(Kind::Jsonb), _) | (Some(Kind::Json), Kind::Json) => Ok(text.into()),
        (None, Kind::Json) => scan::check(text, to).map(|()| text.into()),
        (_, Kind::Jsonb) => {
            // Only this finds the character 0, which `jsonb` cannot hold.
            if text.contains("\\u0000") {
                scan::check(text, to)?;
            }
            value::normalized(text).map(Cow::Owned)
        }
    }
}

/// An argument as lists of keys.
pub(super) struct Paths {
    lists: LargeListArray,
    keys: Texts,
}

impl Paths {
    pub(super) fn of(values: &ArrayRef) -> Result<Self> {
        let lists = match values.data_type().is_string() {
            true => as_lists(&read_lists(values)?)?,
            false => as_lists(values)?,
        };
        Ok(Self { keys: Texts::of(lists.values())?, lists })
    }

    pub(super) fn at(&self, row: usize) -> Option<impl Iterator<Item = Option<&str>>> {
        let positions = items_of(&self.lists, at(&self.lists, row)?)?;
        Some(positions.map(|position| self.keys.at(position)))
    }
}

/// Reads texts such as `{a,b}`.
fn read_lists(values: &ArrayRef) -> Result<ArrayRef> {
    let texts = Texts::of(values)?;
    let (mut keys, mut ends) = (Vec::new(), Vec::new());
    for row in 0..values.len() {
        if let Some(text) = texts.at(row) {
            let items = array_items(text.as_bytes()).ok_or_else(|| {
                Error::invalid(format!("malformed array literal '{text:.60}': write '{{a,b}}'"))
            })?;
            let text_of = |item: Vec<u8>| String::from_utf8_lossy(&item).into_owned();
            keys.extend(items.into_iter().map(|item| item.map(text_of)));
        }
        ends.push((keys.len(), values.is_valid(row)));
    }
    lists(Arc::new(LargeStringArray::from(keys)), &ends)
}
