//! The operations about the service itself, which tools call to find out whether it works.

use crate::error::Result;
use crate::service::Call;
use serde::Deserialize;
use serde_json::{Value, json};
use synod_items::invalid;

/// DynamoDB's default quota of capacity units for one table. Synod enforces none.
const TABLE_UNITS: u32 = 40_000;

/// DynamoDB's default quota of capacity units for all tables.
const ACCOUNT_UNITS: u32 = 80_000;

/// For how long a client may use the endpoint without asking again: a day, as in DynamoDB.
const ENDPOINT_KEPT_MINUTES: u32 = 24 * 60;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoParameters {}

pub(crate) async fn describe_limits(_: &Call<'_>, _: NoParameters) -> Result<Value> {
    Ok(json!({
        "AccountMaxReadCapacityUnits": ACCOUNT_UNITS, "AccountMaxWriteCapacityUnits": ACCOUNT_UNITS,
        "TableMaxReadCapacityUnits": TABLE_UNITS, "TableMaxWriteCapacityUnits": TABLE_UNITS,
    }))
}

/// Names the address that the client has used, which may be that of a load balancer or a published port.
pub(crate) async fn describe_endpoints(call: &Call<'_>, _: NoParameters) -> Result<Value> {
    let address = call.host.ok_or_else(|| invalid!("DescribeEndpoints needs a Host header"))?;
    let endpoint = json!({ "Address": address, "CachePeriodInMinutes": ENDPOINT_KEPT_MINUTES });
    Ok(json!({ "Endpoints": [endpoint] }))
}
