//! `DescribeConfigs`, `AlterConfigs` and `IncrementalAlterConfigs`.

use super::brokers;
use super::duplicates::Duplicates;
use crate::Call;
use crate::errors::{fields, of_topics};
use crate::groups::{self, GROUP_RESOURCE};
use std::collections::BTreeSet;
use synod_auth::TopicUse;
use synod_kafka_rules::Error;
use synod_kafka_rules::feed::Feed;
use synod_kafka_rules::settings::{Setting, Settings};
use synod_kafka_rules::topics::{Topic, check_name};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::alter_configs::{self as whole, AlterConfigsRequest, AlterConfigsResponse};
use synod_kafka_wire::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsResponse, DescribeConfigsResult, DescribeConfigsSynonym,
};
use synod_kafka_wire::incremental_alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};

/// The types of resources that have settings here. Tools also ask for those of others, and get none.
pub(crate) const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// The operations on a setting.
pub(super) const SET: i8 = 0;
pub(super) const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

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
    let mut seen = BTreeSet::new();
    for asked in request.resources {
        // Duplicates in the request must not enlarge the response.
        let keys = asked.configuration_keys.clone().unwrap_or_default();
        if !seen.insert((asked.resource_type, asked.resource_name.clone(), keys)) {
            continue;
        }
        let configs = async {
            match asked.resource_type {
                TOPIC => {}
                BROKER => return brokers::describe(call, &asked, request.include_synonyms),
                GROUP_RESOURCE => return groups::describe_settings(call, &asked).await,
                _ => return Ok(Vec::new()),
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
        config_type: setting.value_type() as i8,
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
    let names = request.resources.iter().map(|it| (it.resource_type, it.resource_name.clone()));
    let duplicates = Duplicates::among(names);
    for asked in request.resources {
        let AlterConfigsResource { resource_type, resource_name, configs } = asked;
        let edit = |settings: &mut Settings| {
            check_entries(
                configs
                    .iter()
                    .map(|it| (&*it.name, it.value.is_some() || it.config_operation == DELETE)),
            )?;
            configs.iter().try_for_each(|it| change(settings, it))
        };
        let altering = async {
            match resource_type {
                BROKER => brokers::alter(call, &configs, request.validate_only).await,
                GROUP_RESOURCE => {
                    alter_group(call, &resource_name, &configs, request.validate_only).await
                }
                _ => alter(call, (resource_type, &resource_name), request.validate_only, edit)
                    .await
                    .map(drop),
            }
        };
        let altered = duplicates.refuse_or(&(resource_type, resource_name.clone()), altering).await;
        let (error_code, error_message) = fields(&altered);
        response.responses.push(AlterConfigsResourceResponse {
            error_code,
            error_message,
            resource_type,
            resource_name,
        });
    }
    response
}

/// The settings that the request does not name return to their defaults.
pub(crate) async fn replace_configs(
    call: &Call,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let mut response = AlterConfigsResponse::default();
    let names = request.resources.iter().map(|it| (it.resource_type, it.resource_name.clone()));
    let duplicates = Duplicates::among(names);
    for asked in request.resources {
        let whole::AlterConfigsResource { resource_type, resource_name, configs } = asked;
        let edit = |settings: &mut Settings| {
            check_entries(configs.iter().map(|it| (&*it.name, it.value.is_some())))?;
            *settings = Settings::default();
            configs.iter().try_for_each(|it| settings.set(&it.name, it.value.as_deref()))
        };
        let altering = alter(call, (resource_type, &resource_name), request.validate_only, edit);
        let altered = duplicates.refuse_or(&(resource_type, resource_name.clone()), altering).await;
        let (error_code, error_message) = fields(&altered);
        response.responses.push(whole::AlterConfigsResourceResponse {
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
    (resource_type, name): (i8, &str),
    only_checks: bool,
    edit: impl Fn(&mut Settings) -> Result<(), Error> + Sync,
) -> Result<Topic, Error> {
    if resource_type != TOPIC {
        return Err(brokers::unchangeable());
    }
    check_name(name)?;
    call.streams
        .change_topic(&call.access, (name, TopicUse::Manage), &|topics, _| {
            let before = topics.existing(name)?;
            before.check_no_stream()?;
            let mut topic = Topic::clone(before);
            edit(&mut topic.settings)?;
            topic.settings.check()?;
            check_late_compaction(before, &topic.settings)?;
            let command = (!only_checks).then(|| topics.store(&topic));
            Ok((topic, command))
        })
        .await
}

async fn alter_group(
    call: &Call,
    group: &str,
    configs: &[AlterableConfig],
    only_checks: bool,
) -> Result<(), Error> {
    let is_deletion = |config: &AlterableConfig| config.config_operation == DELETE;
    check_entries(configs.iter().map(|it| (&*it.name, it.value.is_some() || is_deletion(it))))?;
    if !configs.iter().all(|it| it.config_operation == SET || is_deletion(it)) {
        return Err(Error::new(ErrorCode::INVALID_CONFIG, "the settings of a group are no lists"));
    }
    let values =
        configs.iter().map(|it| (&*it.name, it.value.as_deref().filter(|_| !is_deletion(it))));
    groups::alter_settings(call, group, &values.collect::<Vec<_>>(), only_checks).await
}

/// A compacted feed equals its source, which one that has left out tombstones so far would not.
fn check_late_compaction(topic: &Topic, wanted: &Settings) -> Result<(), Error> {
    let begins_compaction = wanted.compacts() && !topic.settings.compacts();
    if !begins_compaction || !topic.feed.as_ref().is_some_and(Feed::depends_on_compaction) {
        return Ok(());
    }
    let text = format!(
        "the feed '{}' cannot become compacted, because it has no tombstones for what was deleted so far: create \
         another one with `synod topic create NAME --follow SOURCE --snapshot --config cleanup.policy=compact`",
        topic.name
    );
    Err(Error::new(ErrorCode::INVALID_CONFIG, text))
}

/// Takes each name of a request, and whether it has the value that it needs.
fn check_entries<'a>(entries: impl Iterator<Item = (&'a str, bool)>) -> Result<(), Error> {
    let mut seen = BTreeSet::new();
    for (name, has_value) in entries {
        if !has_value || !seen.insert(name) {
            let problem = if has_value { "is named twice" } else { "has no value" };
            return Err(Error::new(
                ErrorCode::INVALID_REQUEST,
                format!("the setting {name:.64} {problem}"),
            ));
        }
    }
    Ok(())
}

fn change(settings: &mut Settings, config: &AlterableConfig) -> Result<(), Error> {
    let (name, value) = (&config.name, config.value.as_deref().unwrap_or_default());
    match config.config_operation {
        SET => settings.set(name, Some(value)),
        DELETE => settings.set(name, None),
        APPEND => settings.change_list(name, value, true),
        SUBTRACT => settings.change_list(name, value, false),
        other => Err(Error::new(
            ErrorCode::INVALID_REQUEST,
            format!("{other} is no operation on a setting"),
        )),
    }
}
