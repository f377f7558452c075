//! The settings of brokers. Clients can change only the retention of offsets, which holds for the whole cluster.

use super::configs::{DELETE, SET, source};
use super::log_dirs::LOG_DIRECTORY;
use crate::Call;
use crate::errors::of_topics;
use crate::metadata::{own_id, replica_bounds};
use synod_access::{Failure, Refused};
use synod_auth::Need;
use synod_kafka_rules::Error;
use synod_kafka_rules::groups::OffsetRetention;
use synod_kafka_rules::limits::TRANSACTIONAL_ID_IDLE_MS;
use synod_kafka_rules::settings::{SETTINGS, Type};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::describe_configs::{
    DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsSynonym,
};
use synod_kafka_wire::incremental_alter_configs::AlterableConfig;

/// The source of a value that was set for all brokers.
const SET_FOR_ALL: i8 = 3;

/// The source of a value that a node has had since its start.
const STATIC: i8 = 4;

/// A setting with its values and their sources, of which the first counts.
type Described = (&'static str, Type, Vec<(String, i8)>);

/// The resource without a name stands for what was set for all brokers, so it has no defaults. As in Kafka, a node knows only its
/// own flags.
pub(super) fn describe(
    call: &Call,
    asked: &DescribeConfigsResource,
    with_synonyms: bool,
) -> Result<Vec<DescribeConfigsResourceResult>, Error> {
    let state = call.access.as_node().reader_now().map_err(failed)?;
    let set = OffsetRetention::read(&state).map_err(|it| failed(Failure::Fatal(it.to_string())))?;
    let is_named = !asked.resource_name.is_empty();
    let default = is_named.then(|| (OffsetRetention::WEEK, source(true)));
    let values = set.map(|it| (it, SET_FOR_ALL)).into_iter().chain(default);
    let values = values.map(|(value, source)| (value.to_string(), source)).collect();
    let id = own_id(call, &call.streams.brokers().unwrap_or_default()).to_string();
    let mut all = if asked.resource_name == id { read_only(call, id) } else { Vec::new() };
    all.push((OffsetRetention::NAME, Type::Int, values));
    let names = asked.configuration_keys.as_deref().unwrap_or_default();
    all.retain(|(name, ..)| names.is_empty() || names.iter().any(|it| it == name));
    Ok(all.into_iter().filter_map(|it| result(it, with_synonyms)).collect())
}

/// What applications and consoles ask a broker for.
fn read_only(call: &Call, id: String) -> Vec<Described> {
    let (options, replicas) =
        (call.streams.options(), replica_bounds(call).default_factor().to_string());
    let own = [
        ("auto.create.topics.enable", Type::Boolean, options.auto_create_topics.to_string()),
        ("broker.id", Type::Int, id.clone()),
        ("default.replication.factor", Type::Int, replicas.clone()),
        ("delete.topic.enable", Type::Boolean, true.to_string()),
        // The release whose versions of calls are offered. Consoles assume 1.0 without it.
        ("inter.broker.protocol.version", Type::String, "3.2".to_owned()),
        ("log.dirs", Type::List, LOG_DIRECTORY.to_owned()),
        ("node.id", Type::Int, id),
        ("num.partitions", Type::Int, options.num_partitions.to_string()),
        ("offsets.topic.replication.factor", Type::Int, replicas),
        ("transaction.max.timeout.ms", Type::Int, options.transaction_timeout_ms_max.to_string()),
        ("transactional.id.expiration.ms", Type::Int, TRANSACTIONAL_ID_IDLE_MS.to_string()),
    ];
    let own = own.map(|(name, kind, value)| (name, kind, vec![(value, STATIC)]));
    let defaults = SETTINGS.iter().filter_map(|it| {
        Some((it.broker_name()?, it.value_type(), vec![(it.default.to_owned(), source(true))]))
    });
    own.into_iter().chain(defaults).collect()
}

fn result(
    (name, kind, values): Described,
    with_synonyms: bool,
) -> Option<DescribeConfigsResourceResult> {
    let (value, config_source) = values.first()?.clone();
    let synonym = |(value, source)| DescribeConfigsSynonym {
        name: name.to_owned(),
        value: Some(value),
        source,
    };
    Some(DescribeConfigsResourceResult {
        name: name.to_owned(),
        value: Some(value),
        read_only: name != OffsetRetention::NAME,
        config_source,
        synonyms: values.into_iter().filter(|_| with_synonyms).map(synonym).collect(),
        config_type: kind as i8,
        documentation: None,
        is_sensitive: false,
    })
}

pub(super) async fn alter(
    call: &Call,
    configs: &[AlterableConfig],
    only_checks: bool,
) -> Result<(), Error> {
    // As in Kafka, any setting can be reset. `kafka-reassign-partitions --verify` resets the throttles of replication.
    let has_effect = |config: &&AlterableConfig| {
        config.name == OffsetRetention::NAME || config.config_operation != DELETE
    };
    let changes: Vec<_> = configs.iter().filter(has_effect).collect();
    if changes.is_empty() {
        return Ok(());
    }
    let access = call.access.about(format!("setting={}", OffsetRetention::NAME));
    access.require_all(&[Need::Root]).await.map_err(failed)?;
    let value = match changes[..] {
        [it] if it.name == OffsetRetention::NAME && it.config_operation == DELETE => None,
        [it] if it.name == OffsetRetention::NAME && it.config_operation == SET => {
            Some(OffsetRetention::parse(it.value.as_deref().unwrap_or_default())?)
        }
        _ => return Err(unchangeable()),
    };
    if only_checks {
        return Ok(());
    }
    let applied = access.propose_needing(&[Need::Root], &OffsetRetention::store(value)).await;
    let refused = |refusal| {
        Error::new(ErrorCode::UNKNOWN_SERVER_ERROR, format!("the change was refused: {refusal}"))
    };
    applied.map_err(failed)?.result.map(drop).map_err(refused)
}

/// For a change of anything but topics and this setting.
pub(super) fn unchangeable() -> Error {
    let text = format!(
        "only the settings of topics can be changed, and with IncrementalAlterConfigs those of consumer groups and the {} of \
         brokers; other settings of nodes are flags of `synod start`, such as --kafka-transaction-max-timeout, \
         which `synod config set` sets for all",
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
