//! The one setting of brokers, the retention of offsets. It holds for the whole cluster, whichever broker a client names.

use super::configs::{DELETE, SET, source};
use crate::Call;
use crate::errors::of_topics;
use synod_access::{Failure, Refused};
use synod_auth::Need;
use synod_kafka_rules::Error;
use synod_kafka_rules::groups::OffsetRetention;
use synod_kafka_rules::settings::Type;
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::describe_configs::{
    DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsSynonym,
};
use synod_kafka_wire::incremental_alter_configs::AlterableConfig;

/// The source of a value that was set for all brokers.
const SET_FOR_ALL: i8 = 3;

/// The resource without a name stands for what was set for all brokers, so it has no defaults.
pub(super) fn describe(
    call: &Call,
    asked: &DescribeConfigsResource,
    with_synonyms: bool,
) -> Result<Vec<DescribeConfigsResourceResult>, Error> {
    let state = call.access.as_node().reader_now().map_err(failed)?;
    let set = OffsetRetention::read(&state).map_err(|it| failed(Failure::Fatal(it.to_string())))?;
    let default =
        (!asked.resource_name.is_empty()).then(|| call.streams.default_offset_retention());
    let values =
        set.map(|it| (it, SET_FOR_ALL)).into_iter().chain(default.map(|it| (it, source(true))));
    let synonym = |(value, source): (OffsetRetention, i8)| DescribeConfigsSynonym {
        name: OffsetRetention::NAME.to_owned(),
        value: Some(value.to_string()),
        source,
    };
    let synonyms: Vec<_> = values.map(synonym).collect();
    let names = asked.configuration_keys.as_deref().unwrap_or_default();
    let first = synonyms.first().filter(|it| names.is_empty() || names.contains(&it.name)).cloned();
    Ok(Vec::from_iter(first.map(|it| DescribeConfigsResourceResult {
        name: it.name,
        value: it.value,
        config_source: it.source,
        synonyms: if with_synonyms { synonyms } else { Vec::new() },
        config_type: Type::Int as i8,
        documentation: None,
        ..DescribeConfigsResourceResult::default()
    })))
}

pub(super) async fn alter(
    call: &Call,
    configs: &[AlterableConfig],
    only_checks: bool,
) -> Result<(), Error> {
    let access = call.access.about(format!("setting={}", OffsetRetention::NAME));
    access.require_all(&[Need::Root]).await.map_err(failed)?;
    let value = match configs {
        [it] if it.name == OffsetRetention::NAME && it.config_operation == DELETE => None,
        [it] if it.name == OffsetRetention::NAME && it.config_operation == SET => {
            Some(OffsetRetention::parse(it.value.as_deref().unwrap_or_default())?)
        }
        _ => return Err(unchangeable()),
    };
    call.streams.require_version_4(OffsetRetention::NAME)?;
    if only_checks {
        return Ok(());
    }
    let applied = access.propose_needing(&[Need::Root], &OffsetRetention::store(value)).await;
    let refused = |refusal| Error::new(ErrorCode::UNKNOWN_SERVER_ERROR, format!("{refusal:?}"));
    applied.map_err(failed)?.result.map(drop).map_err(refused)
}

/// For a change of anything but topics and this setting.
pub(super) fn unchangeable() -> Error {
    let text = format!(
        "only the settings of topics can be changed, and with IncrementalAlterConfigs the {} of brokers; other settings of \
         nodes are flags of `synod start`",
        OffsetRetention::NAME
    );
    Error::new(ErrorCode::INVALID_REQUEST, text)
}

#[allow(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn failed(failure: Failure) -> Error {
    match failure {
        Failure::Refused(Refused::Denied(_)) => {
            Error::new(ErrorCode::CLUSTER_AUTHORIZATION_FAILED, "this needs the role `root`")
        }
        other => of_topics(&other),
    }
}
