//! The column of `JOIN ... USING` has the value of whichever side has a row. DataFusion takes the left side's, and for `*` that of
//! the table whose name sorts first. This spells the column out.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, ExcludeSelectItem, Expr, Ident, Join, JoinConstraint, JoinOperator, ObjectName,
    Query, ReplaceSelectElement, ReplaceSelectItem, Select, SelectItem,
    SelectItemQualifiedWildcardKind, TableAlias, TableFactor, TableWithJoins, VisitMut, VisitorMut,
    WildcardAdditionalOptions,
};

use super::{binary, call, folded, parts_of};
use crate::error::Error;

/// The sides whose rows a join keeps without a match.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Keeps {
    Neither,
    Left,
    RightToo,
}

fn unsupported() -> Error {
    Error::invalid("this outer join with USING or NATURAL is not supported: write it with ON")
}

/// `None` unless the join merges columns.
fn merging(operator: &mut JoinOperator) -> Option<(Keeps, &mut JoinConstraint)> {
    let found = match operator {
        JoinOperator::Join(it) | JoinOperator::Inner(it) => (Keeps::Neither, it),
        JoinOperator::Left(it) | JoinOperator::LeftOuter(it) => (Keeps::Left, it),
        JoinOperator::Right(it) | JoinOperator::RightOuter(it) | JoinOperator::FullOuter(it) => {
            (Keeps::RightToo, it)
        }
        _ => return None,
    };
    matches!(found.1, JoinConstraint::Using(_) | JoinConstraint::Natural).then_some(found)
}

fn most_kept(from: &mut TableWithJoins) -> Option<Keeps> {
    let within = |factor: &mut TableFactor| {
        if let TableFactor::NestedJoin { table_with_joins, .. } = factor {
            most_kept(table_with_joins)
        } else {
            None
        }
    };
    from.joins
        .iter_mut()
        .map(|it| merging(&mut it.join_operator).map(|it| it.0).max(within(&mut it.relation)))
        .fold(within(&mut from.relation), Ord::max)
}

/// Whether several joins all use the same keys, which DataFusion then calls ambiguous.
fn repeats_keys(from: &mut TableWithJoins) -> bool {
    let all = Vec::from_iter(
        from.joins.iter_mut().map(|it| merging(&mut it.join_operator).map(|it| it.1)),
    );
    matches!(&all[..], [first @ Some(JoinConstraint::Using(_)), _, ..] if all.iter().all(|it| it == first))
}

pub(super) fn merges_columns(select: &mut Select) -> bool {
    select.from.iter_mut().any(|from| most_kept(from).is_some())
}

/// Names the table of each key that the first two tables of a `FROM` merge: see `merged_columns.rs`.
pub(super) fn qualify_keys(select: &mut Select) {
    let mut keys = Keys::default();
    for (position, from) in select.from.iter_mut().enumerate() {
        let first_join = from.joins.first_mut().and_then(|join| merging(&mut join.join_operator));
        if let Some((Keeps::Neither | Keeps::Left, JoinConstraint::Using(names))) = first_join
            && let Ok(table) = name_of(&mut from.relation, position)
        {
            let names = names.iter().flat_map(parts_of);
            keys.values.extend(names.map(|name| (name.clone(), column(&table, &name))));
        }
    }
    _ = select.visit(&mut keys);
}

pub(super) fn correct(select: &mut Select) -> Result<(), Error> {
    let Some(keeps) = select.from.iter_mut().filter_map(most_kept).max() else { return Ok(()) };
    let has_wildcard = select.projection.iter().any(|it| matches!(it, SelectItem::Wildcard(_)));
    let spells_keys = keeps == Keeps::RightToo || select.from.iter_mut().any(repeats_keys);
    if spells_keys || has_wildcard {
        let mut spelled = select.clone();
        match spell(&mut spelled, spells_keys) {
            Ok(()) => *select = spelled,
            // Both sides of an inner join have the value.
            Err(_) if keeps == Keeps::Neither => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn spell(select: &mut Select, spells_keys: bool) -> Result<(), Error> {
    let (mut wildcards, mut keys) = (Vec::new(), Keys::default());
    for from in &mut select.from {
        let (first, start) = (name_of(&mut from.relation, wildcards.len())?, wildcards.len());
        let mut merged = BTreeMap::new();
        wildcards.push((first.clone(), WildcardAdditionalOptions::default()));
        for (position, Join { relation, join_operator, .. }) in from.joins.iter_mut().enumerate() {
            let (right, mut options) =
                (name_of(relation, wildcards.len())?, WildcardAdditionalOptions::default());
            if let Some((own, constraint)) = merging(join_operator) {
                let JoinConstraint::Using(names) = constraint.clone() else {
                    return Err(unsupported());
                };
                let columns: Vec<_> = names.iter().flat_map(parts_of).collect();
                if spells_keys && position == 0 {
                    merged.extend(columns.iter().map(|it| (it.clone(), column(&first, it))));
                }
                // Of several tables on the left, only their schemas say which one has a further key.
                if own == Keeps::RightToo || columns.iter().any(|it| merged.contains_key(it)) {
                    *constraint = JoinConstraint::On(
                        merge(&mut merged, &columns, &right, own).ok_or_else(unsupported)?,
                    );
                }
                options.opt_exclude = Some(ExcludeSelectItem::Multiple(names));
            }
            wildcards.push((right, options));
        }
        let items = merged.iter().map(|(name, value)| {
            ReplaceSelectElement {
                expr: value.clone(),
                column_name: Ident::with_quote('"', name),
                as_keyword: true,
            }
            .into()
        });
        wildcards[start].1.opt_replace =
            Some(ReplaceSelectItem { items: items.collect() }).filter(|it| !it.items.is_empty());
        keys.values.extend(merged);
    }
    for item in std::mem::take(&mut select.projection) {
        match item {
            SelectItem::Wildcard(options) if !options.to_string().is_empty() => {
                return Err(unsupported());
            }
            SelectItem::Wildcard(_) => {
                select.projection.extend(wildcards.iter().cloned().map(|(table, options)| {
                    SelectItem::QualifiedWildcard(
                        SelectItemQualifiedWildcardKind::ObjectName(ObjectName::from(table)),
                        options,
                    )
                }))
            }
            SelectItem::UnnamedExpr(Expr::Identifier(alias))
                if keys.values.contains_key(&folded(&alias)) =>
            {
                select.projection.push(SelectItem::ExprWithAlias {
                    expr: Expr::Identifier(alias.clone()),
                    alias,
                });
            }
            other => select.projection.push(other),
        }
    }
    _ = select.visit(&mut keys);
    Ok(())
}

/// Adds the keys of a table to those on its left, and returns the condition of the join.
fn merge(
    merged: &mut BTreeMap<String, Expr>,
    columns: &[String],
    right: &Ident,
    keeps: Keeps,
) -> Option<Expr> {
    let equalities = columns.iter().map(|name| {
        let left = merged.get(name)?.clone();
        if keeps == Keeps::RightToo {
            merged.insert(name.clone(), call("coalesce", [left.clone(), column(right, name)]));
        }
        Some(binary(left, BinaryOperator::Eq, column(right, name)))
    });
    equalities
        .collect::<Option<Vec<_>>>()?
        .into_iter()
        .reduce(|all, it| binary(all, BinaryOperator::And, it))
}

fn column(table: &Ident, name: &str) -> Expr {
    Expr::CompoundIdentifier(vec![table.clone(), Ident::with_quote('"', name)])
}

fn name_of(factor: &mut TableFactor, position: usize) -> Result<Ident, Error> {
    let (own, alias) = match factor {
        TableFactor::Table { name, alias, .. } => (parts_of(name).pop().unwrap_or_default(), alias),
        TableFactor::Derived { alias, .. } | TableFactor::UNNEST { alias, .. } => {
            (format!("__table_{position}"), alias)
        }
        _ => return Err(unsupported()),
    };
    Ok(alias
        .get_or_insert(TableAlias {
            explicit: true,
            name: Ident::with_quote('"', own),
            columns: Vec::new(),
            at: None,
        })
        .name
        .clone())
}

/// Replaces the unqualified names of merged columns, except in subqueries.
#[derive(Default)]
struct Keys {
    values: BTreeMap<String, Expr>,
    depth: usize,
}

impl VisitorMut for Keys {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<()> {
        if let (Expr::Identifier(name), 0) = (&expression, self.depth)
            && let Some(value) = self.values.get(&folded(name))
        {
            *expression = value.clone();
        }
        ControlFlow::Continue(())
    }
}
