//! The operators and functions of the types in [`crate::json`].
//!
//! `planner.rs` plans the operators, and `typing.rs` the casts, comparisons and quoted literals. `corrections/json.rs` makes sorts,
//! groups and joins compare by value. All of them call the functions of `functions.rs`, whose code is in the other modules.

mod builders;
mod call;
mod conversion;
mod documents;
mod functions;
mod guards;
mod paths;
mod planner;
mod typing;

use std::sync::Arc;

use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};

pub(super) use self::functions::Internal;
pub(crate) use self::planner::{COLUMN_OR_ELSE, WITH_TYPES};
pub(super) use self::planner::{Planner, WithJson};
pub(super) use self::typing::{Types, cast_to, kind_in, may_have_json};

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    for function in functions::all() {
        state.register_udf(Arc::new(function))?;
    }
    Ok(())
}
