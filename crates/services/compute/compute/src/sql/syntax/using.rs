//! Spells out the joins with `USING` or `NATURAL`, and the columns that they merge.
//!
//! Such a column has the value of whichever side has a row, and comes first in `*`. DataFusion has no column for it: it takes
//! one side's, finds the name ambiguous in `WHERE`, and in a subquery takes an outer table's. So this resolves the names itself.
//! Each join gets an `ON`, and each unqualified name of a merged column becomes that column's expression.

mod merged_value;
mod scope;
mod select_list;
mod tables;

use std::ops::ControlFlow;

use datafusion::execution::SessionState;
use datafusion::sql::parser::Statement;
use datafusion::sql::planner::IdentNormalizer;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Distinct, Expr, Ident, JoinConstraint, JoinOperator, ObjectName, OrderBy,
    OrderByKind, Query, Select, SetExpr, SetQuantifier, TableAlias, TableFactor, TableWithJoins,
    Value, VisitMut, VisitorMut,
};

use self::merged_value::Keeps;
pub(in crate::sql) use self::merged_value::MergedValuePlanner;
use self::scope::{Columns, Meaning, Scope};
use self::tables::Tables;
use super::complexity::flow;
use super::{binary, select_from, standard};
use crate::error::Error;

pub(in crate::sql) async fn spell_out_merged_columns(
    state: &SessionState,
    statement: &mut Statement,
) -> Result<(), Error> {
    let Some(statement) = standard(statement) else { return Ok(()) };
    let Some(tables) = Tables::if_needed(state, statement).await else { return Ok(()) };
    let folds = state.config_options().sql_parser.enable_ident_normalization;
    let mut resolver = Resolver {
        tables,
        normalizer: IdentNormalizer::new(folds),
        with_queries: Vec::new(),
        scopes: Vec::new(),
        unnamed_tables: 0,
    };
    resolver.expressions(statement)
}

struct Resolver {
    tables: Tables,
    normalizer: IdentNormalizer,
    /// The `WITH` queries that can be named here, the innermost last.
    with_queries: Vec<(String, Columns)>,
    /// The tables whose columns can be named here, those of the innermost query last.
    scopes: Vec<Scope>,
    /// The number of tables that have got a name from here.
    unnamed_tables: usize,
}

impl Resolver {
    fn name(&self, name: &Ident) -> String {
        self.normalizer.normalize(name.clone())
    }

    /// `None` for a qualified name.
    fn plain_name(&self, name: &ObjectName) -> Option<String> {
        let [part] = &name.0[..] else { return None };
        part.as_ident().map(|name| self.name(name))
    }

    /// Rewrites a query, and returns its columns.
    fn query(&mut self, query: &mut Query) -> Result<Columns, Error> {
        let outer_count = self.with_queries.len();
        let is_recursive = query.with.as_ref().is_some_and(|with| with.recursive);
        for cte in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            let name = self.name(&cte.alias.name);
            if is_recursive && let SetExpr::SetOperation { left, .. } = cte.query.body.as_ref() {
                let first_step = self.body(&mut left.clone(), &mut None)?;
                self.with_queries.push((name.clone(), self.renamed(first_step, &cte.alias)));
            }
            let columns = self.query(&mut cte.query)?;
            self.with_queries.push((name, self.renamed(columns, &cte.alias)));
        }
        let columns = self.body(&mut query.body, &mut query.order_by)?;
        self.expressions(&mut query.pipe_operators)?;
        self.with_queries.truncate(outer_count);
        Ok(if query.pipe_operators.is_empty() { columns } else { Columns::unknown() })
    }

    fn body(&mut self, body: &mut SetExpr, order: &mut Option<OrderBy>) -> Result<Columns, Error> {
        let columns = match body {
            SetExpr::Select(select) => return self.select(select, order),
            SetExpr::Query(query) => self.query(query)?,
            SetExpr::SetOperation { left, right, set_quantifier, .. } => {
                use SetQuantifier::{AllByName, ByName, DistinctByName};
                let mut columns = self.body(left, &mut None)?;
                let more = self.body(right, &mut None)?;
                if matches!(set_quantifier, AllByName | ByName | DistinctByName) {
                    columns.add_missing(more);
                }
                columns
            }
            SetExpr::Values(values) => {
                self.expressions(values)?;
                let count = values.rows.first().map_or(0, |row| row.len());
                Columns::named((1..=count).map(|number| format!("column{number}")))
            }
            _ => Columns::unknown(),
        };
        self.within(Scope::of_table(None, columns.clone()), |resolver| {
            resolver.expressions(order)
        })?;
        Ok(columns)
    }

    fn select(
        &mut self,
        select: &mut Select,
        order: &mut Option<OrderBy>,
    ) -> Result<Columns, Error> {
        let mut from = std::mem::take(&mut select.from);
        let merges = from.iter_mut().any(merges_columns);
        let mut scope = Scope::default();
        for tables in &mut from {
            let joined = self.joins(tables, &scope, merges)?;
            scope.append(joined);
        }
        let columns = self.selected_columns(&select.projection, &scope);
        if merges {
            select.projection = self.spelled_out(std::mem::take(&mut select.projection), &scope)?;
        }
        let mut distinct = select.distinct.take();
        self.within(scope, |resolver| {
            resolver.expressions(select)?;
            if let Some(Distinct::On(keys)) = &mut distinct {
                keys.iter_mut().try_for_each(|key| resolver.sort_key(key, &columns))?;
            }
            if let Some(OrderBy { kind: OrderByKind::Expressions(keys), .. }) = order {
                keys.iter_mut().try_for_each(|key| resolver.sort_key(&mut key.expr, &columns))?;
            }
            Ok::<_, Error>(())
        })?;
        (select.from, select.distinct) = (from, distinct);
        Ok(columns)
    }

    /// A name alone means a column of the select list, if there is one.
    fn sort_key(&mut self, key: &mut Expr, selected: &Columns) -> Result<(), Error> {
        match bare_name(key) {
            Some(name) if selected.names.contains(&self.name(name)) => Ok(()),
            _ => self.expressions(key),
        }
    }

    /// `before` has the tables on the left, which a lateral one can use. With `needs_names`, each table gets an alias.
    fn joins(
        &mut self,
        tables: &mut TableWithJoins,
        before: &Scope,
        needs_names: bool,
    ) -> Result<Scope, Error> {
        let mut left = self.table(&mut tables.relation, before, needs_names)?;
        for join in &mut tables.joins {
            let mut visible = before.clone();
            visible.append(left.clone());
            let right = self.table(&mut join.relation, &visible, needs_names)?;
            left = self.join(left, &mut join.join_operator, right)?;
        }
        Ok(left)
    }

    fn join(
        &mut self,
        mut left: Scope,
        operator: &mut JoinOperator,
        mut right: Scope,
    ) -> Result<Scope, Error> {
        let only_side = match operator {
            JoinOperator::LeftAnti(_) | JoinOperator::LeftSemi(_) => Some(left.clone()),
            JoinOperator::RightAnti(_) | JoinOperator::RightSemi(_) => Some(right.clone()),
            _ => None,
        };
        let mut joined = Scope::default();
        if let Some((keeps, constraint)) = constraint_of(operator)
            && let Some(keys) = self.keys(constraint, &left, &right)?
        {
            let mut equalities = Vec::new();
            for key in keys {
                let (left_value, right_value) = (left.take_key(&key)?, right.take_key(&key)?);
                equalities.push(binary(
                    left_value.clone(),
                    BinaryOperator::Eq,
                    right_value.clone(),
                ));
                joined.add_merged(key, keeps.value(left_value, right_value));
            }
            let all =
                equalities.into_iter().reduce(|all, next| binary(all, BinaryOperator::And, next));
            *constraint = JoinConstraint::On(all.unwrap_or(Expr::value(Value::Boolean(true))));
        }
        joined.append(left);
        joined.append(right);
        self.within(joined.clone(), |resolver| resolver.expressions(operator))?;
        Ok(only_side.unwrap_or(joined))
    }

    /// `None` unless the join merges columns.
    fn keys(
        &self,
        constraint: &JoinConstraint,
        left: &Scope,
        right: &Scope,
    ) -> Result<Option<Vec<String>>, Error> {
        match constraint {
            JoinConstraint::Using(names) => {
                let keys = names.iter().map(|name| {
                    self.plain_name(name).ok_or_else(|| {
                        Error::invalid(format!(
                            "SQL error: USING ({name}) must name a column without its table"
                        ))
                    })
                });
                keys.collect::<Result<_, _>>().map(Some)
            }
            JoinConstraint::Natural => {
                let (left, right) = (left.columns(), right.columns());
                if !left.is_complete || !right.is_complete {
                    return Err(Error::invalid(
                        "NATURAL JOIN with this table is not supported: name its columns behind its alias, or write USING",
                    ));
                }
                Ok(Some(left.names.into_iter().filter(|name| right.names.contains(name)).collect()))
            }
            JoinConstraint::None | JoinConstraint::On(_) => Ok(None),
        }
    }

    fn table(
        &mut self,
        factor: &mut TableFactor,
        before: &Scope,
        needs_name: bool,
    ) -> Result<Scope, Error> {
        if let TableFactor::NestedJoin { table_with_joins, alias } = factor {
            if alias.is_none() {
                return self.joins(table_with_joins, before, needs_name);
            }
            if !merges_columns(table_with_joins) {
                let columns = self.joins(table_with_joins, before, false)?.columns();
                return Ok(self.named(factor, columns, needs_name));
            }
            // The alias hides the tables, so the merged columns must be computed below it.
            let alias = alias.take();
            let subquery = select_from("SELECT * FROM rows", factor.clone());
            *factor = TableFactor::Derived { lateral: false, subquery, alias, sample: None };
        }
        let columns = match factor {
            TableFactor::Derived { lateral: false, subquery, .. } => self.query(subquery)?,
            TableFactor::Derived { subquery, .. } => {
                self.within(before.clone(), |resolver| resolver.query(subquery))?
            }
            _ => {
                let columns = self.columns_of_leaf(factor)?;
                self.within(before.clone(), |resolver| resolver.expressions(factor))?;
                columns
            }
        };
        Ok(self.named(factor, columns, needs_name))
    }

    fn columns_of_leaf(&self, factor: &TableFactor) -> Result<Columns, Error> {
        if let TableFactor::Table { name, args: None, .. } = factor
            && let Some(name) = self.plain_name(name)
            && let Some((_, columns)) = self.with_queries.iter().rfind(|(own, _)| *own == name)
        {
            return Ok(columns.clone());
        }
        match factor {
            TableFactor::UNNEST { alias: Some(alias), array_exprs, .. }
                if array_exprs.len() == 1 =>
            {
                Ok(Columns::named([self.name(&alias.name)]))
            }
            _ => self.tables.columns_of(factor),
        }
    }

    /// The scope of one table.
    fn named(&mut self, factor: &mut TableFactor, columns: Columns, needs_name: bool) -> Scope {
        let own_name = match factor {
            TableFactor::Table { name, .. } | TableFactor::Function { name, .. } => {
                name.0.last().and_then(|part| part.as_ident()).map(|name| self.name(name))
            }
            _ => None,
        };
        let Some(alias) = alias_of(factor) else { return Scope::of_table(None, columns) };
        if alias.is_none() && needs_name {
            self.unnamed_tables += 1;
            let generated = || format!("__table_{}", self.unnamed_tables);
            *alias = Some(alias_named(&own_name.clone().unwrap_or_else(generated)));
        }
        match alias {
            Some(alias) => {
                Scope::of_table(Some(self.name(&alias.name)), self.renamed(columns, alias))
            }
            None => Scope::of_table(own_name, columns),
        }
    }

    fn renamed(&self, columns: Columns, alias: &TableAlias) -> Columns {
        if alias.columns.is_empty() {
            return columns;
        }
        let given = alias.columns.iter().map(|column| self.name(&column.name));
        Columns::named(given.chain(columns.names.into_iter().skip(alias.columns.len())))
    }

    fn within<T>(&mut self, scope: Scope, work: impl FnOnce(&mut Self) -> T) -> T {
        self.scopes.push(scope);
        let result = work(self);
        self.scopes.pop();
        result
    }

    /// Replaces the names of merged columns in a clause, and rewrites its subqueries.
    fn expressions(&mut self, clause: &mut impl VisitMut) -> Result<(), Error> {
        clause.visit(&mut Clause { resolver: self, depth: 0 }).break_value().map_or(Ok(()), Err)
    }

    fn resolve(&self, expression: &mut Expr) -> Result<(), Error> {
        let Expr::Identifier(name) = expression else { return Ok(()) };
        let name = self.name(name);
        for scope in self.scopes.iter().rev() {
            match scope.meaning(&name)? {
                Meaning::Merged(value) => *expression = value.clone(),
                Meaning::Plain => {}
                Meaning::Missing => continue,
            }
            break;
        }
        Ok(())
    }
}

struct Clause<'a> {
    resolver: &'a mut Resolver,
    /// The number of subqueries around what is visited. The resolver has rewritten these.
    depth: usize,
}

impl VisitorMut for Clause<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        self.depth += 1;
        if self.depth > 1 {
            return ControlFlow::Continue(());
        }
        flow(self.resolver.query(query).map(drop))
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Error> {
        if self.depth > 0 {
            return ControlFlow::Continue(());
        }
        flow(self.resolver.resolve(expression))
    }
}

fn constraint_of(operator: &mut JoinOperator) -> Option<(Keeps, &mut JoinConstraint)> {
    use JoinOperator::{
        FullOuter, Inner, Join, Left, LeftAnti, LeftOuter, LeftSemi, Right, RightAnti, RightOuter,
        RightSemi,
    };
    match operator {
        Inner(on) | Join(on) | Left(on) | LeftAnti(on) | LeftOuter(on) | LeftSemi(on) => {
            Some((Keeps::Left, on))
        }
        Right(on) | RightAnti(on) | RightOuter(on) | RightSemi(on) => Some((Keeps::Right, on)),
        FullOuter(on) => Some((Keeps::Both, on)),
        _ => None,
    }
}

fn merges_columns(tables: &mut TableWithJoins) -> bool {
    let within = |factor: &mut TableFactor| match factor {
        TableFactor::NestedJoin { table_with_joins, .. } => merges_columns(table_with_joins),
        _ => false,
    };
    within(&mut tables.relation)
        || tables.joins.iter_mut().any(|join| {
            let constraint = constraint_of(&mut join.join_operator);
            matches!(constraint, Some((_, JoinConstraint::Natural | JoinConstraint::Using(_))))
                || within(&mut join.relation)
        })
}

fn alias_of(factor: &mut TableFactor) -> Option<&mut Option<TableAlias>> {
    match factor {
        TableFactor::Derived { alias, .. }
        | TableFactor::Function { alias, .. }
        | TableFactor::NestedJoin { alias, .. }
        | TableFactor::Table { alias, .. }
        | TableFactor::UNNEST { alias, .. } => Some(alias),
        _ => None,
    }
}

pub(super) fn alias_named(name: &str) -> TableAlias {
    TableAlias { explicit: true, name: quoted(name), columns: Vec::new(), at: None }
}

fn quoted(name: &str) -> Ident {
    Ident::with_quote('"', name)
}

/// The name that is the whole expression.
fn bare_name(expression: &Expr) -> Option<&Ident> {
    match expression {
        Expr::Identifier(name) => Some(name),
        Expr::Nested(inner) => bare_name(inner),
        _ => None,
    }
}
