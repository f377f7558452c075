//! Topics, consumer groups and their lag.

use super::{history, messages};
use crate::limits::PAGE_ROWS_MAX;
use crate::problem::Problem;
use crate::query::Link;
use crate::shell;
use crate::view::{Cell, Page, Search, Section, Tone};
use crate::visitor::{Visitor, answer};
use synod_api::synod::streams::v1 as pb;
use synod_api::synod::streams::v1::history_request::Subject;
use synod_api::synod::streams::v1::streams_client::StreamsClient;
use synod_auth::{GroupUse, Need, TopicUse};

const REFRESH_SECONDS: u32 = 5;
const INCOMPLETE: &str =
    "The sums leave out partitions whose replicas have no majority: see `synod cluster health`.";

pub(super) fn topic_cell(name: &str) -> Cell {
    Cell::data(name).link(Link::to("topic").with("name", name))
}

fn state(name: &str) -> Cell {
    Cell::plain(name).tone(match name {
        "Stable" => Tone::Good,
        "Empty" => Tone::Plain,
        _ => Tone::Warning,
    })
}

/// Also shows the quota, if the topic has one.
fn size(topic: &pb::Topic) -> Cell {
    Cell::usage(topic.bytes, topic.quota_bytes.unwrap_or(0))
}

fn unavailable() -> Cell {
    Cell::plain("unavailable").tone(Tone::Warning)
}

/// The rows that the parameter `from` selects, and the link to the next ones.
fn rows_of<'a, T>(all: &'a [T], visitor: &Visitor, page: Link) -> (&'a [T], Option<Link>) {
    let from = visitor.query.text("from").parse().unwrap_or(0).min(all.len());
    let end = all.len().min(from + PAGE_ROWS_MAX);
    (&all[from..end], (end < all.len()).then(|| page.with("from", end.to_string())))
}

pub(crate) async fn topics(visitor: Visitor) -> Result<Page, Problem> {
    let request = pb::ListTopicsRequest { after: visitor.query.text("after") };
    let listed = answer(StreamsClient::new(visitor.channel()).list_topics(request)).await?;
    let row = |it: &pb::Topic| {
        let partitions = Cell::count(it.partition_count.into());
        vec![topic_cell(&it.name), partitions, Cell::count(it.messages), size(it)]
    };
    let last = listed.topics.last().filter(|_| listed.more);
    let section = Section::new("topics", "")
        .note_if(listed.topics.iter().any(|it| it.unavailable_partitions > 0), INCOMPLETE)
        .search(Search::new("topic", "The topic with the name", "name", b""))
        .table(
            &["Topic", "Partitions", "Messages", "Size"],
            listed.topics.iter().map(row),
            "There are no topics.",
        )
        .next("Next page", last.map(|it| Link::to("topics").with("after", &it.name)))
        .command(visitor.command(&["topic", "list"], Vec::new()));
    Ok(Page::new("topics", "Topics").with(section).refreshed_every(REFRESH_SECONDS))
}

pub(crate) async fn topic(visitor: Visitor) -> Result<Page, Problem> {
    let request = pb::DescribeTopicRequest { topic: visitor.query.text("name") };
    let mut client = StreamsClient::new(visitor.channel()).max_decoding_message_size(usize::MAX);
    let it = answer(client.describe_topic(request)).await?.topic;
    let it = it.ok_or_else(|| Problem::NotFound("There is no such topic.".into()))?;
    let may_read = visitor.access.allows(&Need::topic(&it.name, TopicUse::Read));
    let messages_of = |partition| may_read.then(|| messages::newest(&it.name, partition));
    let facts = Section::new("topic", "")
        .note_if(it.unavailable_partitions > 0, INCOMPLETE)
        .fact("Name", Cell::whole(&it.name))
        .fact("Messages", Cell::count(it.messages))
        .fact("Size", size(&it))
        .next("Show the messages", messages_of(0))
        .command(visitor.command(&["topic", "describe"], shell::name(&it.name)));
    let facts = it.feed.iter().fold(facts, |facts, feed| {
        let place = if feed.key_space.is_empty() {
            String::new()
        } else {
            format!(" in {}", feed.key_space)
        };
        let state = match feed.stopped_because.as_str() {
            "" => Cell::whole("running"),
            why => Cell::whole(format!("stopped: {why}")).tone(Tone::Warning),
        };
        facts.fact("Follows", Cell::whole(format!("{:?}{place}", feed.source))).fact("Feed", state)
    });
    let largest = it.partitions.iter().filter_map(|it| Some(it.extent?.bytes)).max().unwrap_or(0);
    let row = |it: &pb::Partition| {
        let number = |of: &dyn Fn(pb::Extent) -> Cell| it.extent.map_or_else(unavailable, of);
        vec![
            messages_of(it.index).into_iter().fold(Cell::number(it.index), Cell::link),
            Cell::data(&it.leader),
            Cell::names(&it.replicas),
            Cell::names(&it.unreachable_replicas).tone(Tone::Warning),
            number(&|it| Cell::number(it.start_offset)),
            number(&|it| Cell::number(it.end_offset)),
            number(&|it| Cell::size(it.bytes).with_bar(&[it.bytes], largest)),
        ]
    };
    let (shown, next) = rows_of(&it.partitions, &visitor, Link::to("topic").with("name", &it.name));
    let columns =
        &["Partition", "Leader", "Replicas", "Unreachable", "Start offset", "End offset", "Size"];
    let partitions = Section::new("partitions", "Partitions")
        .table(columns, shown.iter().map(row), "There are no more partitions.")
        .next("Next page", next);
    let setting = |it: &pb::Setting| {
        let source = if it.is_default { "default" } else { "topic" };
        vec![Cell::data(&it.name), Cell::data(&it.value), Cell::plain(source)]
    };
    let settings = Section::new("settings", "Settings").table(
        &["Setting", "Value", "Source"],
        it.settings.iter().map(setting),
        "It has no settings.",
    );
    let history = history::section(&visitor, Subject::Topic(it.name.clone())).await;
    let page =
        Page::new("topics", "Topic").with(facts).with(history).with(partitions).with(settings);
    Ok(page.refreshed_every(REFRESH_SECONDS))
}

pub(crate) async fn consumer_groups(visitor: Visitor) -> Result<Page, Problem> {
    let after = Some(visitor.query.text("after")).filter(|after| !after.is_empty());
    let mut client = StreamsClient::new(visitor.channel()).max_decoding_message_size(usize::MAX);
    let listed =
        answer(client.list_consumer_groups(pb::ListConsumerGroupsRequest { after })).await?;
    let row = |it: &pb::ConsumerGroup| {
        vec![
            Cell::data(&it.name).link(Link::to("consumer-group").with("name", &it.name)),
            state(&it.state),
            Cell::count(it.member_count.into()),
            Cell::count(it.lag),
            Cell::names(&it.topics),
        ]
    };
    let groups = &listed.consumer_groups;
    let last = groups.last().filter(|_| listed.more);
    let section = Section::new("consumer-groups", "")
        .note_if(groups.iter().any(|it| it.unavailable_partitions > 0), INCOMPLETE)
        .search(Search::new("consumer-group", "The group with the name", "name", b""))
        .table(
            &["Group", "State", "Members", "Lag", "Topics"],
            groups.iter().map(row),
            "There are no consumer groups.",
        )
        .next("Next page", last.map(|it| Link::to("consumer-groups").with("after", &it.name)))
        .command(visitor.command(&["consumer-group", "list"], Vec::new()));
    Ok(Page::new("consumer-groups", "Consumer groups")
        .with(section)
        .refreshed_every(REFRESH_SECONDS))
}

pub(crate) async fn consumer_group(visitor: Visitor) -> Result<Page, Problem> {
    let request = pb::DescribeConsumerGroupRequest { consumer_group: visitor.query.text("name") };
    let mut client = StreamsClient::new(visitor.channel()).max_decoding_message_size(usize::MAX);
    let it = answer(client.describe_consumer_group(request)).await?.consumer_group;
    let it = it.ok_or_else(|| Problem::NotFound("There is no such consumer group.".into()))?;
    let facts = Section::new("consumer-group", "")
        .note_if(it.unavailable_partitions > 0, INCOMPLETE)
        .fact("Name", Cell::whole(&it.name))
        .fact("State", state(&it.state))
        .fact("Lag", Cell::count(it.lag))
        .command(visitor.command(&["consumer-group", "describe"], shell::name(&it.name)));
    let position = |it: &pb::Position| {
        let committed =
            |offset: i64| match visitor.access.allows(&Need::topic(&it.topic, TopicUse::Read)) {
                true => Cell::number(offset).link(
                    messages::newest(&it.topic, it.partition).with("from", offset.to_string()),
                ),
                false => Cell::number(offset),
            };
        vec![
            topic_cell(&it.topic),
            Cell::number(it.partition),
            it.committed_offset.map_or_else(Cell::none, committed),
            it.end_offset.map_or_else(unavailable, Cell::number),
            it.lag.map_or_else(Cell::default, Cell::count),
            Cell::data(&it.member),
        ]
    };
    let (shown, next) =
        rows_of(&it.positions, &visitor, Link::to("consumer-group").with("name", &it.name));
    let columns = &["Topic", "Partition", "Committed offset", "End offset", "Lag", "Member"];
    let positions = Section::new("positions", "Partitions")
        .table(columns, shown.iter().map(position), "It has no offsets.")
        .next("Next page", next);
    let member = |it: &pb::Member| {
        let texts = [&it.id, &it.instance, &it.client_id, &it.host].map(Cell::data);
        texts.into_iter().chain([Cell::count(it.partition_count.into())]).collect()
    };
    let members = it.members.iter().take(PAGE_ROWS_MAX).map(member);
    let members = Section::new("members", "Members")
        .note_if(
            it.members.len() > PAGE_ROWS_MAX,
            "These are the first ones. The command shows all.",
        )
        .table(
            &["Member", "Instance", "Client id", "Host", "Partitions"],
            members,
            "It has no members.",
        );
    let history = history::section(&visitor, Subject::ConsumerGroup(it.name.clone())).await;
    let sections = vec![facts, history, positions, members, reset(&visitor, &it)];
    Ok(Page { sections, ..Page::new("consumer-groups", "Consumer group") }
        .refreshed_every(REFRESH_SECONDS))
}

/// The command that resets the group's offsets. The section is empty if there are none, or if the user may not change them.
fn reset(visitor: &Visitor, group: &pb::ConsumerGroup) -> Section {
    let needs = group.topics.iter().map(|it| Need::topic(it, TopicUse::Read));
    let mut needs = needs.chain([Need::consumer_group(&group.name, GroupUse::Use)]);
    let has_offsets = group.positions.iter().any(|it| it.committed_offset.is_some());
    if !has_offsets || !needs.all(|need| visitor.access.allows(&need)) {
        return Section::new("reset", "");
    }
    let words = ["consumer-group", "reset", "--dry-run", "--to-earliest"];
    Section::new("reset", "Read messages again, or skip them")
        .note(
            "This command prints the offsets that a reset would set. Remove `--dry-run` to set them. Instead of \
             `--to-earliest`, you can give `--to-latest`, `--to-offset=41` or `--to-time=2h`.",
        )
        .note_if(group.member_count > 0, "Stop the consumers first: the command refuses a group that has members.")
        .command(visitor.command(&words, shell::name(&group.name)))
}
