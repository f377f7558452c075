//! The table functions `read_csv`, `read_json`, `read_parquet` and `delta_scan`.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, FunctionArg, FunctionArgExpr, Ident, UnaryOperator, Value,
};

use super::format::Format;
use super::open::open;
use super::request::Request;
use crate::error::Error;
use crate::scope::Scope;

/// Opens the table of a call in FROM. Returns `None` for a function of another name, which is in lower case.
pub(crate) async fn call(
    scope: &Scope,
    session: &SessionContext,
    name: &str,
    arguments: &[FunctionArg],
) -> Result<Option<Arc<dyn TableProvider>>, Error> {
    let format = match name {
        "read_csv" | "read_csv_auto" => Format::Csv,
        "read_json" | "read_json_auto" | "read_ndjson" => Format::Json,
        "read_parquet" | "delta_scan" => Format::Parquet,
        _ => return Ok(None),
    };
    let request = request(format, arguments).map_err(|error| error.about(name))?;
    open(scope, &session.state(), Request { is_delta: name == "delta_scan", ..request }, None)
        .await
        .map(Some)
}

fn request(format: Format, arguments: &[FunctionArg]) -> Result<Request, Error> {
    let Some((FunctionArg::Unnamed(FunctionArgExpr::Expr(files)), options)) =
        arguments.split_first()
    else {
        return Err(Error::invalid("the first argument is a file, as in 's3://BUCKET/KEY'"));
    };
    let mut request =
        Request { locations: values(files)?, format: Some(format), ..Request::default() };
    for option in options {
        let (name, value) = named(option).ok_or_else(|| {
            Error::invalid(format!("{option} is not an option of the form NAME => VALUE"))
        })?;
        for value in values(value)? {
            request.options.set(format, &name.value.to_ascii_lowercase(), &value)?;
        }
    }
    Ok(request)
}

/// Accepts `name => value`, `name := value` and `name = value`.
pub(crate) fn named(argument: &FunctionArg) -> Option<(&Ident, &Expr)> {
    match argument {
        FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. }
        | FunctionArg::ExprNamed {
            name: Expr::Identifier(name),
            arg: FunctionArgExpr::Expr(value),
            ..
        } => Some((name, value)),
        FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::BinaryOp {
            left,
            op: BinaryOperator::Eq,
            right,
        })) => match left.as_ref() {
            Expr::Identifier(name) => Some((name, right)),
            _ => None,
        },
        _ => None,
    }
}

fn values(expression: &Expr) -> Result<Vec<String>, Error> {
    match expression {
        Expr::Array(list) if !list.elem.is_empty() => list.elem.iter().map(value).collect(),
        single => Ok(vec![value(single)?]),
    }
}

fn value(expression: &Expr) -> Result<String, Error> {
    let text = match expression {
        Expr::Value(literal) => match &literal.value {
            Value::Number(..) | Value::Boolean(_) => Some(literal.to_string()),
            other => other.clone().into_string(),
        },
        Expr::Identifier(quoted) if quoted.quote_style.is_some() => Some(quoted.value.clone()),
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => Some(format!("-{}", value(expr)?)),
        // DuckDB's list of columns: {'zip': 'VARCHAR'}.
        Expr::Dictionary(columns) => {
            let columns = columns.iter().map(|column| {
                Ok(format!(
                    "\"{}\" {}",
                    column.key.value.replace('"', "\"\""),
                    value(&column.value)?
                ))
            });
            Some(columns.collect::<Result<Vec<_>, Error>>()?.join(", "))
        }
        _ => None,
    };
    text.ok_or_else(|| {
        Error::invalid(format!("{expression} is not a text in quotes, a number, true or false"))
    })
}

#[cfg(test)]
mod tests {
    use datafusion::sql::sqlparser::ast::TableFactor;
    use datafusion::sql::sqlparser::dialect::GenericDialect;
    use datafusion::sql::sqlparser::parser::Parser;

    use super::super::options::Sample;
    use super::*;

    fn parse(arguments: &str) -> Result<Request, Error> {
        let mut parser = Parser::new(&GenericDialect).try_with_sql(&format!("f({arguments})"));
        match parser.as_mut().unwrap().parse_table_factor().unwrap() {
            TableFactor::Table { args: Some(call), .. } => request(Format::Csv, &call.args),
            other => panic!("{other}"),
        }
    }

    #[test]
    fn options_are_written_as_in_postgresql_or_duckdb() {
        let Request { locations, options, .. } = parse(
            r"['a', 'b'], SEP => '\t', header = false, sample_size := -1, quote => '''',
              nullstr => ['NA', '-'], types => {'Zip code': 'VARCHAR'}",
        )
        .unwrap();
        assert_eq!(locations, ["a", "b"]);
        assert_eq!((options.delimiter, options.quote), (Some(Some(b'\t')), Some(Some(b'\''))));
        assert_eq!((options.header, options.sample), (Some(false), Sample::Everything));
        assert_eq!(options.nulls, ["NA", "-"]);
        assert_eq!(options.types.unwrap(), "\"Zip code\" VARCHAR");
    }

    #[test]
    fn a_wrong_argument_is_named() {
        for (arguments, part) in [
            ("", "first argument"),
            ("[]", "[] is not"),
            ("'a', ';'", "NAME => VALUE"),
            ("'a', separator => ';'", "delimiter"),
            ("'a', delimiter => '§'", "ASCII"),
            ("'a', encoding => 'klingon'", "klingon"),
        ] {
            let error = parse(arguments).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
    }
}
