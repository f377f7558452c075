//! Finds the types of the parameters that a client has left open.
//!
//! As in PostgreSQL, the first place that demands a type decides, and a parameter without such a place is text.
//!
//! 1. `syntax.rs` reads the types that the text itself gives, as in `LIMIT $1`, and puts a marker in place of each parameter.
//! 2. DataFusion plans the statement. A marker has the type of NULL, which fits nearly everywhere.
//! 3. `inference.rs` gives each marker in the plan the type of the values beside it.
//!
//! The port then replaces each parameter by a value of its type, so no plan that runs has a parameter or a marker.

mod functions;
mod inference;
mod marker;
mod operators;
pub(super) mod stand_ins;
mod syntax;

use std::collections::BTreeMap;

use datafusion::arrow::datatypes::Schema;
use datafusion::sql::parser::Statement;
use pgwire::api::Type;

use super::types::postgres_type;
use crate::error::Error;
use crate::sql::session::Session;
use crate::sql::syntax::standard;
use crate::wire::PostgresStatement;

/// The types of parameters, by their numbers.
type Types = BTreeMap<usize, Type>;

/// Whether a client asks for the types of parameters.
pub(in crate::sql) fn are_open(client: &PostgresStatement) -> bool {
    client.describes && client.parameters.iter().any(String::is_empty)
}

/// Returns a schema without columns, whose metadata has the OID of each parameter's type.
pub(in crate::sql) async fn describe(
    session: &mut Session,
    text: &str,
    client: &PostgresStatement,
) -> Result<Schema, Error> {
    let mut statement = super::parse(text, client)?;
    let Some(query) = standard(&mut statement) else { return Ok(Schema::empty()) };
    let written = syntax::mark(query, &session.context.state());

    let mut types = written.at_later_use;
    match planned_types(session, statement, client).await {
        Ok(planned) => types.extend(planned),
        // A call such as items($1) can be planned only with its value. A real fault shows again when the statement runs.
        Err(error) if error.is_invalid() => {}
        Err(error) => return Err(error),
    }
    types.extend(written.at_first_use);

    let oids = types.iter().map(|(number, of)| (format!("${number}"), of.oid().to_string()));
    Ok(Schema::empty().with_metadata(oids.collect()))
}

async fn planned_types(
    session: &mut Session,
    mut statement: Statement,
    client: &PostgresStatement,
) -> Result<Types, Error> {
    session.infers_parameters = true;
    super::insert_stand_ins(session, &mut statement, client)?;
    session.context.register_udf(marker::function());
    operators::register(&session.context);
    let plan = session.plan(statement).await?;
    let inferred = inference::infer(&plan).map_err(Error::of_planning)?;
    Ok(inferred.iter().map(|(number, of)| (*number, postgres_type(of))).collect())
}
