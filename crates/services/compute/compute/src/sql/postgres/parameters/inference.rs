//! Walks a plan in the order in which PostgreSQL reads a query, and gives each marker the type of the values beside it.

use std::collections::BTreeMap;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{DFSchema, NullEquality, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::binary::type_union_coercion;
use datafusion::logical_expr::expr::{Exists, InSubquery, SetComparison};
use datafusion::logical_expr::type_coercion::functions::UDFCoercionExt;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    BinaryExpr, Case, Distinct, Expr, ExprSchemable, LogicalPlan, WindowFunctionDefinition, lit,
};

use super::functions::{self, Shape};
use super::marker::{Marker, Role};
use crate::session::common_type;

/// Returns the types that follow from a plan, by the numbers of their parameters.
pub(super) fn infer(plan: &LogicalPlan) -> Result<BTreeMap<usize, DataType>> {
    let mut inference = Inference::default();
    inference.walk(plan)?;
    Ok(inference.types)
}

#[derive(Default)]
struct Inference {
    types: BTreeMap<usize, DataType>,
}

/// One of several values that are compared or combined.
enum Operand {
    Parameter(Marker),
    /// A literal in quotes, which is text only if no other operand has a type.
    Quoted,
    /// NULL, and what cannot be typed, has [`DataType::Null`].
    Typed(DataType),
}

impl Operand {
    fn of(expression: &Expr, schema: &DFSchema) -> Self {
        match (Marker::of(expression), expression) {
            (Some(marker), _) => Self::Parameter(marker),
            (None, Expr::Alias(alias)) => Self::of(&alias.expr, schema),
            (None, Expr::Literal(ScalarValue::Utf8(Some(_)), _)) => Self::Quoted,
            (None, _) => Self::Typed(type_of(expression, schema)),
        }
    }

    /// Turns an array into one of its items.
    fn item(self) -> Self {
        match self {
            Self::Parameter(marker) => Self::Parameter(Marker { role: Role::Array, ..marker }),
            Self::Typed(
                DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _),
            ) => Self::Typed(item.data_type().clone()),
            Self::Typed(_) | Self::Quoted => Self::Typed(DataType::Null),
        }
    }
}

impl Inference {
    /// Reads `FROM` first, then the columns, then the conditions, and then the other clauses.
    fn walk(&mut self, plan: &LogicalPlan) -> Result<()> {
        let mut source = plan;
        let mut clauses = Vec::new();
        while let Some(rank) = clause_rank(source) {
            clauses.push((rank, source));
            source = source.inputs()[0];
        }
        self.walk_source(source)?;
        clauses.reverse();
        clauses.sort_by_key(|(rank, _)| *rank);
        clauses.into_iter().try_for_each(|(_, clause)| self.read_node(clause))
    }

    fn walk_source(&mut self, source: &LogicalPlan) -> Result<()> {
        let branches = branches_of(source);
        if branches.is_empty() {
            source.inputs().into_iter().try_for_each(|input| self.walk(input))?;
            return self.read_node(source);
        }
        branches.iter().try_for_each(|branch| self.walk(branch))?;
        for column in 0..source.schema().fields().len() {
            self.unify(branches.iter().flat_map(|branch| values_in(branch, column)).collect());
        }
        Ok(())
    }

    fn read_node(&mut self, node: &LogicalPlan) -> Result<()> {
        let inputs = node.inputs();
        let schema = merge_schema(&inputs);
        for expression in node.expressions() {
            expression.transform_up(|part| {
                self.read(&part, &schema)?;
                self.read_choice(&part, &schema, &inputs);
                part.map_children(|operand| self.with_type(operand))
            })?;
        }
        let condition = match node {
            LogicalPlan::Filter(filter) => Some(&filter.predicate),
            LogicalPlan::Join(join) => join.filter.as_ref(),
            _ => None,
        };
        self.require(condition, &DataType::Boolean);
        Ok(())
    }

    /// Replaces a marker whose type is known by a NULL of that type, so that the expression around it has its final type.
    fn with_type(&self, operand: Expr) -> Result<Transformed<Expr>> {
        match Marker::of(&operand).and_then(|marker| self.known_type(marker)) {
            Some(known) => Ok(Transformed::yes(lit(ScalarValue::try_from(known)?))),
            None => Ok(Transformed::no(operand)),
        }
    }

    fn known_type(&self, marker: Marker) -> Option<&DataType> {
        self.types.get(&marker.number).filter(|_| marker.role == Role::Value)
    }

    /// Types the markers among the direct operands of an expression.
    fn read(&mut self, expression: &Expr, schema: &DFSchema) -> Result<()> {
        match expression {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) if op.is_logic_operator() => {
                self.require([&**left, right], &DataType::Boolean)
            }
            Expr::BinaryExpr(BinaryExpr { left, right, .. }) => {
                self.combine([&**left, right], schema)
            }
            Expr::Not(condition)
            | Expr::IsTrue(condition)
            | Expr::IsFalse(condition)
            | Expr::IsUnknown(condition)
            | Expr::IsNotTrue(condition)
            | Expr::IsNotFalse(condition)
            | Expr::IsNotUnknown(condition) => self.require([&**condition], &DataType::Boolean),
            Expr::Like(like) | Expr::SimilarTo(like) => {
                self.require([&*like.expr, &like.pattern], &DataType::Utf8)
            }
            Expr::Between(between) => {
                self.combine([&*between.expr, &between.low], schema);
                self.combine([&*between.expr, &between.high], schema);
                self.combine([&*between.expr, &between.low], schema);
            }
            Expr::InList(list) => self.combine(list.list.iter().chain([&*list.expr]), schema),
            Expr::Case(case) => self.read_case(case, schema),
            Expr::Cast(cast) => self.require([&*cast.expr], cast.field.data_type()),
            Expr::TryCast(cast) => self.require([&*cast.expr], cast.field.data_type()),
            Expr::ScalarFunction(call) => self.read_call(&*call.func, &call.args, schema),
            Expr::AggregateFunction(call) => {
                self.read_call(&*call.func, &call.params.args, schema);
                self.require(call.params.filter.as_deref(), &DataType::Boolean);
            }
            Expr::WindowFunction(call) => {
                match &call.fun {
                    WindowFunctionDefinition::AggregateUDF(function) => {
                        self.read_call(&**function, &call.params.args, schema)
                    }
                    WindowFunctionDefinition::WindowUDF(function) => {
                        self.read_call(&**function, &call.params.args, schema)
                    }
                }
                self.require(call.params.filter.as_deref(), &DataType::Boolean);
            }
            Expr::ScalarSubquery(subquery) | Expr::Exists(Exists { subquery, .. }) => {
                self.walk(&subquery.subquery)?
            }
            Expr::InSubquery(InSubquery { expr, subquery, .. })
            | Expr::SetComparison(SetComparison { expr, subquery, .. }) => {
                self.walk(&subquery.subquery)?;
                let mut compared = values_in(&subquery.subquery, 0);
                compared.push(Operand::of(expr, schema));
                self.unify(compared);
            }
            _ => {}
        }
        Ok(())
    }

    fn read_case(&mut self, case: &Case, schema: &DFSchema) {
        let conditions = case.when_then_expr.iter().map(|(when, _)| &**when);
        match &case.expr {
            Some(subject) => self.combine(conditions.chain([&**subject]), schema),
            None => self.require(conditions, &DataType::Boolean),
        }
        self.combine(results_of(case), schema);
    }

    /// A parameter that is a column of a subquery is text in PostgreSQL, which then refuses it in a choice between numbers.
    /// DataFusion would turn the numbers into text, so the parameter gets their type.
    fn read_choice(&mut self, expression: &Expr, schema: &DFSchema, inputs: &[&LogicalPlan]) {
        let choices: Vec<_> = match expression {
            Expr::Case(case) => results_of(case).collect(),
            Expr::ScalarFunction(call) if functions::is_choice(call.name()) => {
                call.args.iter().collect()
            }
            _ => return,
        };
        self.unify(choices.into_iter().flat_map(|choice| traced(choice, schema, inputs)).collect());
    }

    fn read_call(&mut self, function: &impl UDFCoercionExt, arguments: &[Expr], schema: &DFSchema) {
        if !arguments.iter().any(|argument| Marker::of(argument).is_some()) {
            return;
        }
        let mut related = Vec::new();
        let mut unrelated = Vec::new();
        for (position, argument) in arguments.iter().enumerate() {
            match functions::shape(function.name(), position) {
                Shape::Item => related.push(Operand::of(argument, schema)),
                Shape::Array => related.push(Operand::of(argument, schema).item()),
                Shape::Unrelated if Marker::of(argument).is_some() => unrelated.push(position),
                Shape::Unrelated => {}
            }
        }
        self.unify(related);

        let types: Vec<_> = arguments.iter().map(|argument| type_of(argument, schema)).collect();
        for position in unrelated {
            if let Some(accepted) = functions::accepted_type(function, &types, position) {
                self.require([&arguments[position]], &accepted);
            }
        }
    }

    /// Gives a type to those of the expressions that are markers.
    fn require<'a>(&mut self, expressions: impl IntoIterator<Item = &'a Expr>, of: &DataType) {
        for marker in expressions.into_iter().filter_map(Marker::of) {
            self.assign(marker, of);
        }
    }

    /// Gives the markers among the expressions the common type of the others.
    fn combine<'a>(&mut self, expressions: impl IntoIterator<Item = &'a Expr>, schema: &DFSchema) {
        let expressions: Vec<_> = expressions.into_iter().collect();
        if expressions.iter().any(|expression| Marker::of(expression).is_some()) {
            self.unify(expressions.iter().map(|operand| Operand::of(operand, schema)).collect());
        }
    }

    fn unify(&mut self, operands: Vec<Operand>) {
        let typed = operands.iter().filter_map(|operand| match operand {
            Operand::Parameter(marker) => self.known_type(*marker),
            Operand::Typed(of) => Some(of).filter(|of| !of.is_null()),
            Operand::Quoted => None,
        });
        let has_quoted = operands.iter().any(|operand| matches!(operand, Operand::Quoted));
        let common = typed.cloned().reduce(wider).or(has_quoted.then_some(DataType::Utf8));
        let Some(common) = common else { return };
        for operand in operands {
            if let Operand::Parameter(marker) = operand {
                self.assign(marker, &common);
            }
        }
    }

    fn assign(&mut self, marker: Marker, beside: &DataType) {
        self.types.entry(marker.number).or_insert_with(|| marker.type_beside(beside));
    }
}

fn type_of(expression: &Expr, schema: &DFSchema) -> DataType {
    expression.get_type(schema).unwrap_or(DataType::Null)
}

fn results_of(case: &Case) -> impl Iterator<Item = &Expr> {
    case.when_then_expr.iter().map(|(_, then)| &**then).chain(case.else_expr.as_deref())
}

fn wider(first: DataType, second: DataType) -> DataType {
    common_type(&[first.clone(), second.clone()])
        .or_else(|| type_union_coercion(&first, &second))
        .unwrap_or(first)
}

/// When a clause of a `SELECT` is read. `None` for other nodes.
fn clause_rank(node: &LogicalPlan) -> Option<u8> {
    match node {
        LogicalPlan::Projection(_) | LogicalPlan::Window(_) | LogicalPlan::Aggregate(_) => Some(0),
        LogicalPlan::Filter(_) => Some(1),
        LogicalPlan::Sort(_) | LogicalPlan::Limit(_) | LogicalPlan::Distinct(_) => Some(2),
        _ => None,
    }
}

/// The queries of a set operation, also those of the set operations within it. Other nodes have none.
fn branches_of(node: &LogicalPlan) -> Vec<&LogicalPlan> {
    let inputs = match node {
        LogicalPlan::Union(_) => node.inputs(),
        // INTERSECT and EXCEPT.
        LogicalPlan::Join(join) if join.null_equality == NullEquality::NullEqualsNull => {
            node.inputs()
        }
        LogicalPlan::Distinct(Distinct::All(input)) => return branches_of(input),
        _ => return Vec::new(),
    };
    let mut branches = Vec::new();
    for input in inputs {
        match branches_of(input) {
            inner if inner.is_empty() => branches.push(input),
            inner => branches.extend(inner),
        }
    }
    branches
}

/// The expressions from which a query takes one of its columns.
fn values_in(query: &LogicalPlan, column: usize) -> Vec<Operand> {
    let branches = branches_of(query);
    match query {
        _ if !branches.is_empty() => {
            branches.into_iter().flat_map(|branch| values_in(branch, column)).collect()
        }
        _ if column >= query.schema().fields().len() => Vec::new(),
        LogicalPlan::Projection(projection) => {
            traced(&projection.expr[column], projection.input.schema(), &[&projection.input])
        }
        LogicalPlan::Values(values) => {
            values.values.iter().map(|row| Operand::of(&row[column], &values.schema)).collect()
        }
        LogicalPlan::Distinct(Distinct::All(_))
        | LogicalPlan::Limit(_)
        | LogicalPlan::Sort(_)
        | LogicalPlan::SubqueryAlias(_) => values_in(query.inputs()[0], column),
        _ => {
            let passed_on = Expr::from(query.schema().qualified_field(column));
            traced(&passed_on, query.schema(), &query.inputs())
        }
    }
}

/// Follows a column without a type to the expressions that it comes from.
fn traced(expression: &Expr, schema: &DFSchema, inputs: &[&LogicalPlan]) -> Vec<Operand> {
    let source = match expression {
        Expr::Alias(alias) => return traced(&alias.expr, schema, inputs),
        Expr::Column(column) if type_of(expression, schema).is_null() => inputs
            .iter()
            .find_map(|input| Some((input, input.schema().maybe_index_of_column(column)?))),
        _ => None,
    };
    match source {
        Some((input, column)) => values_in(input, column),
        None => vec![Operand::of(expression, schema)],
    }
}
