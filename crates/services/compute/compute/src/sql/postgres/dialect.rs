//! Rewrites the names, types and functions of PostgreSQL that DataFusion lacks.

use std::ops::ControlFlow::{self, Break, Continue};

use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::{
    Array, ArrayElemTypeDef, BinaryOperator, DataType, ExactNumberInfo, Expr, FunctionArg,
    FunctionArgExpr, FunctionArguments, Ident, ObjectName, Query, Select, Statement, TableAlias,
    TableAliasColumnDef, TableFactor, UnaryOperator, Value, VisitorMut, visit_expressions_mut,
};
use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::parser::Parser;

use super::catalog::{self, Needs};
use super::templates::{call_with, expression_with, parsed};
use super::{catalog_conditions, catalog_queries, format, from_functions, recursion};
use crate::error::Error;
use crate::sql::series;
use crate::sql::syntax::{folded, parts_of, rewrite_bounded, take};
use crate::text::array_items;

/// Functions, and the expression that each stands for. `$1` is the first argument, and `catalog.rs` has `pg_lookup`.
const FUNCTIONS: [(&[&str], &str); 23] = [
    (&["current_catalog", "current_database"], "pg_lookup('setting', 'database')"),
    (
        &["current_role", "current_user", "session_user", "user"],
        "pg_lookup('setting', 'session_authorization')",
    ),
    (&["current_schema"], "'public'"),
    (
        &["current_schemas"],
        "CASE WHEN $1 THEN ARRAY['pg_catalog', 'public'] ELSE ARRAY['public'] END",
    ),
    (&["current_setting"], "pg_lookup('setting', lower($1))"),
    (&["localtimestamp"], "now()::timestamp"),
    (&["pg_advisory_unlock_all"], "''"),
    (&["pg_backend_pid"], "pg_lookup('setting', 'backend_pid')::int"),
    (&["pg_encoding_to_char"], "'UTF8'"),
    (&["pg_get_userbyid"], "pg_lookup('role name', $1::text)"),
    (&["pg_get_viewdef"], "pg_lookup('view', $1::text)"),
    (&["pg_is_in_recovery", "pg_is_other_temp_schema"], "false"),
    (&["pg_my_temp_schema"], "0"),
    (&["sign"], "signum($1)"),
    (&["statement_timestamp"], "now()"),
    (&["to_regclass"], "pg_lookup('regclass', $1::text)::int"),
    (&["to_regtype"], "pg_lookup('regtype', $1::text)::int"),
    (&["version"], "'PostgreSQL ' || pg_lookup('setting', 'server_version') || ' (Synod)'"),
    (&["pg_function_is_visible", "pg_table_is_visible", "pg_type_is_visible"], "true"),
    // Rights are on files, topics and keys, and a query checks them.
    (
        &[
            "has_any_column_privilege",
            "has_column_privilege",
            "has_database_privilege",
            "has_schema_privilege",
            "has_table_privilege",
        ],
        "$last ~* 'select|usage|connect'",
    ),
    // There are no comments, defaults, constraints, indexes or sequences.
    (
        &["col_description", "obj_description", "shobj_description", "pg_tablespace_location"],
        "NULL::text",
    ),
    (
        &[
            "pg_get_constraintdef",
            "pg_get_expr",
            "pg_get_indexdef",
            "pg_get_partkeydef",
            "pg_get_serial_sequence",
        ],
        "NULL::text",
    ),
    (
        &[
            "pg_database_size",
            "pg_relation_size",
            "pg_size_pretty",
            "pg_table_size",
            "pg_total_relation_size",
        ],
        "NULL::bigint",
    ),
];

/// Returns what the rewritten statement needs of the catalog.
pub(in crate::sql) fn rewrite(
    statement: &mut Statement,
    context: &SessionContext,
) -> Result<Needs, Error> {
    _ = visit_expressions_mut(statement, unqualify_operator);
    let mut rewriter = Rewriter { context, needs: Needs::default() };
    rewrite_bounded(statement, &mut rewriter)?;
    Ok(rewriter.needs)
}

struct Rewriter<'a> {
    context: &'a SessionContext,
    needs: Needs,
}

impl VisitorMut for Rewriter<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        catalog_queries::drop_empty(query, self.context);
        catalog_conditions::rewrite_order(query);
        self.needs.has_functions |= recursion::count_steps(query);
        Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        catalog_conditions::rewrite_select(select);
        self.needs.described.extend(catalog_queries::described_tables(select));
        Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        let TableFactor::Table { name, alias, args, .. } = factor else { return Continue(()) };
        drop_database(name);
        if let Some(table) = catalog::table_named(name) {
            let own = Ident::new(parts_of(name).pop().unwrap_or_default());
            alias.get_or_insert(TableAlias {
                explicit: true,
                name: own,
                columns: Vec::new(),
                at: None,
            });
            (*name, *args) =
                (vec![Ident::new(catalog::SCHEMA), Ident::with_quote('"', &table)].into(), None);
            self.needs.tables.insert(table);
        } else if args.is_some() {
            unqualify(name);
            if let Some(alias) = alias.as_mut().filter(|it| {
                it.columns.is_empty() && series::FUNCTIONS.contains(&&*parts_of(name).join("."))
            }) {
                alias
                    .columns
                    .push(TableAliasColumnDef { name: alias.name.clone(), data_type: None });
            }
            from_functions::replace(factor, self.context, is_added);
        }
        Continue(())
    }

    fn pre_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<Error> {
        drop_database(name);
        Continue(())
    }

    fn pre_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Error> {
        catalog_queries::simplify_subquery(expression, self.context);
        read_literal(expression).map_or_else(Break, Continue)?;
        if let Expr::Cast { expr, data_type, .. } = expression
            && let Expr::Cast { expr: oid, data_type: alias, .. } = &mut **expr
            && known_type(data_type).as_ref().unwrap_or(data_type) == &DataType::Text
            && let Some(kind) = oid_alias(alias)
        {
            *expression = self.expand(
                &format!("pg_lookup('{kind} name', pg_lookup('{kind}', $1::text))"),
                vec![take(oid)],
            );
        }
        Continue(())
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Error> {
        match expression {
            Expr::UnaryOp { op, expr } => {
                if let Some(template) = prefix_operator(*op) {
                    *expression = expression_with(template, vec![take(expr)]);
                }
            }
            Expr::Identifier(name)
                if name.quote_style.is_none() && folded(name) == "current_schema" =>
            {
                *expression = self.expand("'public'", Vec::new())
            }
            Expr::CompoundIdentifier(parts) => drop_schema(parts),
            Expr::Collate { expr, collation } => match parts_of(collation).pop().as_deref() {
                Some("default" | "C" | "POSIX") => *expression = take(expr),
                _ => {
                    return Break(Error::invalid(format!(
                        "COLLATE {collation} is not supported: text is ordered by its bytes"
                    )));
                }
            },
            Expr::Cast { expr, data_type: DataType::Uuid, .. } => {
                let template = r"regexp_replace(lower(replace($1::text, '-', '')), '^(.{8})(.{4})(.{4})(.{4})(.{12})$', '\1-\2-\3-\4-\5')";
                *expression = self.expand(template, vec![take(expr)]);
            }
            Expr::Cast { expr, data_type, .. } => match oid_alias(data_type) {
                Some(kind) => {
                    *expression = self
                        .expand(&format!("pg_lookup('{kind}', $1::text)::int"), vec![take(expr)])
                }
                None => *data_type = known_type(data_type).unwrap_or_else(|| data_type.clone()),
            },
            Expr::Function(call) => {
                unqualify(&mut call.name);
                let name = parts_of(&call.name).join(".");
                self.needs.has_functions |= catalog::FUNCTIONS.contains(&&*name);
                if let Some((_, template)) = FUNCTIONS.iter().find(|it| it.0.contains(&&*name)) {
                    *expression = self.expand(template, arguments_of(&mut call.args));
                } else if name == "format" {
                    let formatted = self.format(&arguments_of(&mut call.args));
                    *expression = formatted.map_or_else(Break, Continue)?;
                }
            }
            _ => {}
        }
        Continue(())
    }
}

impl Rewriter<'_> {
    fn expand(&mut self, template: &str, arguments: Vec<Expr>) -> Expr {
        self.needs.has_functions = true;
        self.needs.has_views |= template.contains("'view'");
        self.needs.has_relations |=
            template.contains("pg_lookup") && !template.contains("'setting'");
        expression_with(template, arguments)
    }

    fn format(&mut self, arguments: &[Expr]) -> Result<Expr, Error> {
        let parts = format::parts(arguments, |template, value| self.expand(template, vec![value]))?;
        Ok(call_with(
            "concat",
            parts.into_iter().map(|part| FunctionArg::Unnamed(part.into())).collect(),
        ))
    }
}

/// Every name of a database stands for the cluster.
pub(in crate::sql) fn drop_database(name: &mut ObjectName) {
    // This name keeps the engine's own `information_schema` within reach.
    if matches!(&parts_of(name)[..], [database, _, _] if database != "datafusion") {
        name.0.remove(0);
    }
}

/// Turns `[database.]schema.table.column` into `table.column`.
fn drop_schema(parts: &mut Vec<Ident>) {
    let Some(position) = parts.len().checked_sub(3).filter(|position| *position <= 1) else {
        return;
    };
    if [catalog::SCHEMA, "information_schema", "public"].contains(&&*folded(&parts[position])) {
        parts.drain(..=position);
    }
}

/// The expression for a prefix operator that DataFusion lacks.
fn prefix_operator(operator: UnaryOperator) -> Option<&'static str> {
    match operator {
        UnaryOperator::BitwiseNot => Some("($1 # (-1)::smallint)"),
        UnaryOperator::PGAbs => Some("abs($1)"),
        UnaryOperator::PGCubeRoot => Some("cbrt($1::float8)"),
        UnaryOperator::PGSquareRoot => Some("sqrt($1::float8)"),
        _ => None,
    }
}

/// Whether this module or the catalog adds a function.
fn is_added(function: &str) -> bool {
    function == "format"
        || catalog::FUNCTIONS.contains(&function)
        || FUNCTIONS.iter().any(|(names, _)| names.contains(&function))
}

/// Reads a text that stands for an array or for bytes. DataFusion would take it for one item, or for its own bytes.
fn read_literal(expression: &mut Expr) -> Result<(), Error> {
    let (operand, is_array) = match expression {
        Expr::Cast { expr, data_type: DataType::Bytea, .. } => (expr, false),
        Expr::Cast { expr, data_type: DataType::Array(_), .. }
        | Expr::AnyOp { right: expr, .. }
        | Expr::AllOp { right: expr, .. } => (expr, true),
        _ => return Ok(()),
    };
    let Some(text) =
        (if let Expr::Value(it) = &**operand { it.value.clone().into_string() } else { None })
    else {
        return Ok(());
    };
    if is_array {
        let items = array_items(text.as_bytes()).ok_or_else(|| {
            Error::invalid(format!("the array '{text:.60}' is not supported: write ARRAY[...]"))
        })?;
        let item = |it: Option<Vec<u8>>| {
            Expr::value(it.map_or(Value::Null, |it| {
                Value::SingleQuotedString(String::from_utf8_lossy(&it).into())
            }))
        };
        **operand = Expr::Array(Array { elem: items.into_iter().map(item).collect(), named: true });
    } else if let Some(digits) = text.strip_prefix("\\x") {
        **operand = Expr::value(Value::HexStringLiteral(digits.to_owned()));
    }
    Ok(())
}

/// Turns `a OPERATOR(pg_catalog.=) b` into `a = b`.
fn unqualify_operator(expression: &mut Expr) -> ControlFlow<()> {
    if let Expr::BinaryOp { op, .. } = expression
        && let BinaryOperator::PGCustomBinaryOperator(parts) = op
        && let Some(sign) = parts.last().filter(|it| it.len() <= 4)
        && let Some(Expr::BinaryOp { op: plain, .. }) = parsed(&format!("a {sign} b"))
    {
        *op = plain;
    }
    Continue(())
}

fn arguments_of(arguments: &mut FunctionArguments) -> Vec<Expr> {
    let FunctionArguments::List(list) = arguments else { return Vec::new() };
    let plain = list.args.iter_mut().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(take(value)),
        _ => None,
    });
    plain.collect()
}

fn unqualify(name: &mut ObjectName) {
    if matches!(&parts_of(name)[..], [schema, _] if schema == catalog::SCHEMA) {
        name.0.remove(0);
    }
}

/// The name of a type whose values are OIDs that are written as names.
fn oid_alias(data_type: &DataType) -> Option<&'static str> {
    let name = data_type.to_string().to_lowercase();
    ["regclass", "regnamespace", "regtype"]
        .into_iter()
        .find(|it| name.rsplit('.').next() == Some(it))
}

/// What stands for a type that DataFusion does not know by this name.
pub(super) fn known_type(data_type: &DataType) -> Option<DataType> {
    match data_type {
        DataType::Uuid | DataType::CharacterVarying(None) => Some(DataType::Text),
        DataType::Float(ExactNumberInfo::None) => Some(DataType::DoublePrecision),
        DataType::Array(ArrayElemTypeDef::SquareBracket(item, _)) => {
            Some(DataType::Array(ArrayElemTypeDef::SquareBracket(known_type(item)?.into(), None)))
        }
        DataType::Custom(name, modifiers) if modifiers.is_empty() => {
            match &*parts_of(name).pop()? {
                "bpchar" | "char" | "name" | "regproc" => Some(DataType::Text),
                "oid" => Some(DataType::Int(None)),
                plain if plain.chars().all(char::is_alphanumeric) => {
                    Parser::new(&PostgreSqlDialect {})
                        .try_with_sql(plain)
                        .ok()?
                        .parse_data_type()
                        .ok()
                }
                _ => None,
            }
        }
        _ => None,
    }
}
