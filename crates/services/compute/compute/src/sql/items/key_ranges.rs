//! Finds the ranges of keys outside of which no item meets the conditions of a query.
//!
//! The query still applies its conditions to every item that is read. So a range may be too wide, and a condition that is not
//! understood here allows everything.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{BinaryExpr, Expr, Like, Operator};
use synod_items::{Comparator, Scalar, Value};
use synod_table_rules::Table;

use super::{KeyRange, column_name};
use crate::sql::limits::{KEY_RANGE_BYTES_MAX, KEY_RANGES_MAX};

/// The positions of a key's attributes.
const PARTITION: usize = 0;
const SORT: usize = 1;

/// Returns ranges that ascend and do not overlap. `None` if the whole table must be read.
pub(super) fn of(table: &Table, conditions: &[Expr]) -> Option<Vec<KeyRange>> {
    let of_each = conditions.iter().map(|condition| selections(table, condition));
    let mut ranges = Vec::new();
    let mut bytes = 0;
    for selection in of_each.fold(everything(), intersection) {
        let Some(range) = range(table, &selection.partition?, &selection.sort_tests) else {
            continue;
        };
        bytes += range.start.len() + range.end.len();
        if bytes > KEY_RANGE_BYTES_MAX {
            return None;
        }
        ranges.push(range);
    }
    Some(merged(ranges))
}

/// The items that pass all its tests. A list of selections stands for the items of any of them.
#[derive(Clone, Default)]
struct Selection {
    partition: Option<Value>,
    sort_tests: Vec<(Comparator, Value)>,
}

fn everything() -> Vec<Selection> {
    vec![Selection::default()]
}

fn selections(table: &Table, condition: &Expr) -> Vec<Selection> {
    match condition {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) => {
            intersection(selections(table, left), selections(table, right))
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            let mut either = selections(table, left);
            either.extend(selections(table, right));
            if either.len() > KEY_RANGES_MAX { everything() } else { either }
        }
        // The optimizer has put the column on the left, and has split BETWEEN.
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            comparison(table, left, *op, right).unwrap_or_else(everything)
        }
        Expr::InList(list) if !list.negated && list.list.len() <= KEY_RANGES_MAX => {
            let equalities =
                list.list.iter().map(|item| comparison(table, &list.expr, Operator::Eq, item));
            equalities.collect::<Option<Vec<_>>>().map_or_else(everything, |all| all.concat())
        }
        Expr::Like(like) => prefix_test(table, like).map_or_else(everything, |test| vec![test]),
        // The corrections of plans hide some conditions from the optimizer in a conversion to their own type.
        Expr::ScalarFunction(call) if call.name() == "synod_convert" => {
            call.args.first().map_or_else(everything, |hidden| selections(table, hidden))
        }
        _ => everything(),
    }
}

fn intersection(first: Vec<Selection>, second: Vec<Selection>) -> Vec<Selection> {
    if first.len() * second.len() > KEY_RANGES_MAX {
        let has_partitions = first.iter().all(|selection| selection.partition.is_some());
        return if has_partitions { first } else { second };
    }
    let pairs = first.iter().flat_map(|one| second.iter().map(move |other| (one, other)));
    pairs.filter_map(|(one, other)| one.and(other)).collect()
}

impl Selection {
    /// `None` if the two name different partitions.
    fn and(&self, other: &Self) -> Option<Self> {
        let partition = match (&self.partition, &other.partition) {
            (Some(one), Some(another)) if one != another => return None,
            (one, another) => one.as_ref().or(another.as_ref()).cloned(),
        };
        Some(Self { partition, sort_tests: [&self.sort_tests[..], &other.sort_tests].concat() })
    }

    fn of_sort_key(comparator: Comparator, value: Value) -> Self {
        Self { partition: None, sort_tests: vec![(comparator, value)] }
    }
}

fn comparison(
    table: &Table,
    column: &Expr,
    operator: Operator,
    literal: &Expr,
) -> Option<Vec<Selection>> {
    let position = position_in_key(table, column)?;
    let comparator = match operator {
        Operator::Eq => Comparator::Equal,
        Operator::Lt => Comparator::Less,
        Operator::LtEq => Comparator::LessOrEqual,
        Operator::Gt => Comparator::Greater,
        Operator::GtEq => Comparator::GreaterOrEqual,
        _ => return None,
    };
    let literal = literal.as_literal()?;
    if literal.is_null() {
        return Some(Vec::new());
    }
    let value =
        value_of(literal).filter(|value| value.scalar() == Some(table.key.0[position].kind))?;
    let selection = match (position, comparator) {
        (PARTITION, Comparator::Equal) => Selection { partition: Some(value), sort_tests: vec![] },
        (SORT, _) => Selection::of_sort_key(comparator, value),
        _ => return None,
    };
    Some(vec![selection])
}

/// The test for the characters before the first wildcard. The optimizer has turned `starts_with` into `LIKE`.
fn prefix_test(table: &Table, like: &Like) -> Option<Selection> {
    let is_plain = !like.negated && !like.case_insensitive && like.escape_char.is_none();
    if !is_plain || position_in_key(table, &like.expr)? != SORT {
        return None;
    }
    let mut pattern = like.pattern.as_literal()?.try_as_str()??.chars();
    let mut prefix = String::new();
    loop {
        match pattern.next() {
            None | Some('%' | '_') => break,
            Some('\\') => match pattern.next() {
                Some(escaped @ ('%' | '_' | '\\')) => prefix.push(escaped),
                _ => break,
            },
            Some(plain) => prefix.push(plain),
        }
    }
    Some(Selection::of_sort_key(Comparator::BeginsWith, Value::String(prefix)))
}

/// `None` for anything but a column of the key. A cast could give several keys one value, unless it only changes how text is held.
fn position_in_key(table: &Table, expression: &Expr) -> Option<usize> {
    match expression {
        Expr::Column(column) => {
            table.key.0.iter().position(|attribute| column_name(&attribute.name) == column.name)
        }
        Expr::Cast(cast) if *cast.field.data_type() == DataType::Utf8View => {
            let position = position_in_key(table, &cast.expr)?;
            (table.key.0[position].kind == Scalar::S).then_some(position)
        }
        _ => None,
    }
}

fn value_of(literal: &ScalarValue) -> Option<Value> {
    match literal {
        ScalarValue::Decimal128(Some(digits), _, scale) => {
            format!("{digits}e{}", -i32::from(*scale)).parse().ok().map(Value::Number)
        }
        ScalarValue::Binary(Some(bytes)) => Some(Value::Binary(bytes.clone().into())),
        other => Some(Value::String(other.try_as_str()??.to_owned())),
    }
}

/// `None` if no item can be in it.
fn range(table: &Table, partition: &Value, sort_tests: &[(Comparator, Value)]) -> Option<KeyRange> {
    // No item has a key that the table refuses, such as an empty one.
    let mut keys = table.keys_in_partition(partition, None).ok()?;
    for (comparator, value) in sort_tests {
        // But items can be greater or less than such a key, so its test is left to the query.
        if let Ok(passing) = table.keys_in_partition(partition, Some((*comparator, value))) {
            keys = keys.start.max(passing.start)..keys.end.min(passing.end);
        }
    }
    (!keys.is_empty()).then(|| keys.start.to_vec()..keys.end.to_vec())
}

/// Joins the ranges that overlap, so that no item is read twice.
fn merged(mut ranges: Vec<KeyRange>) -> Vec<KeyRange> {
    ranges.sort_by(|one, other| one.start.cmp(&other.start));
    let mut merged: Vec<KeyRange> = Vec::new();
    for range in ranges {
        match merged.last_mut() {
            Some(last) if range.start <= last.end => last.end = range.end.max(last.end.clone()),
            _ => merged.push(range),
        }
    }
    merged
}
