//! Rewrites the syntax that DataFusion would plan with another meaning, and builds syntax trees.

mod case_results;
mod clauses;
mod complexity;
mod conditions;
mod functions;
mod json;
mod literals;
mod numbers;
mod set_returning;
mod sort_keys;
mod using;
mod windows;
mod with_queries;

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, DataType, ExactNumberInfo, Expr, Function, FunctionArg,
    FunctionArgExpr, FunctionArgumentList, FunctionArguments, Ident, LimitClause, ObjectName,
    Query, Select, Set, SetExpr, Statement as Standard, TableFactor, Value, VisitorMut,
    visit_expressions,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;

pub(super) use self::case_results::put_typed_results_first;
pub(super) use self::clauses::name_unnested_columns;
pub(super) use self::complexity::{limit_cost, rewrite_bounded};
pub(super) use self::functions::cast_lengths;
pub(super) use self::sort_keys::with_selected_sort_keys;
pub(super) use self::using::{MergedValuePlanner, spell_out_merged_columns};
pub(super) use self::with_queries::mark_repeated_queries;
use crate::error::Error;

/// The statement, or the one that it explains, unless it is one of DataFusion's own.
pub(super) fn standard(statement: &mut Statement) -> Option<&mut Standard> {
    match statement {
        Statement::Statement(standard) => Some(standard),
        Statement::Explain(explain) => standard(&mut explain.statement),
        // The query of a COPY is planned by itself.
        Statement::CopyTo(_) | Statement::CreateExternalTable(_) | Statement::Reset(_) => None,
    }
}

pub(super) fn correct(statement: &mut Statement) -> Result<(), Error> {
    let Some(statement) = standard(statement) else { return Ok(()) };
    if let Standard::Set(Set::SetTimeZone { local: false, value }) = statement {
        *statement = Standard::Set(Set::SingleAssignment {
            scope: None,
            hivevar: false,
            variable: Ident::new("timezone").into(),
            values: vec![take(value)],
        });
    }
    json::correct(statement)?;
    rewrite_bounded(statement, &mut Corrector)
}

struct Corrector;

impl VisitorMut for Corrector {
    type Break = Error;

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        correct_select(select).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        clauses::plain_unnest(factor);
        clauses::add_ordinality(factor);
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Error> {
        functions::correct_accesses(expression);
        conditions::expand_rows(expression).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        if let Err(error) = windows::spell_out_in_order(query) {
            return ControlFlow::Break(error);
        }
        let offset = match &query.limit_clause {
            None => None,
            Some(LimitClause::LimitOffset { limit: None, offset, .. }) => offset.clone(),
            Some(_) => return ControlFlow::Continue(()),
        };
        if let Some(fetch) = query.fetch.take_if(|it| !it.with_ties && !it.percent) {
            query.limit_clause = Some(LimitClause::LimitOffset {
                limit: fetch.quantity.or(Some(number(1))),
                offset,
                limit_by: Vec::new(),
            });
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Error> {
        if let Err(error) =
            functions::correct(expression).and_then(|()| literals::correct(expression))
        {
            return ControlFlow::Break(error);
        }
        numbers::correct(expression);
        match expression {
            Expr::AtTimeZone { timestamp, time_zone } => {
                *expression = call("timezone", [take(time_zone), take(timestamp)])
            }
            // DataFusion plans the elements of a literal without the columns of outer queries.
            Expr::Array(array) if has_names(&array.elem) => {
                *expression = call("make_array", std::mem::take(&mut array.elem))
            }
            Expr::BinaryOp { left, op: BinaryOperator::PGExp, right } => {
                *expression = call("power", [take(left), take(right)])
            }
            Expr::Cast {
                data_type: float @ DataType::Float(ExactNumberInfo::Precision(25..)),
                ..
            } => *float = DataType::DoublePrecision,
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

fn correct_select(select: &mut Select) -> Result<(), Error> {
    windows::spell_out(&select.named_window.clone(), select)?;
    set_returning::correct(select);
    clauses::correct_grouping(select)?;
    clauses::resolve_distinct_positions(select)
}

fn has_names(expressions: &Vec<Expr>) -> bool {
    let searched = visit_expressions(expressions, |part| match part {
        Expr::Identifier(_) | Expr::CompoundIdentifier(_) => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    });
    searched.is_break()
}

/// Parses a `SELECT` from one table, and puts `rows` in that table's place.
fn select_from(text: &'static str, rows: TableFactor) -> Box<Query> {
    let parsed =
        Parser::new(&GenericDialect).try_with_sql(text).and_then(|mut parser| parser.parse_query());
    let mut query = parsed.expect("the text is a valid query");
    let SetExpr::Select(select) = query.body.as_mut() else {
        unreachable!("the text is one SELECT")
    };
    select.from[0].relation = rows;
    query
}

fn number(value: u64) -> Expr {
    Expr::value(Value::Number(value.to_string(), false))
}

fn text(value: impl Into<String>) -> Expr {
    Expr::value(Value::SingleQuotedString(value.into()))
}

/// The text of a quoted literal.
fn text_of(expression: &Expr) -> Option<&str> {
    match expression {
        Expr::Value(literal) => match &literal.value {
            Value::SingleQuotedString(text) => Some(text),
            _ => None,
        },
        _ => None,
    }
}

/// The arguments of a call, unless one has a name or is a `*`.
fn plain_arguments(call: &mut Function) -> Option<Vec<&mut Expr>> {
    let FunctionArguments::List(list) = &mut call.args else { return Some(Vec::new()) };
    let arguments = list.args.iter_mut().map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value),
        _ => None,
    });
    arguments.collect()
}

/// With parentheses around it.
fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    Expr::Nested(Box::new(Expr::BinaryOp { left: left.into(), op, right: right.into() }))
}

pub(super) fn cast(expression: Expr, data_type: DataType) -> Expr {
    Expr::Cast {
        kind: CastKind::Cast,
        expr: Box::new(expression),
        data_type,
        array: false,
        format: None,
    }
}

pub(super) fn take(expression: &mut Expr) -> Expr {
    std::mem::replace(expression, Expr::value(Value::Null))
}

pub(super) fn call(name: &str, arguments: impl IntoIterator<Item = Expr>) -> Expr {
    let args = arguments.into_iter().map(|it| FunctionArg::Unnamed(it.into())).collect();
    Expr::Function(Function {
        name: Ident::new(name).into(),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args,
            clauses: Vec::new(),
        }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    })
}

/// A name as SQL compares it.
pub(super) fn folded(name: &Ident) -> String {
    if name.quote_style.is_some() { name.value.clone() } else { name.value.to_lowercase() }
}

pub(super) fn parts_of(name: &ObjectName) -> Vec<String> {
    name.0.iter().filter_map(|it| it.as_ident()).map(folded).collect()
}
