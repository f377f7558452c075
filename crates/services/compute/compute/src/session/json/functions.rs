//! The names, parameters and results of the functions of JSON.

use std::hash::{Hash, Hasher};

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::expr::schema_name_from_exprs;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};

use self::Parameter::{Any, Document, Flag, Key, List, Path, Step};
use super::call::{Call, list_type, member_type, numbered_type};
use super::{builders, conversion, documents, paths};
use crate::error::Error;
use crate::json::{Kind, text_type};

/// What a function accepts in one place, besides NULL.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Parameter {
    /// JSON, text, or a list, struct or map.
    Document,
    Key,
    /// A key, an index or a list of keys.
    Step,
    /// A list of keys, or a text such as `{a,b}`.
    Path,
    Flag,
    List,
    Any,
}

impl Parameter {
    pub(super) fn accepts(self, data_type: &DataType) -> bool {
        let is_path = || match data_type {
            DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
                Step.accepts(item.data_type()) && !item.data_type().is_list()
            }
            other => other.is_string(),
        };
        match (self, data_type) {
            (Any, _) | (_, DataType::Null) => true,
            (_, DataType::Dictionary(_, values)) => self.accepts(values),
            (Document, _) => data_type.is_string() || data_type.is_nested(),
            (Key, _) => data_type.is_string(),
            (Step, _) => data_type.is_integer() || is_path(),
            (Path, _) => is_path(),
            (Flag, _) => *data_type == DataType::Boolean,
            (List, _) => data_type.is_list(),
        }
    }

    fn noun(self) -> &'static str {
        match self {
            Document => "JSON",
            Key => "text",
            Step => "a key or an index",
            Path => "an array of text",
            Flag => "a boolean",
            List => "an array",
            Any => "a value",
        }
    }
}

/// The type of a result, given the function's kind of JSON and the types of the arguments.
type Returns = fn(Kind, &[DataType]) -> DataType;

const JSON: Returns = |kind, _| kind.data_type();
const TEXT: Returns = |_, _| DataType::Utf8;
const LONG_TEXT: Returns = |_, _| DataType::LargeUtf8;
const TEXTS: Returns = |_, _| list_type(DataType::Utf8);
const BOOLEAN: Returns = |_, _| DataType::Boolean;
const BIGINT: Returns = |_, _| DataType::Int64;
const FIRST: Returns = |_, types| types[0].clone();
/// A plan travels with only the names of its functions, so a NULL tells the type.
const SECOND: Returns = |_, types| types[1].clone();

type Kernel = fn(&Call) -> Result<ArrayRef>;

#[derive(Clone, Copy)]
struct Entry {
    name: &'static str,
    parameters: &'static [Parameter],
    /// What may follow any number of times.
    more: Option<Parameter>,
    returns: Returns,
    kernel: Kernel,
}

const fn fixed(
    name: &'static str,
    parameters: &'static [Parameter],
    returns: Returns,
    kernel: Kernel,
) -> Entry {
    Entry { name, parameters, more: None, returns, kernel }
}

/// A function of a document and the steps of a path.
const fn at_path(name: &'static str, returns: Returns, kernel: Kernel) -> Entry {
    fixed(name, &[Document], returns, kernel).and_any(Step)
}

impl Entry {
    const fn and_any(self, more: Parameter) -> Self {
        Self { more: Some(more), ..self }
    }
}

/// The functions that exist for both types. `*` stands for the name of the type.
///
/// `sql/syntax/json.rs` replaces the functions that return rows, and the aggregates, by those that begin with `synod_`.
const OF_BOTH_KINDS: [Entry; 16] = [
    fixed("*_array_length", &[Document], |_, _| DataType::Int32, documents::array_length),
    fixed("*_build_array", &[], JSON, builders::array).and_any(Any),
    fixed("*_build_object", &[], JSON, builders::object).and_any(Any),
    at_path("*_extract_path", JSON, paths::extract),
    at_path("*_extract_path_text", TEXT, paths::extract_text),
    fixed("*_strip_nulls", &[Document], JSON, documents::strip_nulls),
    fixed("*_typeof", &[Document], TEXT, documents::type_name),
    fixed("to_*", &[Any], JSON, builders::convert),
    fixed("synod_*_agg", &[List], JSON, builders::array_of_rows),
    fixed("synod_*_object_agg", &[List], JSON, builders::object_of_rows),
    fixed(
        "synod_*_array_elements",
        &[Document],
        |kind, _| list_type(kind.data_type()),
        documents::elements,
    ),
    fixed("synod_*_array_elements_text", &[Document], TEXTS, documents::elements),
    fixed(
        "synod_*_each",
        &[Document],
        |kind, _| list_type(member_type(kind.data_type())),
        documents::members,
    ),
    fixed(
        "synod_*_each_text",
        &[Document],
        |_, _| list_type(member_type(DataType::Utf8)),
        documents::members,
    ),
    fixed("synod_*_object_keys", &[Document], TEXTS, documents::keys),
    fixed("synod_*_numbered", &[List], |_, types| numbered_type(&types[0]), documents::numbered),
];

const OF_JSON: [Entry; 14] = [
    fixed("array_to_json", &[List], JSON, builders::convert),
    fixed("row_to_json", &[Document], JSON, builders::convert),
    at_path("json_as_text", TEXT, paths::lookup_text),
    at_path("json_contains", BOOLEAN, paths::lookup_exists),
    at_path("json_get", |_, _| Kind::Jsonb.data_type(), paths::lookup),
    at_path("json_get_array", TEXTS, paths::lookup_elements),
    at_path("json_get_bool", BOOLEAN, paths::lookup_boolean),
    at_path("json_get_float", |_, _| DataType::Float64, paths::lookup_float),
    at_path("json_get_int", BIGINT, paths::lookup_integer),
    at_path("json_get_json", TEXT, paths::lookup_written),
    at_path("json_get_str", TEXT, paths::lookup_string),
    at_path("json_keys", TEXTS, paths::lookup_keys),
    at_path("json_len", BIGINT, paths::lookup_length),
    at_path("json_length", BIGINT, paths::lookup_length),
];

const OF_JSONB: [Entry; 3] = [
    fixed("jsonb_insert", &[Document, Path, Document], JSON, documents::insert).and_any(Flag),
    fixed("jsonb_pretty", &[Document], TEXT, documents::indented),
    fixed("jsonb_set", &[Document, Path, Document], JSON, documents::set).and_any(Flag),
];

/// The functions that plans call in place of operators and casts.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(in crate::session) enum Internal {
    /// A chain of `->` and `#>`.
    Get,
    /// Such a chain that ends with `->>` or `#>>`.
    GetText,
    /// Reads a text such as `{a,b}`.
    Path,
    HasKey,
    HasAnyKey,
    HasAllKeys,
    Contains,
    Concatenate,
    Delete,
    DeletePath,
    Cast,
    TryCast,
    /// Returns its text, and fails where a cast to `jsonb` would.
    Check,
    /// The text of a number or boolean, for a cast to the type of the second argument.
    Scalar,
    TryScalar,
    NullIf,
    /// A text that compares as the value does.
    Key,
    /// The key of a number or boolean, as the second argument's type says. NULL for other values.
    KeyOfScalar,
    /// The key with the text behind it.
    Sortable,
    /// Undoes [`Self::Sortable`], or a cast to text. Of a list, it keeps one of equal values.
    Restore,
}

impl Internal {
    const ALL: [Self; 20] = [
        Self::Get,
        Self::GetText,
        Self::Path,
        Self::HasKey,
        Self::HasAnyKey,
        Self::HasAllKeys,
        Self::Contains,
        Self::Concatenate,
        Self::Delete,
        Self::DeletePath,
        Self::Cast,
        Self::TryCast,
        Self::Check,
        Self::Scalar,
        Self::TryScalar,
        Self::NullIf,
        Self::Key,
        Self::KeyOfScalar,
        Self::Sortable,
        Self::Restore,
    ];

    pub(in crate::session) fn call(self, arguments: impl IntoIterator<Item = Expr>) -> Expr {
        self.function().call(Vec::from_iter(arguments))
    }

    /// Calls a function whose second argument only has a type.
    pub(in crate::session) fn call_for(self, value: Expr, data_type: &DataType) -> Result<Expr> {
        Ok(self.call([value, Expr::Literal(ScalarValue::try_from(data_type)?, None)]))
    }

    /// The function that an expression calls.
    pub(super) fn of(expression: &Expr) -> Option<Self> {
        Definition::of(expression)?.internal
    }

    fn function(self) -> ScalarUDF {
        Definition::new(self.entry(), Kind::Jsonb, Some(self)).into()
    }

    fn entry(self) -> Entry {
        const PAIR: &[Parameter] = &[Document, Document];
        const TYPED: &[Parameter] = &[Any, Any];
        let of_operand: Returns = |kind, types| Kind::of(&types[0]).unwrap_or(kind).data_type();
        match self {
            Self::Get => at_path("synod_json_get", of_operand, paths::get),
            Self::GetText => at_path("synod_json_get_text", TEXT, paths::get_text),
            Self::Path => fixed("synod_json_path", &[Path], TEXTS, paths::as_list),
            Self::HasKey => fixed("synod_json_has", &[Document, Key], BOOLEAN, paths::has_key),
            Self::HasAnyKey => {
                fixed("synod_json_has_any", &[Document, Path], BOOLEAN, paths::has_any_key)
            }
            Self::HasAllKeys => {
                fixed("synod_json_has_all", &[Document, Path], BOOLEAN, paths::has_all_keys)
            }
            Self::Contains => fixed("synod_json_contains", PAIR, BOOLEAN, documents::contains),
            Self::Concatenate => fixed("synod_json_concat", PAIR, JSON, documents::concatenate),
            Self::Delete => fixed("synod_json_delete", &[Document, Step], JSON, documents::delete),
            Self::DeletePath => {
                fixed("synod_json_delete_path", &[Document, Path], JSON, documents::delete_path)
            }
            Self::Cast => fixed("synod_json_cast", TYPED, SECOND, conversion::cast),
            Self::TryCast => fixed("synod_json_try_cast", TYPED, SECOND, conversion::try_cast),
            Self::Check => fixed("synod_json_check", &[Key], FIRST, conversion::check),
            Self::Scalar => fixed("synod_json_scalar", TYPED, TEXT, conversion::scalar),
            Self::TryScalar => fixed("synod_json_try_scalar", TYPED, TEXT, conversion::try_scalar),
            Self::NullIf => fixed("synod_json_nullif", PAIR, FIRST, documents::null_if),
            Self::Key => {
                fixed("synod_json_key", &[Any], |_, types| text_type(&types[0]), conversion::key)
            }
            Self::KeyOfScalar => {
                fixed("synod_json_key_of_scalar", TYPED, LONG_TEXT, conversion::key_of_scalar)
            }
            Self::Sortable => {
                fixed("synod_json_sortable", &[Document], LONG_TEXT, conversion::sortable)
            }
            Self::Restore => fixed("synod_json_restore", TYPED, SECOND, conversion::restore),
        }
    }

    /// The operator that a call with this second argument stands for.
    fn sign(self, operand: &Expr) -> Option<&'static str> {
        let is_path = Self::of(operand) == Some(Self::Path);
        Some(match self {
            Self::Get if is_path => "#>",
            Self::Get => "->",
            Self::GetText if is_path => "#>>",
            Self::GetText => "->>",
            Self::HasKey => "?",
            Self::HasAnyKey => "?|",
            Self::HasAllKeys => "?&",
            Self::Contains => "@>",
            Self::Concatenate => "||",
            Self::Delete => "-",
            Self::DeletePath => "#-",
            _ => return None,
        })
    }
}

pub(super) fn all() -> impl Iterator<Item = ScalarUDF> {
    let of_json = OF_BOTH_KINDS.into_iter().chain(OF_JSON).map(|entry| (entry, Kind::Json));
    let of_jsonb = OF_BOTH_KINDS.into_iter().chain(OF_JSONB).map(|entry| (entry, Kind::Jsonb));
    let named = of_json.chain(of_jsonb).map(|(entry, kind)| Definition::new(entry, kind, None));
    named.map(ScalarUDF::from).chain(Internal::ALL.map(Internal::function))
}

/// The function with this name, which must exist.
pub(super) fn named(name: &str) -> ScalarUDF {
    all().find(|function| function.name() == name).expect("the function is listed")
}

pub(super) struct Definition {
    name: String,
    entry: Entry,
    kind: Kind,
    internal: Option<Internal>,
    signature: Signature,
}

impl Definition {
    fn new(entry: Entry, kind: Kind, internal: Option<Internal>) -> Self {
        // The kernels convert their arguments, so DataFusion adds no casts.
        let forms = vec![TypeSignature::Nullary, TypeSignature::VariadicAny];
        let signature = Signature::one_of(forms, Volatility::Immutable);
        Self { name: entry.name.replace('*', kind.name()), entry, kind, internal, signature }
    }

    pub(super) fn of(expression: &Expr) -> Option<&Self> {
        let Expr::ScalarFunction(call) = expression else { return None };
        call.func.inner().downcast_ref()
    }

    fn parameter(&self, position: usize) -> Option<Parameter> {
        self.entry.parameters.get(position).copied().or(self.entry.more)
    }

    fn check(&self, types: &[DataType]) -> Result<(), Error> {
        let wrong = |fault: String| {
            let sign = self.internal.and_then(|internal| internal.sign(&Expr::default()));
            let name = sign.unwrap_or(self.name.trim_start_matches("synod_"));
            Error::invalid(format!("{name} is not supported with {fault}"))
        };
        let count = types.len();
        if count < self.entry.parameters.len() {
            return Err(wrong(format!("only {count} arguments")));
        }
        for (position, found) in types.iter().enumerate() {
            let wanted =
                self.parameter(position).ok_or_else(|| wrong(format!("{count} arguments")))?;
            if !wanted.accepts(found) {
                let found = Kind::of(found).map_or(found.to_string(), |kind| kind.name().into());
                return Err(wrong(format!(
                    "{found} as operand {}: give it {}",
                    position + 1,
                    wanted.noun()
                )));
            }
        }
        Ok(())
    }
}

impl ScalarUDFImpl for Definition {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn schema_name(&self, arguments: &[Expr]) -> Result<String> {
        if let (Some(internal), [left, right]) = (self.internal, arguments)
            && let Some(sign) = internal.sign(right)
        {
            // DataFusion tells the keys and aggregates of a query apart by their names.
            let is_operator = Internal::of(right).is_some_and(|inner| inner != Internal::Path);
            let (open, close) = if is_operator { ("(", ")") } else { ("", "") };
            return Ok(format!("{} {sign} {open}{}{close}", written(left), written(right)));
        }
        let name = self.name.trim_start_matches("synod_");
        Ok(format!("{name}({})", schema_name_from_exprs(arguments)?))
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.check(types)?;
        Ok((self.entry.returns)(self.kind, types))
    }

    fn invoke_with_args(&self, arguments: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let is_constant = arguments.args.iter().all(|it| matches!(it, ColumnarValue::Scalar(_)));
        let rows = if is_constant { 1 } else { arguments.number_rows };
        let values = (self.entry.kernel)(&Call::new(arguments, rows, self.kind)?)?;
        if is_constant {
            return Ok(ScalarValue::try_from_array(&values, 0)?.into());
        }
        Ok(values.into())
    }
}

/// An operand in the name of a column.
fn written(operand: &Expr) -> String {
    match operand {
        Expr::Literal(ScalarValue::Utf8(Some(text)), _) => format!("'{text}'"),
        Expr::Literal(ScalarValue::Int64(Some(index)), _) => index.to_string(),
        Expr::ScalarFunction(call) if Internal::of(operand) == Some(Internal::Path) => {
            written(&call.args[0])
        }
        Expr::Cast(cast) if Kind::of(cast.field.data_type()) == Some(Kind::Json) => {
            format!("{}::json", written(&cast.expr))
        }
        other => other.schema_name().to_string(),
    }
}

impl PartialEq for Definition {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Definition {}

impl Hash for Definition {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl std::fmt::Debug for Definition {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.name)
    }
}
