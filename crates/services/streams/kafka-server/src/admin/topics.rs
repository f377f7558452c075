//! `CreateTopics`, `DeleteTopics` and `CreatePartitions`.

use super::configs::source;
use super::duplicates::Duplicates;
use crate::Call;
use crate::errors::{fields, of_topics};
use crate::metadata::replica_bounds;
use crate::topic_changes::NewTopic;
use std::collections::BTreeMap;
use synod_auth::TopicUse;
use synod_consensus::GroupId;
use synod_kafka_rules::Error;
use synod_kafka_rules::replicas::{Replicas, invalid_assignment};
use synod_kafka_rules::settings::Settings;
use synod_kafka_rules::topics::{Topic, Topics};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
    CreatePartitionsTopicResult,
};
use synod_kafka_wire::create_topics::{
    CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, CreateTopicsRequest,
    CreateTopicsResponse,
};
use synod_kafka_wire::delete_topics::{
    DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
};
use synod_partitions::TopicId;

/// Asks for the default number of partitions or replicas.
const DEFAULT: i16 = -1;

pub(crate) async fn create_topics(
    call: &Call,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let mut response = CreateTopicsResponse::default();
    let mut counts = BTreeMap::<String, usize>::new();
    for asked in &request.topics {
        *counts.entry(asked.name.clone()).or_default() += 1;
    }
    for asked in request.topics {
        let created = match counts.remove(&asked.name) {
            Some(1) => {
                let name = (&*asked.name, TopicUse::Manage);
                call.streams
                    .create(&call.access, name, parse(call, &asked), None, request.validate_only)
                    .await
            }
            Some(_) => Err(Error::new(ErrorCode::INVALID_REQUEST, "Duplicate topic name.")),
            None => continue,
        };
        let (error_code, error_message) = fields(&created);
        let mut result = CreatableTopicResult {
            name: asked.name,
            error_code,
            error_message,
            ..CreatableTopicResult::default()
        };
        if let Ok(topic) = created {
            result.topic_id = topic.id.0;
            result.num_partitions = topic.partitions.len().try_into().unwrap_or(i32::MAX);
            let factor =
                topic.replicas.count(0).unwrap_or_else(|| replica_bounds(call).default_factor());
            result.replication_factor = factor.try_into().unwrap_or(DEFAULT);
            let configs =
                topic.settings.iter().map(|(setting, value, is_default)| CreatableTopicConfigs {
                    name: setting.name.to_owned(),
                    value: Some(value.to_owned()),
                    config_source: source(is_default),
                    ..CreatableTopicConfigs::default()
                });
            result.configs = Some(configs.collect());
        }
        response.topics.push(result);
    }
    response
}

fn parse(call: &Call, asked: &CreatableTopic) -> Result<NewTopic, Error> {
    if let Some(it) = asked.configs.iter().find(|it| it.value.is_none()) {
        let text = format!("Null value not supported for topic configs: {:.64}", it.name);
        return Err(Error::new(ErrorCode::INVALID_CONFIG, text));
    }
    let settings = Settings::parse(
        asked.configs.iter().map(|it| (&*it.name, it.value.as_deref().unwrap_or_default())),
    )?;
    let partitions = match asked.num_partitions {
        count if count != i32::from(DEFAULT) => count,
        _ if asked.assignments.is_empty() => call.streams.options().num_partitions,
        _ => asked.assignments.len().try_into().unwrap_or(i32::MAX),
    };
    Ok(NewTopic { partitions, settings, replicas: parse_replicas(call, asked, partitions)? })
}

fn parse_replicas(call: &Call, asked: &CreatableTopic, partitions: i32) -> Result<Replicas, Error> {
    let bounds = replica_bounds(call);
    let mut replicas = match asked.replication_factor {
        DEFAULT => Replicas::default(),
        factor => Replicas::with_factor(factor, &bounds)?,
    };
    if asked.assignments.is_empty() {
        return Ok(replicas);
    }
    let mut assignments: Vec<_> = asked.assignments.iter().collect();
    assignments.sort_by_key(|assignment| assignment.partition_index);
    if !assignments.iter().map(|assignment| assignment.partition_index).eq(0..partitions) {
        return Err(invalid_assignment(
            "the assignments must name each partition once, from 0 on".to_owned(),
        ));
    }
    let lists: Vec<_> = assignments.iter().map(|assignment| &assignment.broker_ids[..]).collect();
    if replicas.count(0).is_some_and(|factor| factor != lists[0].len()) {
        return Err(invalid_assignment(
            "the assignments contradict the replication factor: give only one of them".to_owned(),
        ));
    }
    replicas.assign_new(0, &lists, &bounds)?;
    Ok(replicas)
}

pub(crate) async fn delete_topics(
    call: &Call,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let by_name = request
        .topic_names
        .into_iter()
        .map(|name| DeleteTopicState { name: Some(name), topic_id: [0; 16] });
    let mut response = DeleteTopicsResponse::default();
    let topics: Vec<_> = request.topics.into_iter().chain(by_name).collect();
    let name_of = |asked: &DeleteTopicState| asked.name.clone().ok_or(asked.topic_id);
    let duplicates = Duplicates::among(topics.iter().map(name_of));
    for asked in topics {
        let deleted = duplicates.refuse_or(&name_of(&asked), delete(call, &asked)).await;
        let (error_code, error_message) = fields(&deleted);
        let (name, topic_id) =
            deleted.map_or((asked.name, asked.topic_id), |topic| (Some(topic.name), topic.id.0));
        response.responses.push(DeletableTopicResult { name, topic_id, error_code, error_message });
    }
    response
}

async fn delete(call: &Call, asked: &DeleteTopicState) -> Result<Topic, Error> {
    if let Some(name) = &asked.name {
        return call.streams.delete_topic(&call.access, name, None).await;
    }
    let topics = call.streams.current_topics().await.map_err(|failure| of_topics(&failure))?;
    let topic = topics.by_id(TopicId(asked.topic_id));
    let topic =
        topic.ok_or_else(|| Error::new(ErrorCode::UNKNOWN_TOPIC_ID, "no topic has this id"))?;
    call.streams.delete_topic(&call.access, &topic.name, Some(topic.id)).await
}

pub(crate) async fn create_partitions(
    call: &Call,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let mut response = CreatePartitionsResponse::default();
    let duplicates = Duplicates::among(request.topics.iter().map(|asked| asked.name.clone()));
    for asked in request.topics {
        let grow = |topics: &Topics, groups: &[GroupId]| {
            let before = topics.existing(&asked.name)?;
            let mut topic = topics.grow(before, asked.count, groups)?;
            assign_added(call, &mut topic, before.partitions.len(), &asked)?;
            let command = (!request.validate_only).then(|| topics.store(&topic));
            Ok((topic, command))
        };
        let growing =
            call.streams.change_topic(&call.access, (&asked.name, TopicUse::Manage), &grow);
        let grown = duplicates.refuse_or(&asked.name, growing).await;
        let (error_code, error_message) = fields(&grown);
        response.results.push(CreatePartitionsTopicResult {
            name: asked.name,
            error_code,
            error_message,
        });
    }
    response
}

/// Stores the assignments of the partitions that follow the `existing` ones, if the request has any.
fn assign_added(
    call: &Call,
    topic: &mut Topic,
    existing: usize,
    asked: &CreatePartitionsTopic,
) -> Result<(), Error> {
    let lists: Vec<_> =
        asked.assignments.iter().flatten().map(|assignment| &assignment.broker_ids[..]).collect();
    if lists.is_empty() || !call.streams.stores_replicas() {
        return Ok(());
    }
    let added = topic.partitions.len() - existing;
    if lists.len() != added {
        return Err(invalid_assignment(format!(
            "the request adds {added} partitions, but has {} assignments",
            lists.len()
        )));
    }
    topic.replicas.assign_new(existing, &lists, &replica_bounds(call))
}
