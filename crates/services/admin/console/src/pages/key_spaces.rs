//! The key spaces of teams, and their moves between members.

use crate::problem::Problem;
use crate::text;
use crate::view::{Cell, Page, Section, Tone};
use crate::visitor::{Visitor, answer};
use synod_api::synod::cluster::v1::cluster_client::ClusterClient;
use synod_api::synod::cluster::v1::{KeySpaceMove, PlanRequest, PlanResponse};
use synod_api::synod::keyspace::v1::key_spaces_client::KeySpacesClient;
use synod_api::synod::keyspace::v1::{Health, KeySpace, ListRequest};

pub(crate) async fn show(visitor: Visitor) -> Result<Page, Problem> {
    let (mut key_spaces, mut cluster) =
        (KeySpacesClient::new(visitor.channel()), ClusterClient::new(visitor.channel()));
    let (listed, plan) =
        tokio::join!(answer(key_spaces.list(ListRequest {})), answer(cluster.plan(PlanRequest {})));
    let key_spaces = listed.as_ref().map(|it| it.key_spaces.clone()).unwrap_or_default();
    let listed = Section::new("key-spaces", "").of(listed, |section, listed| {
        section.table(
            &["Key space", "Health", "Replicas", "Size", "Addresses, also of its console"],
            listed.key_spaces.iter().map(key_space),
            "There is only the default key space. `synod keyspace create` gives a team its own.",
        )
    });
    let moves =
        Section::new("moves", "Moves").of(plan, |section, plan| moves(section, &plan, &key_spaces));
    Ok(Page::new("key-spaces", "Key spaces")
        .with(listed.command(visitor.command(&["keyspace", "list"], Vec::new())))
        .with(moves.command(visitor.command(&["cluster", "plan"], Vec::new())))
        .refreshed_every(5))
}

fn key_space(key_space: &KeySpace) -> Vec<Cell> {
    let replicas = key_space.health.iter().flat_map(|health| &health.replicas);
    vec![
        Cell::data(&key_space.name),
        key_space.health.as_ref().map_or_else(|| Cell::plain("unknown"), health),
        Cell::names(replicas.map(|replica| &replica.member)),
        Cell::usage(key_space.used_bytes, key_space.quota_bytes),
        Cell::names(&key_space.client_urls),
    ]
}

fn health(health: &Health) -> Cell {
    let down: Vec<&str> =
        health.replicas.iter().filter(|it| !it.is_up).map(|it| it.member.as_str()).collect();
    let (text, tone) = if !health.is_available {
        ("unavailable".to_owned(), Tone::Bad)
    } else if !health.alarms.is_empty() {
        (format!("alarm {}", health.alarms.join(", ")), Tone::Bad)
    } else if !health.port_problems.is_empty() {
        (health.port_problems.join("; "), Tone::Warning)
    } else if !down.is_empty() {
        (format!("degraded: without {}", down.join(", ")), Tone::Warning)
    } else {
        ("ok".to_owned(), Tone::Good)
    };
    Cell::sentence(&text).tone(tone)
}

fn moves(section: Section, plan: &PlanResponse, key_spaces: &[KeySpace]) -> Section {
    if plan.moves.is_empty() && plan.slots_to_move == 0 {
        return section.note("Nothing has to move.");
    }
    let row = |step: &KeySpaceMove| {
        let health =
            key_spaces.iter().find(|it| it.name == step.name).and_then(|it| it.health.as_ref());
        let replicas = health.iter().flat_map(|health| &health.replicas);
        let ready = replicas.filter(|it| it.is_up && step.to.contains(&it.member)).count() as u64;
        let state = match step.is_moving {
            true if step.to.is_empty() => Cell::plain("moving"),
            true => Cell::plain(format!("{ready} of {} new copies", step.to.len()))
                .with_bar(&[ready], step.to.len() as u64),
            false => Cell::plain(if plan.has_begun { "waiting" } else { "planned" }),
        };
        vec![
            Cell::data(&step.name),
            state,
            Cell::size(step.bytes),
            Cell::names(&step.from),
            Cell::names(&step.to),
            Cell::data(&step.leader),
        ]
    };
    let bytes: u64 = plan.moves.iter().map(|step| step.bytes * step.to.len() as u64).sum();
    let left = format!(
        "{} key spaces with {}, and {} slots of files",
        plan.moves.len(),
        text::size(bytes),
        plan.slots_to_move
    );
    section
        .note(if plan.has_begun {
            "The cluster is carrying out this plan."
        } else {
            "This is a proposal. `synod cluster apply` carries it out."
        })
        .fact("Left to move", Cell::sentence(&left))
        .table(
            &["Key space", "Progress", "Size", "From", "To", "Leader afterwards"],
            plan.moves.iter().map(row),
            "",
        )
}
