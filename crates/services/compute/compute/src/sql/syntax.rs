//! Rewrites the syntax that DataFusion would plan with another meaning, and builds syntax trees.

mod case_results;
mod clauses;
mod conditions;
mod functions;
mod merged_columns;
mod sort_keys;
mod using;
mod windows;

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, CharacterLength, DataType, ExactNumberInfo, Expr, Function,
    FunctionArg, FunctionArgumentList, FunctionArguments, Ident, Interval, LimitClause, ObjectName,
    Query, Select, Set, SetExpr, Statement as Standard, TableFactor, Value, ValueWithSpan,
    VisitMut, VisitorMut, visit_expressions,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;

pub(super) use self::case_results::put_typed_results_first;
pub(super) use self::clauses::name_unnested_columns;
pub(super) use self::functions::cast_lengths;
pub(super) use self::merged_columns::UnqualifiedNames;
pub(super) use self::sort_keys::with_selected_sort_keys;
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
    statement.visit(&mut Corrector { depth: 0 }).break_value().map_or(Ok(()), Err)
}

struct Corrector {
    /// The number of queries around what is visited.
    depth: usize,
}

impl VisitorMut for Corrector {
    type Break = Error;

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        correct_select(select, self.depth > 1)
            .map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        clauses::plain_unnest(factor);
        clauses::add_ordinality(factor);
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Error> {
        conditions::expand_rows(expression).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        self.depth -= 1;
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
        use CharacterLength::IntegerLength;
        conditions::regroup(expression);
        functions::correct(expression);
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
            &mut Expr::Cast {
                data_type:
                    DataType::Varchar(Some(IntegerLength { length, .. }))
                    | DataType::Char(Some(IntegerLength { length, .. })),
                ..
            } => {
                *expression = call("left", [take(expression), number(length)]);
            }
            Expr::Interval(Interval { value: text, leading_field: None, .. })
            | Expr::Cast {
                expr: text, data_type: DataType::Interval { fields: None, .. }, ..
            } => {
                if let Expr::Value(ValueWithSpan {
                    value: Value::SingleQuotedString(text), ..
                }) = &mut **text
                {
                    *text = Vec::from_iter(text.split(' ').map(with_units)).join(" ");
                    text.extend(text.parse::<f64>().map(|_| " seconds"));
                }
            }
            Expr::Cast {
                data_type: float @ DataType::Float(ExactNumberInfo::Precision(25..)),
                ..
            } => *float = DataType::DoublePrecision,
            Expr::Value(literal) => {
                if let Some(exact) = long_number(&literal.value) {
                    *expression = exact;
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

fn correct_select(select: &mut Select, is_subquery: bool) -> Result<(), Error> {
    windows::spell_out(&select.named_window.clone(), select)?;
    clauses::correct_grouping(select)?;
    clauses::resolve_distinct_positions(select)?;
    using::correct(select)?;
    if is_subquery {
        using::qualify_keys(select);
    }
    Ok(())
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

/// Spells out a part of an interval such as `-1:30:00`, which Arrow cannot read.
fn with_units(part: &str) -> String {
    if !(1..=2).contains(&part.matches(':').count()) {
        return part.to_owned();
    }
    let sign = if part.starts_with('-') { "-" } else { "" };
    let numbers =
        part.trim_start_matches(['-', '+']).split(':').zip(["hours", "minutes", "seconds"]);
    Vec::from_iter(numbers.map(|(number, unit)| format!("{sign}{number} {unit}"))).join(" ")
}

/// A decimal for a number whose digits neither an integer nor a float keeps.
fn long_number(literal: &Value) -> Option<Expr> {
    let Value::Number(text, _) = literal else { return None };
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let (digits, is_plain) = (whole.len() + fraction.len(), !text.contains(['e', 'E', '_']));
    let is_kept = text.parse::<u64>().is_ok()
        || text.contains('.')
            && text.parse::<f64>().ok()?.to_string()
                == text.trim_end_matches('0').trim_end_matches('.');
    let decimal =
        DataType::Decimal(ExactNumberInfo::PrecisionAndScale(digits as u64, fraction.len() as i64));
    // More places are those of a constant such as pi, and would leave products no digits.
    (is_plain && !is_kept && (16..=38).contains(&digits) && fraction.len() <= 18)
        .then(|| cast(Expr::value(Value::SingleQuotedString(text.clone())), decimal))
}

fn number(value: u64) -> Expr {
    Expr::value(Value::Number(value.to_string(), false))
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
