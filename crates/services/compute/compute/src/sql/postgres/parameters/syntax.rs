//! Puts markers in place of parameters, and reads the types that follow from the text alone.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::ops::ControlFlow::{self, Continue};

use datafusion::arrow::datatypes::DataType as ArrowType;
use datafusion::common::DFSchema;
use datafusion::execution::SessionState;
use datafusion::logical_expr::ExprSchemable;
use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, BinaryOperator, DataType, Expr, ExprWithAlias, FunctionArg, FunctionArgExpr,
    FunctionArguments, LimitClause, Query, Statement, TableFactor, TimezoneInfo, Value, VisitMut,
    VisitorMut, WindowFrameUnits, WindowSpec,
};
use pgwire::api::Type;

use super::marker::{Marker, Role};
use super::{Types, functions};
use crate::sql::postgres::dialect::known_type;
use crate::sql::postgres::postgres_type;
use crate::sql::syntax::{cast, parts_of, take};
use crate::sql::{frames, series};

const BIGINT: DataType = DataType::BigInt(None);
const TIMESTAMPTZ: DataType = DataType::Timestamp(None, TimezoneInfo::Tz);

/// The types for which the engine uses another one, each with that of its arrays. A driver chooses its encoder by them.
const SUBSTITUTED: [(&[&str], Type, Type); 5] = [
    (&["bpchar", "char", "character"], Type::BPCHAR, Type::BPCHAR_ARRAY),
    (&["character varying", "varchar"], Type::VARCHAR, Type::VARCHAR_ARRAY),
    (&["name"], Type::NAME, Type::NAME_ARRAY),
    (&["oid"], Type::OID, Type::OID_ARRAY),
    (&["uuid"], Type::UUID, Type::UUID_ARRAY),
];

/// The types that a statement's text demands.
#[derive(Default)]
pub(super) struct Written {
    /// These are final.
    pub(super) at_first_use: Types,
    /// These count unless an earlier use has another type.
    pub(super) at_later_use: Types,
}

pub(super) fn mark(statement: &mut Statement, state: &SessionState) -> Written {
    frames::for_each_window(statement, prepare_frame);
    let mut marking = Marking { state, used: BTreeSet::new(), written: Written::default() };
    let Continue(()) = statement.visit(&mut marking);
    marking.written
}

/// On its way down, it adds a cast wherever the syntax demands a type, and notes each cast. On its way up, it places the markers.
struct Marking<'a> {
    state: &'a SessionState,
    /// The parameters that it has passed.
    used: BTreeSet<usize>,
    written: Written,
}

impl VisitorMut for Marking<'_> {
    type Break = Infallible;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Infallible> {
        if let Some(LimitClause::LimitOffset { limit, offset, .. }) = &mut query.limit_clause {
            let offset = offset.iter_mut().map(|offset| &mut offset.value);
            limit.iter_mut().chain(offset).for_each(|count| demand(count, BIGINT));
        }
        Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Infallible> {
        if let TableFactor::Table { name, args: Some(call), .. } = factor
            && parts_of(name).last().is_some_and(|name| series::FUNCTIONS.contains(&&**name))
        {
            self.prepare_series(positional(&mut call.args));
        }
        Continue(())
    }

    fn pre_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Infallible> {
        match expression {
            Expr::Cast { expr, data_type, .. } => self.note_cast(expr, data_type),
            Expr::AnyOp { .. } | Expr::AllOp { .. } => prepare_quantifier(expression),
            Expr::AtTimeZone { timestamp, time_zone } => {
                demand(timestamp, TIMESTAMPTZ);
                demand(time_zone, DataType::Text);
            }
            Expr::Function(call) => {
                if let FunctionArguments::List(list) = &mut call.args {
                    let name = parts_of(&call.name).pop().unwrap_or_default();
                    self.prepare_call(&name, positional(&mut list.args));
                }
            }
            _ => {}
        }
        Continue(())
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Infallible> {
        if let Some(number) = number_of(expression) {
            self.used.insert(number);
            *expression = Marker { number, role: Role::Value }.to_syntax();
        }
        Continue(())
    }
}

impl Marking<'_> {
    fn note_cast(&mut self, operand: &Expr, to: &DataType) {
        let Some(number) = number_of(operand) else { return };
        let Some(of) = self.type_named(to) else { return };
        let Written { at_first_use, at_later_use } = &mut self.written;
        let types = if self.used.contains(&number) { at_later_use } else { at_first_use };
        types.entry(number).or_insert(of);
    }

    fn type_named(&self, written: &DataType) -> Option<Type> {
        let (item, is_array) = match written {
            DataType::Array(ArrayElemTypeDef::SquareBracket(item, _)) => (&**item, true),
            single => (single, false),
        };
        let name = item.to_string().to_lowercase();
        let name = name.trim_start_matches("pg_catalog.").split('(').next()?;
        if let Some((_, single, array)) = SUBSTITUTED.iter().find(|entry| entry.0.contains(&name)) {
            return Some(if is_array { array } else { single }.clone());
        }
        let known = known_type(written).unwrap_or_else(|| written.clone());
        self.type_of_constant(&cast(Expr::value(Value::Null), known)).as_ref().map(postgres_type)
    }

    fn type_of_constant(&self, constant: &Expr) -> Option<ArrowType> {
        let no_columns = DFSchema::empty();
        let constant = ExprWithAlias { expr: constant.clone(), alias: None };
        let planned = self.state.create_logical_expr_from_sql_expr(constant, &no_columns).ok()?;
        planned.get_type(&no_columns).ok()
    }

    fn prepare_call(&self, function: &str, arguments: Vec<&mut Expr>) {
        if series::FUNCTIONS.contains(&function) {
            return self.prepare_series(arguments);
        }
        let count = arguments.len();
        for (position, argument) in arguments.into_iter().enumerate() {
            if let Some(fixed) = functions::fixed_type(function, position, count) {
                demand(argument, fixed);
            }
        }
    }

    /// The arguments are the start, the end and the step. They are integers unless one of them is a time or an interval.
    fn prepare_series(&self, arguments: Vec<&mut Expr>) {
        let mut types = arguments.iter().filter_map(|argument| self.type_of_constant(argument));
        let interval = DataType::Interval { fields: None, precision: None };
        let (bound, step) = match types.find(ArrowType::is_temporal) {
            None => (BIGINT, BIGINT),
            Some(ArrowType::Date32) => (DataType::Date, interval),
            Some(ArrowType::Timestamp(_, None)) => {
                (DataType::Timestamp(None, TimezoneInfo::None), interval)
            }
            Some(_) => (TIMESTAMPTZ, interval),
        };
        for (argument, of) in arguments.into_iter().zip([bound.clone(), bound, step]) {
            demand(argument, of);
        }
    }
}

/// Turns `x = ANY($1)` into a comparison with the marker of an array, and `x = ANY(ARRAY[$1, $2])` into a list.
fn prepare_quantifier(expression: &mut Expr) {
    let (Expr::AnyOp { left, right, .. } | Expr::AllOp { left, right, .. }) = expression else {
        return;
    };
    if let Some(number) = number_of(right) {
        *expression = equality(take(left), Marker { number, role: Role::Array });
    } else if let Expr::Array(array) = &mut **right
        && array.elem.iter().any(|item| number_of(item).is_some())
    {
        let list = std::mem::take(&mut array.elem);
        *expression = Expr::InList { expr: take(left).into(), list, negated: false };
    }
}

/// A plan has only constants as the offsets of a frame. So an offset of `RANGE` is compared with the sort key in another clause.
fn prepare_frame(window: &mut WindowSpec) {
    let Some(frame) = &mut window.window_frame else { return };
    let key = window.order_by.first().filter(|_| frame.units == WindowFrameUnits::Range);
    for offset in frames::computed_offsets(frame) {
        match key.zip(number_of(offset)) {
            Some((key, number)) => {
                let marker = Marker { number, role: Role::Distance };
                window.partition_by.push(equality(key.expr.clone(), marker));
            }
            None => {
                demand(offset, BIGINT);
                window.partition_by.push(offset.clone());
            }
        }
    }
    window.window_frame = None;
}

fn equality(value: Expr, marker: Marker) -> Expr {
    Expr::BinaryOp { left: value.into(), op: BinaryOperator::Eq, right: marker.to_syntax().into() }
}

/// Casts an expression if it is a parameter.
fn demand(expression: &mut Expr, of: DataType) {
    if number_of(expression).is_some() {
        *expression = cast(take(expression), of);
    }
}

/// The number of the parameter that an expression is, apart from parentheses.
fn number_of(expression: &Expr) -> Option<usize> {
    match expression {
        Expr::Nested(inner) => number_of(inner),
        Expr::Value(literal) => match &literal.value {
            Value::Placeholder(name) => name.strip_prefix('$')?.parse().ok(),
            _ => None,
        },
        _ => None,
    }
}

fn positional(arguments: &mut [FunctionArg]) -> Vec<&mut Expr> {
    let values = arguments.iter_mut().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value),
        _ => None,
    });
    values.collect()
}
