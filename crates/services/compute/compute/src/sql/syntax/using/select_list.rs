//! The names in a select list, and its `*` over merged columns.

use datafusion::sql::sqlparser::ast::{
    ExcludeSelectItem, Expr, ObjectName, SelectItem, SelectItemQualifiedWildcardKind,
    WildcardAdditionalOptions,
};

use super::merged_value::is_computed;
use super::scope::{Columns, Meaning, Scope, Source};
use super::{Resolver, bare_name, quoted};
use crate::error::Error;

impl Resolver {
    pub(super) fn selected_columns(&self, items: &[SelectItem], scope: &Scope) -> Columns {
        let mut all = Columns::named([]);
        for item in items {
            all.append(self.columns_of_item(item, scope));
        }
        all
    }

    fn columns_of_item(&self, item: &SelectItem, scope: &Scope) -> Columns {
        let (mut columns, options) = match item {
            SelectItem::UnnamedExpr(value) => return Columns::named(self.name_of_column(value)),
            SelectItem::ExprWithAlias { alias, .. } => return Columns::named([self.name(alias)]),
            SelectItem::Wildcard(options) => (scope.columns(), options),
            SelectItem::QualifiedWildcard(
                SelectItemQualifiedWildcardKind::ObjectName(name),
                options,
            ) => {
                let name = name.0.last().and_then(|part| part.as_ident());
                let table = name.and_then(|name| scope.table(&self.name(name)));
                (table.map_or_else(Columns::unknown, |table| table.columns.clone()), options)
            }
            _ => return Columns::unknown(),
        };
        let excluded = self.excluded(options);
        columns.names.retain(|name| !excluded.contains(name));
        columns
    }

    fn name_of_column(&self, value: &Expr) -> Option<String> {
        match value {
            Expr::Identifier(name) => Some(self.name(name)),
            Expr::CompoundIdentifier(parts) => parts.last().map(|name| self.name(name)),
            Expr::Nested(inner) => self.name_of_column(inner),
            _ => None,
        }
    }

    /// The names behind `* EXCLUDE` and `* EXCEPT`.
    fn excluded(&self, options: &WildcardAdditionalOptions) -> Vec<String> {
        let names = match &options.opt_exclude {
            Some(ExcludeSelectItem::Single(name)) => std::slice::from_ref(name),
            Some(ExcludeSelectItem::Multiple(names)) => names,
            None => &[],
        };
        let mut excluded = Vec::from_iter(names.iter().filter_map(|name| self.plain_name(name)));
        if let Some(except) = &options.opt_except {
            excluded.push(self.name(&except.first_element));
            excluded.extend(except.additional_elements.iter().map(|name| self.name(name)));
        }
        excluded
    }

    /// Gives each merged column in a select list its name, and divides `*` into those and the other columns of each table.
    pub(super) fn spelled_out(
        &self,
        items: Vec<SelectItem>,
        scope: &Scope,
    ) -> Result<Vec<SelectItem>, Error> {
        let mut spelled = Vec::new();
        for item in items {
            match item {
                SelectItem::Wildcard(options) => spelled.extend(self.expand(&options, scope)?),
                SelectItem::UnnamedExpr(value) => spelled.push(self.with_name(value, scope)?),
                other => spelled.push(other),
            }
        }
        Ok(spelled)
    }

    fn with_name(&self, value: Expr, scope: &Scope) -> Result<SelectItem, Error> {
        if let Some(name) = bare_name(&value).map(|name| self.name(name))
            && let Meaning::Merged(_) = scope.meaning(&name)?
        {
            return Ok(SelectItem::ExprWithAlias { expr: value, alias: quoted(&name) });
        }
        Ok(SelectItem::UnnamedExpr(value))
    }

    fn expand(
        &self,
        options: &WildcardAdditionalOptions,
        scope: &Scope,
    ) -> Result<Vec<SelectItem>, Error> {
        let excluded = self.excluded(options);
        if let Some(name) = excluded.iter().find(|name| scope.count(name) == 0) {
            return Err(Error::invalid(format!("No field named {name} among the columns of *")));
        }
        let replacements = options.opt_replace.iter().flat_map(|replace| &replace.items);
        let mut items = Vec::new();
        for source in &scope.sources {
            match source {
                Source::Merged { name, .. } if excluded.contains(name) => {}
                Source::Merged { name, value } => {
                    let replaced =
                        replacements.clone().find(|item| self.name(&item.column_name) == *name);
                    let expr = replaced.map_or(value.as_ref(), |item| &item.expr).clone();
                    // DataFusion allows no column `k` beside one named `t.k`.
                    let is_repeated = scope.count(name) > 1 && is_computed(value);
                    let alias = if is_repeated {
                        format!("{name}_{}", items.len() + 1)
                    } else {
                        name.clone()
                    };
                    items.push(SelectItem::ExprWithAlias { expr, alias: quoted(&alias) });
                }
                Source::Table(table) => {
                    let mut left_out = source.columns().names;
                    left_out.retain(|name| excluded.contains(name));
                    left_out.extend(table.keys.iter().cloned());
                    let name = table.name.as_ref().ok_or_else(|| {
                        Error::invalid("* over USING and this kind of table is not supported: name the columns")
                    })?;
                    items.push(all_columns_but(name, &left_out, options));
                }
            }
        }
        Ok(items)
    }
}

fn all_columns_but(
    table: &str,
    left_out: &[String],
    options: &WildcardAdditionalOptions,
) -> SelectItem {
    let names = left_out.iter().map(|name| ObjectName::from(quoted(name))).collect();
    let options = WildcardAdditionalOptions {
        opt_exclude: Some(ExcludeSelectItem::Multiple(names)).filter(|_| !left_out.is_empty()),
        opt_except: None,
        ..options.clone()
    };
    let table = SelectItemQualifiedWildcardKind::ObjectName(quoted(table).into());
    SelectItem::QualifiedWildcard(table, options)
}
