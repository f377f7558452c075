//! Replaces the casts and comparisons of JSON by calls, and reads the quoted literals beside it as JSON.
//!
//! DataFusion takes JSON for a struct: it has no casts for it, and would compare its text.

use std::mem::take;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNode;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::functions_nested::expr_fn::array_compact;
use datafusion::logical_expr::expr::{InSubquery, ScalarFunction, SetComparison};
use datafusion::logical_expr::{
    BinaryExpr, Case, Cast, Expr, ExprSchemable, LogicalPlan, Operator, Projection, Subquery,
    TryCast, lit,
};

use super::call::{converted, item_type};
use super::functions::{self, Definition, Internal, Parameter};
use super::guards;
use crate::error::Error;
use crate::json::{Kind, has_json, text_type};

/// The functions that look for elements in an array.
const SEARCHES: [&str; 5] =
    ["array_has", "array_has_all", "array_has_any", "array_position", "array_positions"];

/// How the names of the other functions begin that compare the elements of arrays.
const COMPARING: [&str; 9] = [
    "array_distinct",
    "array_except",
    "array_intersect",
    "array_max",
    "array_min",
    "array_remove",
    "array_replace",
    "array_sort",
    "array_union",
];

/// What a comparison asks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Test {
    Equality,
    Order,
}

impl Test {
    fn of(operator: Operator) -> Option<Self> {
        use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
        match operator {
            Eq | NotEq | IsDistinctFrom | IsNotDistinctFrom => Some(Self::Equality),
            Lt | LtEq | Gt | GtEq => Some(Self::Order),
            _ => None,
        }
    }
}

pub(super) fn is_quoted(expression: &Expr) -> bool {
    expression.as_literal().is_some_and(|value| value.try_as_str().is_some())
}

/// The type in which values of these types are combined, if one of them is JSON.
pub(in crate::session) fn kind_in<'a>(types: impl Iterator<Item = &'a DataType>) -> Option<Kind> {
    types.filter_map(Kind::of).max_by_key(|kind| *kind == Kind::Jsonb)
}

/// Whether an expression has JSON that comes from no column. This is much cheaper than finding its type.
pub(in crate::session) fn may_have_json(expression: &Expr) -> bool {
    let is_json = |part: &Expr| match part {
        Expr::Cast(Cast { field, .. })
        | Expr::TryCast(TryCast { field, .. })
        | Expr::OuterReferenceColumn(field, _) => has_json(field.data_type()),
        Expr::Literal(value @ (ScalarValue::Struct(_) | ScalarValue::List(_)), _) => {
            has_json(&value.data_type())
        }
        Expr::ScalarSubquery(subquery)
        | Expr::InSubquery(InSubquery { subquery, .. })
        | Expr::SetComparison(SetComparison { subquery, .. }) => {
            subquery.subquery.schema().fields().iter().any(|field| has_json(field.data_type()))
        }
        other => Definition::of(other).is_some(),
    };
    expression.exists(|part| Ok(is_json(part))).expect("the test cannot fail")
}

/// A cast between JSON and text, or between the two types of JSON. An invalid literal fails at once, even if no row needs it.
pub(in crate::session) fn cast_to(value: Expr, to: &DataType) -> Result<Expr> {
    let literal = value.as_literal().and_then(|value| value.try_as_str()?);
    if let Some((text, kind)) = literal.zip(Kind::of(to)) {
        converted(text, None, kind).map_err(|fault| fault.about(text))?;
    }
    Internal::Cast.call_for(value, to)
}

/// Finds the types of the expressions over some columns.
pub(in crate::session) struct Types<'a> {
    schema: &'a DFSchema,
}

impl<'a> Types<'a> {
    pub(in crate::session) fn of(schema: &'a DFSchema) -> Self {
        Self { schema }
    }

    /// `None` for an invalid expression, which DataFusion reports later.
    pub(in crate::session) fn type_of(&self, expression: &Expr) -> Option<DataType> {
        match expression.get_type(self.schema).ok()? {
            DataType::Dictionary(_, values) => Some(*values),
            plain => Some(plain),
        }
    }

    /// The type of an expression, if it is JSON or has JSON in it.
    pub(in crate::session) fn json_type(&self, expression: &Expr) -> Option<DataType> {
        // An operator of JSON has become a call. Asking for the type at each link of a long chain would be slow.
        if let Expr::BinaryExpr(_) = expression {
            return None;
        }
        let has_columns = self.schema.fields().iter().any(|field| has_json(field.data_type()));
        let is_possible = has_columns || may_have_json(expression);
        is_possible.then(|| self.type_of(expression))?.filter(has_json)
    }

    pub(in crate::session) fn kind(&self, expression: &Expr) -> Option<Kind> {
        Kind::of(&self.json_type(expression)?)
    }

    pub(super) fn is_text(&self, expression: &Expr) -> bool {
        self.type_of(expression).is_some_and(|found| found.is_string())
    }

    /// Makes an expression with JSON one that compares by value. Leaves any other as it is.
    pub(in crate::session) fn as_key(&self, expression: &mut Expr) {
        if self.json_type(expression).is_some() {
            *expression = Internal::Key.call([take(expression).unalias()]);
        }
    }

    /// Corrects an expression whose parts are corrected.
    pub(in crate::session) fn correct(&self, mut expression: Expr) -> Result<Expr> {
        match &mut expression {
            Expr::Cast(_) | Expr::TryCast(_) => return self.correct_cast(expression),
            Expr::BinaryExpr(BinaryExpr { left, op, right }) if op.is_logic_operator() => {
                guards::protect(left, *op, right)?
            }
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                if let Some(test) = Test::of(*op) {
                    self.compare(vec![left, right], test)?;
                }
            }
            Expr::Between(range) => {
                self.compare(vec![&mut range.expr, &mut range.low, &mut range.high], Test::Order)?
            }
            Expr::InList(list) => {
                let operands = [&mut *list.expr].into_iter().chain(&mut list.list);
                self.compare(operands.collect(), Test::Equality)?;
            }
            Expr::InSubquery(InSubquery { expr, subquery, .. }) => {
                self.compare_with_rows(expr, subquery, Test::Equality)?
            }
            Expr::SetComparison(SetComparison { expr, subquery, op, .. }) => {
                self.compare_with_rows(expr, subquery, Test::of(*op).unwrap_or(Test::Order))?
            }
            Expr::Case(case) => self.correct_case(case)?,
            Expr::WindowFunction(call) if ["lag", "lead"].contains(&call.fun.name()) => {
                if let [value, _, default] = &mut call.params.args[..] {
                    self.combine(vec![value, default])?;
                }
            }
            _ => {}
        }
        match (Internal::of(&expression), expression) {
            (Some(Internal::Get | Internal::GetText), Expr::ScalarFunction(call)) => {
                Ok(Expr::ScalarFunction(self.shortened(call)))
            }
            (_, Expr::ScalarFunction(call)) => self.correct_call(call),
            (_, other) => Ok(other),
        }
    }

    fn correct_cast(&self, mut cast: Expr) -> Result<Expr> {
        let (document, scalar) = match cast {
            Expr::Cast(_) => (Internal::Cast, Internal::Scalar),
            _ => (Internal::TryCast, Internal::TryScalar),
        };
        let (Expr::Cast(Cast { expr, field }) | Expr::TryCast(TryCast { expr, field })) = &mut cast
        else {
            return Ok(cast);
        };
        let to = field.data_type();
        let from = if has_json(to) { self.type_of(expr) } else { self.json_type(expr) };
        let Some(from) = from else { return Ok(cast) };
        let is_document = from.is_string() || from.is_nested();
        match (Kind::of(&from), Kind::of(to)) {
            _ if from == *to => return Ok(take(expr)),
            _ if from.is_null() => return Ok(lit(ScalarValue::try_from(to)?)),
            (_, Some(_)) if is_document && document == Internal::Cast => {
                return cast_to(take(expr), to);
            }
            (_, Some(_)) if is_document => return document.call_for(take(expr), to),
            (Some(_), None) if to.is_string() => return document.call_for(take(expr), to),
            (Some(_), None) if to.is_numeric() || *to == DataType::Boolean => {
                **expr = scalar.call_for(take(expr), to)?
            }
            (Some(_), None) => return Err(unsupported_cast("JSON", to, "cast the result of ->>")),
            (_, Some(_)) => return Err(unsupported_cast(from, "JSON", "use to_jsonb")),
            (None, None) if to.is_string() => {
                **expr = document.call_for(take(expr), &text_type(&from))?
            }
            (None, None) if from.is_list() && to.is_list() => {
                return document.call_for(take(expr), to);
            }
            (None, None) => {}
        }
        Ok(cast)
    }

    fn correct_case(&self, case: &mut Case) -> Result<()> {
        if let Some((condition, result)) = case.when_then_expr.first()
            && may_have_json(condition)
            && self.type_of(result) == Some(DataType::Boolean)
        {
            guards::keep_lazy(case)?;
        }
        let pairs = case.when_then_expr.iter_mut().map(|(when, then)| (&mut **when, &mut **then));
        let (conditions, results): (Vec<_>, Vec<_>) = pairs.unzip();
        if let Some(subject) = case.expr.as_deref_mut() {
            self.compare([subject].into_iter().chain(conditions).collect(), Test::Equality)?;
        }
        self.combine(results.into_iter().chain(case.else_expr.as_deref_mut()).collect()).map(drop)
    }

    /// Joins a chain of paths into one call.
    fn shortened(&self, mut call: ScalarFunction) -> ScalarFunction {
        let Some(document) = call.args.first_mut() else { return call };
        let is_jsonb = self.kind(document) == Some(Kind::Jsonb);
        match (Internal::of(document), document) {
            (Some(Internal::Get), Expr::ScalarFunction(inner)) => {
                let steps = take(&mut inner.args);
                call.args.splice(..1, steps);
            }
            // A path need not wait until all of the text is normalized.
            (Some(Internal::Cast), Expr::ScalarFunction(cast))
                if is_jsonb && self.is_text(&cast.args[0]) =>
            {
                call.args[0] = Internal::Check.call([cast.args.swap_remove(0)]);
            }
            _ => {}
        }
        call
    }

    fn correct_call(&self, mut call: ScalarFunction) -> Result<Expr> {
        let function = call.func.clone();
        let arguments = &mut call.args;
        let has_json = |arguments: &[Expr]| arguments.iter().any(|it| self.json_type(it).is_some());
        match function.name() {
            "coalesce" | "make_array" | "nvl" => {
                _ = self.combine(arguments.iter_mut().collect())?
            }
            "nullif" if self.combine(arguments.iter_mut().collect())?.is_some() => {
                return Ok(Internal::NullIf.call(call.args));
            }
            "greatest" | "least" => {
                if let Some(kind) = self.combine(arguments.iter_mut().collect())? {
                    let sortable = call.args.into_iter().map(|it| Internal::Sortable.call([it]));
                    let extreme = function.call(sortable.collect());
                    return Internal::Restore.call_for(extreme, &kind.data_type());
                }
            }
            "concat" | "concat_ws" => {
                for argument in arguments.iter_mut().filter(|it| self.kind(it).is_some()) {
                    *argument = cast_to(take(argument), &DataType::Utf8)?;
                }
            }
            name if SEARCHES.contains(&name) && has_json(arguments) => {
                let operands = arguments.iter_mut().take(2);
                self.compare(operands.collect(), Test::Equality)?;
            }
            name if COMPARING.iter().any(|start| name.starts_with(start))
                && has_json(arguments) =>
            {
                if let ("array_remove", [array, Expr::Literal(ScalarValue::Null, _)]) =
                    (name, &mut arguments[..])
                {
                    return Ok(array_compact(take(array)));
                }
                let text = format!("{name}() of JSON is not supported: use unnest");
                return Err(Error::invalid(text).into());
            }
            _ => {}
        }
        Ok(Expr::ScalarFunction(call))
    }

    /// Gives values one type of JSON, if any of them has one. Returns that type.
    fn combine(&self, values: Vec<&mut Expr>) -> Result<Option<Kind>> {
        let types = Vec::from_iter(values.iter().filter_map(|value| self.json_type(value)));
        let Some(kind) = kind_in(types.iter()) else { return Ok(None) };
        for value in values {
            let cast = datafusion::logical_expr::cast(take(value), kind.data_type());
            *value = self.correct_cast(cast)?;
        }
        Ok(Some(kind))
    }

    /// Replaces operands by their keys, if any of them has JSON.
    fn compare(&self, operands: Vec<&mut Expr>, test: Test) -> Result<()> {
        if operands.iter().all(|operand| self.json_type(operand).is_none()) {
            return Ok(());
        }
        let types = operands.iter().map(|operand| self.type_of(operand));
        let Some(types) = types.collect::<Option<Vec<_>>>() else { return Ok(()) };
        for (operand, own) in operands.into_iter().zip(&types) {
            *operand = key_among(take(operand), own, &types, test)?;
        }
        Ok(())
    }

    fn compare_with_rows(&self, value: &mut Expr, rows: &mut Subquery, test: Test) -> Result<()> {
        let [column] = &rows.subquery.schema().columns()[..] else { return Ok(()) };
        let inner = rows.subquery.schema().field(0).data_type().clone();
        if !has_json(&inner) && self.json_type(value).is_none() {
            return Ok(());
        }
        let Some(outer) = self.type_of(value) else { return Ok(()) };
        let types = [outer, inner];
        *value = key_among(take(value), &types[0], &types, test)?;
        let key = key_among(Expr::Column(column.clone()), &types[1], &types, test)?;
        let keys = Projection::try_new(vec![key.alias("__key")], rows.subquery.clone())?;
        rows.subquery = Arc::new(LogicalPlan::Projection(keys));
        Ok(())
    }

    /// Replaces the two keys of a join, of which each has its own columns.
    pub(in crate::session) fn match_by_value(
        &self,
        own: &mut Expr,
        others: &Self,
        other: &mut Expr,
    ) -> Result<bool> {
        let Some(types) = self.type_of(own).zip(others.type_of(other)) else { return Ok(false) };
        let types = <[DataType; 2]>::from(types);
        if !types.iter().any(has_json) {
            return Ok(false);
        }
        *own = key_among(take(own), &types[0], &types, Test::Equality)?;
        *other = key_among(take(other), &types[1], &types, Test::Equality)?;
        Ok(true)
    }
}

/// The key of an operand of type `own`, in a comparison of `types`.
///
/// A number or boolean of SQL counts as that of JSON. Only values of its own type are less or greater than it: in the order of
/// `jsonb`, `null` would be less than 0.
fn key_among(operand: Expr, own: &DataType, types: &[DataType], test: Test) -> Result<Expr> {
    let is_scalar = |found: &DataType| found.is_numeric() || *found == DataType::Boolean;
    let jsonb = Kind::Jsonb.data_type();
    let json = match own {
        DataType::Null => return Ok(operand),
        _ if has_json(own) => operand,
        _ if is_scalar(own) => functions::named("to_jsonb").call(vec![operand]),
        _ if Parameter::Key.accepts(own) => cast_to(operand, &jsonb)?,
        _ if own.is_list() && Parameter::Key.accepts(&item_type(own)) => {
            cast_to(operand, &DataType::new_list(jsonb, true))?
        }
        _ => {
            let text =
                format!("a comparison of JSON with {own} is not supported: cast the result of ->>");
            return Err(Error::invalid(text).into());
        }
    };
    match types.iter().find(|found| is_scalar(found)) {
        Some(scalar) if test == Test::Order => Internal::KeyOfScalar.call_for(json, scalar),
        _ => Ok(Internal::Key.call([json])),
    }
}

fn unsupported_cast(
    from: impl std::fmt::Display,
    to: impl std::fmt::Display,
    remedy: &str,
) -> datafusion::error::DataFusionError {
    Error::invalid(format!("a cast of {from} to {to} is not supported: {remedy}")).into()
}
