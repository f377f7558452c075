//! Plans the names of the types, and the operators of JSON.

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Column, DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::functions::core::expr_fn::named_struct;
use datafusion::logical_expr::planner::{
    ExprPlanner, PlannerResult, RawBinaryExpr, RawFieldAccessExpr, TypePlanner,
};
use datafusion::logical_expr::{Expr, GetFieldAccess, Operator, binary_expr, lit};
use datafusion::sql::sqlparser::ast::{self, BinaryOperator, ExactNumberInfo};

use super::functions::{self, Internal};
use super::typing::{Types, cast_to, is_quoted};
use crate::error::Error;
use crate::json::Kind;

/// An operator whose result is its left operand, with the types that JSON needs in it. DataFusion has no hook for `CASE` or calls,
/// and would refuse `coalesce(document, '{}')` before a correction could see it.
pub(crate) const WITH_TYPES: &str = "::";

/// An operator whose result is its left operand, if a column has that name. Otherwise the name is that of a table, and the result
/// is the right operand, or for NULL the whole row.
pub(crate) const COLUMN_OR_ELSE: &str = "?:";

/// Adds `JSON`, `JSONB` and PostgreSQL's `FLOAT` to the types of another planner.
#[derive(Debug)]
pub(in crate::session) struct WithJson<Others>(pub(in crate::session) Others);

impl<Others: TypePlanner> TypePlanner for WithJson<Others> {
    fn plan_type_field(&self, written: &ast::DataType) -> Result<Option<FieldRef>> {
        let kind = match written {
            ast::DataType::JSON => Kind::Json,
            ast::DataType::JSONB => Kind::Jsonb,
            // DataFusion's `FLOAT` has 32 bits.
            ast::DataType::Float(ExactNumberInfo::None | ExactNumberInfo::Precision(25..)) => {
                return Ok(Some(Field::new("", DataType::Float64, true).into()));
            }
            other => return self.0.plan_type_field(other),
        };
        Ok(Some(Field::new("", kind.data_type(), true).into()))
    }
}

/// Must come before the planners of arrays and structs.
#[derive(Debug)]
pub(in crate::session) struct Planner;

impl ExprPlanner for Planner {
    fn plan_binary_op(
        &self,
        raw: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        use BinaryOperator::{ArrowAt, AtAt, AtQuestion, Custom, HashArrow, HashLongArrow};
        let types = Types::of(schema);
        let function = function_for(&raw, &types);
        let RawBinaryExpr { op, left, right } = raw;
        let planned = match (&op, function) {
            (HashArrow | HashLongArrow, Some(function)) => {
                function.call([left, Internal::Path.call([right])])
            }
            (ArrowAt, Some(function)) => function.call([right, left]),
            (_, Some(function)) => function.call([left, right]),
            (Custom(name), _) if name == WITH_TYPES => types.correct(left)?,
            (Custom(name), _) if name == COLUMN_OR_ELSE => column_or_else(left, right, schema),
            (AtQuestion | AtAt, _) => {
                let text = format!(
                    "the operator {op} is not supported: there is no jsonpath; use ->, @> or jsonb_array_elements"
                );
                return Err(Error::invalid(text).into());
            }
            _ => return other_operator(RawBinaryExpr { op, left, right }, &types),
        };
        Ok(PlannerResult::Planned(planned))
    }

    fn plan_field_access(
        &self,
        raw: RawFieldAccessExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawFieldAccessExpr>> {
        let types = Types::of(schema);
        let is_text = matches!(raw.expr, Expr::Column(_)) && types.is_text(&raw.expr);
        if !is_text && types.kind(&raw.expr).is_none() {
            return Ok(PlannerResult::Original(raw));
        }
        let step = match raw.field_access {
            GetFieldAccess::NamedStructField { name } => lit(name),
            GetFieldAccess::ListIndex { key } => *key,
            GetFieldAccess::ListRange { .. } => {
                let text = "a slice of JSON is not supported: use jsonb_array_elements";
                return Err(Error::invalid(text).into());
            }
        };
        let extract = functions::named("jsonb_extract_path");
        Ok(PlannerResult::Planned(extract.call(vec![raw.expr, step])))
    }
}

/// The function for an operator, if its operands make it one of JSON.
fn function_for(raw: &RawBinaryExpr, types: &Types<'_>) -> Option<Internal> {
    let RawBinaryExpr { op, left, right } = raw;
    let is_list = |operand: &Expr| types.type_of(operand).is_some_and(|found| found.is_list());
    let is_untyped = |operand: &Expr| {
        is_quoted(operand) || matches!(operand, Expr::Literal(ScalarValue::Null, _))
    };
    match op {
        BinaryOperator::Arrow | BinaryOperator::HashArrow => Some(Internal::Get),
        BinaryOperator::LongArrow | BinaryOperator::HashLongArrow => Some(Internal::GetText),
        BinaryOperator::Question => Some(Internal::HasKey),
        BinaryOperator::QuestionPipe => Some(Internal::HasAnyKey),
        BinaryOperator::QuestionAnd => Some(Internal::HasAllKeys),
        BinaryOperator::HashMinus => Some(Internal::DeletePath),
        BinaryOperator::AtArrow | BinaryOperator::ArrowAt => {
            let is_document = |operand| types.kind(operand).is_some() || types.is_text(operand);
            let has_list = is_list(left) || is_list(right);
            (!has_list && (is_document(left) || is_document(right))).then_some(Internal::Contains)
        }
        BinaryOperator::StringConcat => match (types.kind(left), types.kind(right)) {
            (Some(_), Some(_)) => true,
            (Some(Kind::Jsonb), None) => is_untyped(right),
            (None, Some(Kind::Jsonb)) => is_untyped(left),
            _ => false,
        }
        .then_some(Internal::Concatenate),
        BinaryOperator::Minus => {
            let is_text_column = matches!(left, Expr::Column(_)) && types.is_text(left);
            let has_keys = || is_quoted(right) || is_list(right);
            (types.kind(left).is_some() || is_text_column && has_keys()).then_some(Internal::Delete)
        }
        _ => None,
    }
}

/// Plans the operators of other types where an operand is JSON.
fn other_operator(raw: RawBinaryExpr, types: &Types<'_>) -> Result<PlannerResult<RawBinaryExpr>> {
    if types.kind(&raw.left).or_else(|| types.kind(&raw.right)).is_none() {
        return Ok(PlannerResult::Original(raw));
    }
    let RawBinaryExpr { op, left, right } = raw;
    let comparison = match op {
        BinaryOperator::Eq => Operator::Eq,
        BinaryOperator::NotEq => Operator::NotEq,
        BinaryOperator::Lt => Operator::Lt,
        BinaryOperator::LtEq => Operator::LtEq,
        BinaryOperator::Gt => Operator::Gt,
        BinaryOperator::GtEq => Operator::GtEq,
        BinaryOperator::Spaceship => Operator::IsNotDistinctFrom,
        // Another planner's, such as that for the columns of `USING`.
        BinaryOperator::Custom(_) => {
            return Ok(PlannerResult::Original(RawBinaryExpr { op, left, right }));
        }
        // Beside text, JSON is its text. Beside an array, it is an element.
        BinaryOperator::StringConcat | BinaryOperator::AtArrow | BinaryOperator::ArrowAt => {
            let has_list = [&left, &right]
                .into_iter()
                .any(|operand| types.type_of(operand).is_some_and(|found| found.is_list()));
            let as_text = |operand: Expr| match types.kind(&operand) {
                Some(_) if !has_list => cast_to(operand, &DataType::Utf8),
                _ => Ok(operand),
            };
            let (left, right) = (as_text(left)?, as_text(right)?);
            return Ok(PlannerResult::Original(RawBinaryExpr { op, left, right }));
        }
        _ => {
            let text = format!(
                "the operator {op} is not supported for JSON: cast the value first, as in (value ->> 'total')::numeric"
            );
            return Err(Error::invalid(text).into());
        }
    };
    types.correct(binary_expr(left, comparison, right)).map(PlannerResult::Planned)
}

fn column_or_else(name: Expr, otherwise: Expr, schema: &DFSchema) -> Expr {
    let Expr::Column(Column { relation: None, name: table, .. }) = &name else { return name };
    if schema.has_column_with_unqualified_name(table) {
        return name;
    }
    match &otherwise {
        Expr::Column(column) if schema.has_column(column) => otherwise,
        Expr::OuterReferenceColumn(..) => otherwise,
        Expr::Literal(..) => whole_row(table, schema).unwrap_or(name),
        _ => name,
    }
}

fn whole_row(table: &str, schema: &DFSchema) -> Option<Expr> {
    let mut columns = schema.columns();
    columns.retain(|column| column.relation.as_ref().is_some_and(|own| own.table() == table));
    let fields = columns.into_iter().flat_map(|column| [lit(&column.name), Expr::Column(column)]);
    Some(Vec::from_iter(fields)).filter(|fields| !fields.is_empty()).map(named_struct)
}
