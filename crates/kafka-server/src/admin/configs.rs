//! `DescribeConfigs` and `IncrementalAlterConfigs`.

use crate::Call;
use crate::errors::{fields, of_topics};
use synod_auth::TopicUse;
use synod_kafka::Error;
use synod_kafka::settings::{Setting, Settings, Values};
use synod_kafka::topics::{Topic, check_name};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsResponse, DescribeConfigsResult, DescribeConfigsSynonym,
};
use synod_kafka_wire::incremental_alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};

/// The type of resource that has settings here. Tools also ask for those of brokers, and get none.
const TOPIC: i8 = 2;

/// The operations on a setting. The others append to a list, or remove from it.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// Where a value comes from: the default, or the topic.
pub(super) fn source(is_default: bool) -> i8 {
    if is_default { 5 } else { 1 }
}

pub(crate) async fn describe_configs(
    call: &Call,
    request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let mut response = DescribeConfigsResponse::default();
    let topics = call.streams.current_topics().await.map_err(|failure| of_topics(&failure));
    for asked in request.resources {
        let configs = async {
            if asked.resource_type != TOPIC {
                return Ok(Vec::new());
            }
            Call::require(&call.access, &asked.resource_name, TopicUse::See).await?;
            check_name(&asked.resource_name)?;
            Ok(describe(
                topics.clone()?.existing(&asked.resource_name)?,
                &asked,
                request.include_synonyms,
            ))
        };
        let configs = configs.await;
        let (error_code, error_message) = fields(&configs);
        let DescribeConfigsResource { resource_type, resource_name, .. } = asked;
        let configs = configs.unwrap_or_default();
        response.results.push(DescribeConfigsResult {
            error_code,
            error_message,
            resource_type,
            resource_name,
            configs,
        });
    }
    response
}

fn describe(
    topic: &Topic,
    asked: &DescribeConfigsResource,
    with_synonyms: bool,
) -> Vec<DescribeConfigsResourceResult> {
    let names = asked.configuration_keys.as_deref().unwrap_or_default();
    let wanted = topic
        .settings
        .iter()
        .filter(|(it, ..)| names.is_empty() || names.iter().any(|name| name == it.name));
    let described = wanted.map(|(setting, value, is_default)| DescribeConfigsResourceResult {
        name: setting.name.to_owned(),
        value: Some(value.to_owned()),
        config_source: source(is_default),
        synonyms: if with_synonyms { synonyms(setting, value, is_default) } else { Vec::new() },
        // Kafka's numbers for a long, a string and a double.
        config_type: match setting.values {
            Values::Number(..) => 5,
            Values::Word(_) => 2,
            Values::Ratio => 6,
        },
        documentation: None,
        ..DescribeConfigsResourceResult::default()
    });
    described.collect()
}

fn synonyms(setting: &Setting, value: &str, is_default: bool) -> Vec<DescribeConfigsSynonym> {
    let own = (!is_default).then_some((setting.name, value, false));
    let default = (!setting.synonym.is_empty()).then_some((setting.synonym, setting.default, true));
    let synonym = |(name, value, is_default): (&str, &str, bool)| DescribeConfigsSynonym {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        source: source(is_default),
    };
    own.into_iter().chain(default).map(synonym).collect()
}

pub(crate) async fn alter_configs(
    call: &Call,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let mut response = IncrementalAlterConfigsResponse::default();
    for asked in request.resources {
        let (error_code, error_message) = fields(&alter(call, &asked, request.validate_only).await);
        let AlterConfigsResource { resource_type, resource_name, .. } = asked;
        response.responses.push(AlterConfigsResourceResponse {
            error_code,
            error_message,
            resource_type,
            resource_name,
        });
    }
    response
}

async fn alter(
    call: &Call,
    asked: &AlterConfigsResource,
    only_checks: bool,
) -> Result<Topic, Error> {
    if asked.resource_type != TOPIC {
        let text = "only topics have settings that can be changed; those of nodes are flags of `synod start`";
        return Err(Error::new(ErrorCode::INVALID_REQUEST, text));
    }
    let name = &asked.resource_name;
    call.streams
        .change_topic(&call.access, (name, TopicUse::Manage), &|topics, _| {
            let mut topic = Topic::clone(topics.existing(name)?);
            asked.configs.iter().try_for_each(|config| change(&mut topic.settings, config))?;
            let command = (!only_checks).then(|| topics.store(&topic));
            Ok((topic, command))
        })
        .await
}

fn change(settings: &mut Settings, config: &AlterableConfig) -> Result<(), Error> {
    match config.config_operation {
        SET => settings.set(&config.name, Some(config.value.as_deref().unwrap_or_default())),
        DELETE => settings.set(&config.name, None),
        _ => {
            Err(Error::new(ErrorCode::INVALID_CONFIG, "no setting is a list: set it, or delete it"))
        }
    }
}
