//! The syntax of JSON that DataFusion cannot plan: functions that return rows, aggregates, and quoted literals beside JSON.

mod literals;
mod names;
mod rows;

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentClause, FunctionArguments, Ident, OrderByExpr, Query, Select, Statement, Value,
    VisitorMut,
};

use self::names::Aliases;
use self::rows::Rows;
use super::{call, parts_of, rewrite_bounded, take};
use crate::error::Error;

/// PostgreSQL's functions that Synod lacks, without `json_` or `jsonb_`, and what to write instead.
const REFUSED: [(&[&str], &str); 5] = [
    (
        &[
            "path_exists",
            "path_exists_tz",
            "path_match",
            "path_match_tz",
            "path_query",
            "path_query_array",
            "path_query_array_tz",
            "path_query_first",
            "path_query_first_tz",
            "path_query_tz",
        ],
        "there is no jsonpath; use ->, @> or jsonb_array_elements",
    ),
    (
        &["populate_record", "populate_recordset", "to_record", "to_recordset"],
        "cast the results of ->>, after jsonb_array_elements for an array",
    ),
    (&["object"], "use jsonb_build_object or jsonb_object_agg"),
    (&["set_lax"], "use jsonb_set with coalesce"),
    (&["to_tsvector"], "use a regular expression"),
];

pub(super) fn correct(statement: &mut Statement) -> Result<(), Error> {
    let mut corrector = Corrector { aliases: Aliases::default() };
    rewrite_bounded(statement, &mut corrector)?;
    corrector.aliases.resolve(statement);
    Ok(())
}

struct Corrector {
    aliases: Aliases,
}

impl VisitorMut for Corrector {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        literals::type_values(&mut query.body);
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        names::name_columns(select);
        names::allow_whole_rows(select);
        let corrected = rows::correct_from(&mut select.from, &mut self.aliases);
        corrected.map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Error> {
        literals::correct(expression);
        correct_call(expression).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
}

/// The type and the rest of a name such as `jsonb_each`.
fn split_name(name: &str) -> Option<(&str, &str)> {
    name.split_once('_').filter(|(kind, _)| ["json", "jsonb"].contains(kind))
}

fn name_of(function: &Function) -> String {
    parts_of(&function.name).join(".")
}

fn refuse_missing(name: &str) -> Result<(), Error> {
    let Some((_, rest)) = split_name(name) else { return Ok(()) };
    match REFUSED.iter().find(|(names, _)| names.contains(&rest)) {
        Some((_, remedy)) => Err(Error::invalid(format!("{name}() is not supported: {remedy}"))),
        None => Ok(()),
    }
}

fn correct_call(expression: &mut Expr) -> Result<(), Error> {
    let Expr::Function(function) = expression else { return Ok(()) };
    let name = name_of(function);
    refuse_missing(&name)?;
    if split_name(&name).is_some() || name.ends_with("to_json") || name == "to_jsonb" {
        arguments_of(function).into_iter().for_each(name_fields);
    }
    if name == "json_object_keys" && arguments_of(function).len() > 1 {
        // With a path, it returns an array.
        function.name = Ident::new("json_keys").into();
    } else if let Some((_, rest @ ("agg" | "object_agg"))) = split_name(&name) {
        collect_rows(function, rest == "object_agg");
        *expression = call(&format!("synod_{name}"), [take(expression)]);
    } else if let [argument] = &mut arguments_of(function)[..]
        && let Some(rows) = Rows::of(&name)
    {
        *expression = rows.in_select_list(take(argument))?;
    }
    Ok(())
}

/// Gives the fields of a row such as `(a, b)` PostgreSQL's names, which become keys.
fn name_fields(argument: &mut Expr) {
    let values = match argument {
        Expr::Tuple(values) => Vec::from_iter(values),
        Expr::Function(function) if name_of(function) == "row" => arguments_of(function),
        _ => return,
    };
    let mut fields = Vec::new();
    for (value, number) in values.into_iter().zip(1..) {
        name_fields(value);
        fields.extend([Expr::value(Value::SingleQuotedString(format!("f{number}"))), take(value)]);
    }
    *argument = call("named_struct", fields);
}

/// Makes a call of `array_agg` of an aggregate of JSON. It keeps `DISTINCT`, `ORDER BY`, `FILTER` and `OVER`.
fn collect_rows(function: &mut Function, has_keys: bool) {
    function.name = Ident::new("array_agg").into();
    if has_keys {
        let pair = call("struct", arguments_of(function).into_iter().map(take));
        if let FunctionArguments::List(list) = &mut function.args {
            list.args = vec![FunctionArg::Unnamed(pair.into())];
        }
    }
    // PostgreSQL sorts the values to find the distinct ones.
    let value = arguments_of(function).pop().map(|value| value.clone());
    if let (FunctionArguments::List(list), Some(value)) = (&mut function.args, value)
        && list.duplicate_treatment == Some(DuplicateTreatment::Distinct)
        && list.clauses.is_empty()
    {
        let key = OrderByExpr { expr: value, options: Default::default(), with_fill: None };
        list.clauses.push(FunctionArgumentClause::OrderBy(vec![key]));
    }
}

fn arguments_of(function: &mut Function) -> Vec<&mut Expr> {
    match &mut function.args {
        FunctionArguments::List(list) => values_of(&mut list.args),
        _ => Vec::new(),
    }
}

fn values_of(arguments: &mut [FunctionArg]) -> Vec<&mut Expr> {
    let values = arguments.iter_mut().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value),
        _ => None,
    });
    values.collect()
}

/// Applies an operator that only `session/json/planner.rs` knows.
fn apply(operator: &str, left: &mut Expr, right: Expr) {
    let op = BinaryOperator::Custom(operator.to_owned());
    *left = Expr::BinaryOp { left: take(left).into(), op, right: right.into() };
}
