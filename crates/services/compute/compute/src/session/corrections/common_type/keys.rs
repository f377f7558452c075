//! Compares and groups lists and intervals by keys. `'1 day'` equals `'24 hours'`, and in lists NULL comes last and -0 equals 0.

use std::mem::take;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::functions_window::expr_fn::first_value;
use datafusion::logical_expr::binary::type_union_coercion;
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Distinct, Expr, ExprFunctionExt, GroupingSet, LogicalPlan, Operator,
    Subquery, Window, cast, ident,
};

use super::{is_comparison, types_of};
use crate::session::corrections::plans;
use crate::session::corrections::rewriter::Rewriter;
use crate::session::functions::{Function, LENGTH, comparable_type, has_equal_forms};
use crate::time::is_span;

/// The functions that look for elements.
const SEARCHES: [&str; 5] =
    ["array_has", "array_has_all", "array_has_any", "array_position", "array_positions"];

/// How the names of the columns begin in which equal values have one form.
const ONE_FORM: &str = "__one_form";

/// Those columns need no change. Nor do the values of an outer query, because a subquery may tell their forms apart.
const EXEMPT: [&str; 2] = [ONE_FORM, "__outer_"];

impl Rewriter<'_> {
    pub(super) fn list_key(&self, list: Expr) -> Result<Expr> {
        self.call(Function::ListKey, [list], &DataType::LargeBinary)
    }

    /// The key of a value that is compared with one of another type.
    pub(super) fn key_among(&self, value: Expr, types: &[DataType; 2]) -> Result<Expr> {
        if types.iter().all(is_span) {
            return self.call(Function::Convert, [value], &LENGTH);
        }
        match type_union_coercion(&types[0], &types[1]) {
            Some(list) if list.is_list() => self.list_key(cast(value, list)),
            _ => Ok(value),
        }
    }

    /// Prepares the comparison of a value with the rows of a subquery.
    pub(super) fn compare_keys_with(
        &self,
        value: &mut Expr,
        subquery: &mut Subquery,
    ) -> Result<()> {
        let [inner] = &Vec::from_iter(types_of(&subquery.subquery))[..] else { return Ok(()) };
        let types = [self.type_of(value), inner.clone()];
        let are_intervals = types.iter().all(is_span) && types.iter().any(has_equal_forms);
        if !are_intervals && !types.iter().all(DataType::is_list) {
            return Ok(());
        }
        *value = self.key_among(take(value), &types)?;
        let column = Expr::from(subquery.subquery.schema().qualified_field(0));
        let key = self.key_among(column, &types)?.alias("__key");
        subquery.subquery =
            plans::project(plans::owned(subquery.subquery.clone()), vec![key])?.into();
        Ok(())
    }

    /// Runs after DataFusion has chosen types.
    pub(in crate::session::corrections) fn compare_lists(
        &self,
        mut expression: Expr,
    ) -> Result<Expr> {
        let (operands, is_by_order): (Vec<&mut Expr>, _) = match &mut expression {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) if is_comparison(*op) => {
                let is_by_order =
                    matches!(op, Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq);
                (vec![right, left], is_by_order)
            }
            Expr::Between(between) => {
                (vec![&mut between.low, &mut between.high, &mut between.expr], true)
            }
            Expr::InList(list) => (list.list.iter_mut().chain([&mut *list.expr]).collect(), false),
            Expr::ScalarFunction(call) if SEARCHES.contains(&call.name()) => {
                self.compare_elements(&mut call.args)?;
                return Ok(expression);
            }
            _ => return Ok(expression),
        };
        let found = self.type_of(operands[0]);
        let is_nested = found.is_list() || matches!(found, DataType::Struct(_));
        if is_nested && (is_by_order || has_equal_forms(&found)) {
            for operand in operands {
                *operand = self.list_key(take(operand))?;
            }
        }
        Ok(expression)
    }

    /// The first two arguments are a list, and an element or another list.
    fn compare_elements(&self, arguments: &mut [Expr]) -> Result<()> {
        if !arguments.first().is_some_and(|list| has_equal_forms(&self.type_of(list))) {
            return Ok(());
        }
        for argument in arguments.iter_mut().take(2) {
            let comparable = comparable_type(&self.type_of(argument));
            *argument = self.call(Function::Comparable, [take(argument)], &comparable)?;
        }
        Ok(())
    }

    pub(in crate::session::corrections) fn distinct_values(
        &self,
        input: Arc<LogicalPlan>,
    ) -> Result<LogicalPlan> {
        let schema = input.schema().clone();
        let mut columns = plans::columns_of(&schema);
        let mut input = plans::owned(input);
        if types_of(&input).any(|found| has_equal_forms(&found)) {
            input = self.with_one_form(input, columns.iter_mut().collect())?;
            input = plans::project(input, columns)?;
        }
        Ok(LogicalPlan::Distinct(Distinct::All(input.into())))
    }

    pub(in crate::session::corrections) fn group_values(
        &self,
        mut aggregate: Aggregate,
    ) -> Result<LogicalPlan> {
        let keys = aggregate.group_expr.iter_mut().flat_map(|key| match key {
            Expr::GroupingSet(GroupingSet::Rollup(keys) | GroupingSet::Cube(keys)) => {
                Vec::from_iter(keys)
            }
            Expr::GroupingSet(GroupingSet::GroupingSets(sets)) => {
                sets.iter_mut().flatten().collect()
            }
            plain => vec![plain],
        });
        aggregate.input = self.with_one_form(plans::owned(aggregate.input), keys.collect())?.into();
        Ok(LogicalPlan::Aggregate(aggregate))
    }

    /// Replaces the keys that need it by new columns of `input`, in which all equal values have the form of the first.
    fn with_one_form(&self, mut input: LogicalPlan, keys: Vec<&mut Expr>) -> Result<LogicalPlan> {
        let mut values = Vec::new();
        for key in keys {
            let value = plans::unaliased(key).clone();
            let is_exempt = value
                .try_as_col()
                .is_some_and(|column| EXEMPT.iter().any(|start| column.name.starts_with(start)));
            if is_exempt || !has_equal_forms(&self.type_of(&value)) {
                continue;
            }
            let position = values.iter().position(|known| *known == value).unwrap_or(values.len());
            let name = format!("{ONE_FORM}_{position}");
            if position == values.len() {
                input = self.add_first_form(input, value.clone(), &name)?;
                values.push(value);
            }
            let (table, column) = key.qualified_name();
            *key = ident(name).alias_qualified(table, column);
        }
        Ok(input)
    }

    fn add_first_form(&self, input: LogicalPlan, value: Expr, name: &str) -> Result<LogicalPlan> {
        let own_form = format!("{name}_own");
        let input = plans::extend(input, vec![value.alias(&own_form)])?;
        let mut key = ident(&own_form);
        Rewriter::above(&input, self.zone).as_key(&mut key)?;
        let first = first_value(ident(own_form)).partition_by(vec![key]).build()?;
        Window::try_new(vec![first.alias(name)], input.into()).map(LogicalPlan::Window)
    }
}
