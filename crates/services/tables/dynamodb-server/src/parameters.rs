//! The parameters of the operations on items. Each operation takes those that it knows, and the rest is refused.

use crate::error::{Error, Result};
use crate::legacy::{self, AttributeUpdate, Comparison, Joiner};
use crate::reply::Detail;
use crate::texts::INVALID_VALUES;
use serde::de::{DeserializeOwned, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;
use std::fmt;
use synod_items::{
    Condition, Invalid, Item, Path, Placeholders, Projection, Value, ensure, invalid,
};
use synod_table_rules::check_name;

pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T> {
    // serde would also take the fields of a struct from an array.
    if !body.trim_ascii_start().starts_with(b"{") {
        return Err(Error::new("SerializationException", "The body must be a JSON object"));
    }
    serde_json::from_slice(body).map_err(|error| {
        let text = error.to_string();
        match text.strip_prefix("unknown field `").and_then(|it| it.split_once('`')) {
            Some((name, _)) => unsupported(name).into(),
            None if !error.is_data() || text.starts_with("invalid type") => {
                Error::new("SerializationException", text)
            }
            None => invalid!(
                "{INVALID_VALUES}{}",
                text.rsplit_once(" at line ").map_or(&*text, |it| it.0)
            )
            .into(),
        }
    })
}

pub(crate) fn unsupported(name: &str) -> Invalid {
    invalid!("The parameter {name:.100} is not supported here")
}

pub(crate) fn required<T>(parameter: &mut Option<T>, name: &str) -> Result<T> {
    Ok(parameter.take().ok_or_else(|| invalid!("The parameter {name} is required"))?)
}

/// The name of a table, which clients may also give as an ARN.
#[derive(Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct TableName(pub(crate) String);

impl TryFrom<String> for TableName {
    type Error = Invalid;

    fn try_from(text: String) -> std::result::Result<Self, Invalid> {
        let name = text
            .strip_prefix("arn:")
            .and_then(|it| it.split_once(":table/"))
            .map(|it| it.1.to_owned())
            .unwrap_or(text);
        check_name("TableName", &name).map(|()| Self(name))
    }
}

/// An array or an object with 1 to `MAX` members. Parsing stops at the limit. The elements of an array have no names.
pub(crate) struct Few<T, const MAX: usize>(pub(crate) Vec<(String, T)>);

impl<T, const MAX: usize> Few<T, MAX> {
    fn fill<E: serde::de::Error>(
        mut self,
        mut next: impl FnMut() -> std::result::Result<Option<(String, T)>, E>,
    ) -> std::result::Result<Self, E> {
        while self.0.len() <= MAX
            && let Some(member) = next()?
        {
            self.0.push(member);
        }
        match self.0.len() {
            0 => {
                Err(E::custom("A list of requests or keys, or a request in it, must not be empty"))
            }
            length if length <= MAX => Ok(self),
            _ if MAX == 1 => Err(E::custom(
                "Each request of a batch or transaction must have exactly one operation",
            )),
            _ => Err(E::custom(format!(
                "Too many items requested: the list must have length less than or equal to {MAX}"
            ))),
        }
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for Few<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> std::result::Result<Self, D::Error> {
        input.deserialize_any(Self(Vec::with_capacity(1)))
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Visitor<'de> for Few<T, MAX> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array or an object")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> std::result::Result<Self, A::Error> {
        self.fill(|| Ok(input.next_element()?.map(|it| (String::new(), it))))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> std::result::Result<Self, A::Error> {
        self.fill(|| input.next_entry())
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum ReturnValues {
    #[default]
    None,
    AllOld,
    UpdatedOld,
    AllNew,
    UpdatedNew,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum CollectionMetrics {
    None,
    Size,
}

macro_rules! parameters {
    ($($field:ident: $kind:ty,)+) => {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase", deny_unknown_fields)]
        pub(crate) struct Parameters {
            $(pub(crate) $field: Option<$kind>,)+
        }

        impl Parameters {
            /// The fields that were sent and have not been taken.
            fn left(&self) -> impl Iterator<Item = &'static str> {
                [$(self.$field.is_some().then_some(stringify!($field))),+].into_iter().flatten()
            }
        }
    };
}

parameters! {
    table_name: TableName,
    item: Item,
    key: Item,
    keys: Few<Item, { crate::limits::BATCH_READS_MAX }>,
    consistent_read: bool,
    return_values: ReturnValues,
    return_values_on_condition_check_failure: ReturnValues,
    return_consumed_capacity: Detail,
    return_item_collection_metrics: CollectionMetrics,
    index_name: String,
    select: String,
    limit: i64,
    scan_index_forward: bool,
    exclusive_start_key: Item,
    segment: u32,
    total_segments: u32,
    expression_attribute_names: BTreeMap<String, String>,
    expression_attribute_values: BTreeMap<String, Value>,
    condition_expression: String,
    update_expression: String,
    projection_expression: String,
    key_condition_expression: String,
    filter_expression: String,
    expected: BTreeMap<String, Comparison>,
    conditional_operator: Joiner,
    attribute_updates: BTreeMap<String, AttributeUpdate>,
    attributes_to_get: Vec<String>,
    key_conditions: BTreeMap<String, Comparison>,
    query_filter: BTreeMap<String, Comparison>,
    scan_filter: BTreeMap<String, Comparison>,
}

const LEGACY: [&str; 7] = [
    "expected",
    "conditional_operator",
    "attribute_updates",
    "attributes_to_get",
    "key_conditions",
    "query_filter",
    "scan_filter",
];

fn pascal_case(field: &str) -> String {
    field.split('_').map(|word| word[..1].to_uppercase() + &word[1..]).collect()
}

impl Parameters {
    pub(crate) fn table(&mut self) -> Result<String> {
        required(&mut self.table_name, "TableName").map(|it| it.0)
    }

    /// Refuses all fields but these.
    pub(crate) fn allow_only(&self, fields: &[&str]) -> Result<()> {
        self.left()
            .find(|it| !fields.contains(it))
            .map_or(Ok(()), |it| Err(unsupported(&pascal_case(it)).into()))
    }

    /// Call it before an expression or a legacy parameter is taken.
    pub(crate) fn placeholders(&mut self) -> Result<Placeholders> {
        // Some SDKs send these although the program has not set them.
        for comparisons in [
            &mut self.expected,
            &mut self.key_conditions,
            &mut self.query_filter,
            &mut self.scan_filter,
        ] {
            comparisons.take_if(|it| it.is_empty());
        }
        self.attribute_updates.take_if(|it| it.is_empty());
        self.refuse_mixed_forms()?;
        let (names, values) =
            (self.expression_attribute_names.take(), self.expression_attribute_values.take());
        ensure!(
            !names.as_ref().is_some_and(BTreeMap::is_empty),
            "ExpressionAttributeNames must not be empty"
        );
        ensure!(
            !values.as_ref().is_some_and(BTreeMap::is_empty),
            "ExpressionAttributeValues must not be empty"
        );
        Ok(Placeholders::new(names.unwrap_or_default(), values.unwrap_or_default()))
    }

    /// Refuses expressions beside legacy parameters. `KeyConditions` only excludes its own expression: filters and projections had
    /// expressions before keys did.
    fn refuse_mixed_forms(&self) -> Result<()> {
        let has_key_expression = self.key_condition_expression.is_some();
        let mut old = self.left().filter(|field| LEGACY.contains(field));
        let old = old.find(|field| *field != "key_conditions" || has_key_expression);
        let new = self.left().find(|field| field.ends_with("_expression"));
        let Some((old, new)) = old.zip(new) else { return Ok(()) };
        Err(invalid!("Can not use both expression and non-expression parameters in the same request: {} and {}", pascal_case(new), pascal_case(old)).into())
    }

    /// Refuses what was not taken or used. Returns the size of the values in the expressions.
    pub(crate) fn finish(self, placeholders: Placeholders) -> Result<usize> {
        self.allow_only(&[])?;
        Ok(placeholders.finish()?)
    }

    /// The condition of an expression, or of its legacy form.
    pub(crate) fn condition(
        &mut self,
        placeholders: &mut Placeholders,
        (name, text): (&str, Option<String>),
        old: Option<BTreeMap<String, Comparison>>,
    ) -> Result<Option<Condition>> {
        Ok(match old {
            Some(comparisons) => {
                Some(legacy::condition(comparisons, self.conditional_operator.take())?)
            }
            None => text.map(|it| placeholders.condition(name, &it)).transpose()?,
        })
    }

    pub(crate) fn projection(
        &mut self,
        placeholders: &mut Placeholders,
    ) -> Result<Option<Projection>> {
        let Some(names) = self.attributes_to_get.take() else {
            return Ok(self
                .projection_expression
                .take()
                .map(|it| placeholders.projection(&it))
                .transpose()?);
        };
        ensure!(!names.is_empty(), "AttributesToGet must not be empty");
        legacy::check_count(names.len())?;
        Ok(Some(Projection::new(names.into_iter().map(Path::from).collect())?))
    }
}
