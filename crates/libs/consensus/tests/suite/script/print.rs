//! Formats messages, logs and states for a script's output.

use super::disk::Disk;
use synod_consensus::{
    Body, Entry, EntryKind, LogIndex, Membership, Message, Position, Replica, Role, Write,
};

/// Every kind of message, as scripts call it.
pub(crate) const KINDS: [&str; 14] = [
    "canvass",
    "canvass-reply",
    "vote",
    "vote-reply",
    "prepare",
    "promise",
    "reject",
    "append",
    "appended",
    "append-refused",
    "commit",
    "heartbeat",
    "heartbeat-reply",
    "campaign",
];

/// What a message is called.
pub(crate) fn kind(body: &Body) -> &'static str {
    match body {
        Body::Canvass { .. } => "canvass",
        Body::CanvassReply { .. } => "canvass-reply",
        Body::Vote { .. } => "vote",
        Body::VoteReply { .. } => "vote-reply",
        Body::Prepare { .. } => "prepare",
        Body::Promise { .. } => "promise",
        Body::Reject => "reject",
        Body::Append { .. } => "append",
        Body::Appended { .. } => "appended",
        Body::AppendRefused { .. } => "append-refused",
        Body::Commit { .. } => "commit",
        Body::Heartbeat { .. } => "heartbeat",
        Body::HeartbeatReply { .. } => "heartbeat-reply",
        Body::Campaign { .. } => "campaign",
    }
}

fn position(at: Position) -> String {
    format!("{}@{}", at.index, at.ballot)
}

/// A command's text; a run of one letter is shortened.
fn payload(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes).into_owned();
    let first = text.chars().next().unwrap_or('-');
    if text.len() > 12 && text.chars().all(|it| it == first) {
        return format!("{first}*{}", text.len());
    }
    text
}

/// What an entry says.
pub(crate) fn content(kind: EntryKind, bytes: &[u8]) -> String {
    match kind {
        EntryKind::Noop => "noop".to_string(),
        EntryKind::Command => format!("'{}'", payload(bytes)),
        EntryKind::Membership => match Membership::decode(bytes) {
            Ok(it) => membership(&it),
            Err(why) => why.to_string(),
        },
    }
}

/// An entry: where it stands, its ballot, and what it says.
pub(crate) fn entry(entry: &Entry) -> String {
    format!("{}@{} {}", entry.index, entry.ballot, content(entry.kind, &entry.payload))
}

/// Who belongs.
pub(crate) fn membership(it: &Membership) -> String {
    let list = |stores: &std::collections::BTreeSet<_>| {
        let names: Vec<String> = stores.iter().map(ToString::to_string).collect();
        names.join(",")
    };
    let mut text = format!("voters {}", list(&it.voters));
    for (what, stores) in
        [("outgoing", &it.outgoing), ("learners", &it.learners), ("promoting", &it.promoting)]
    {
        if !stores.is_empty() {
            text += &format!(" {what} {}", list(stores));
        }
    }
    if let Some(sizes) = it.quorums {
        text += &format!(" quorums {}/{}", sizes.elect, sizes.commit);
    }
    text
}

fn entries(all: &[Entry]) -> String {
    let texts: Vec<String> = all.iter().map(entry).collect();
    format!("[{}]", texts.join(", "))
}

/// A message: its kind, the sender's ballot, and what it says.
pub(crate) fn message(message: &Message) -> String {
    let yes = |granted: bool| if granted { "yes" } else { "no" };
    let said = match &message.body {
        Body::Canvass { last } => format!("log ends {}", position(*last)),
        Body::CanvassReply { granted } | Body::VoteReply { granted } => yes(*granted).to_string(),
        Body::Vote { last, handover } => match handover {
            Some(by) => format!("log ends {}, handed over by {by}", position(*last)),
            None => format!("log ends {}", position(*last)),
        },
        Body::Prepare { from, handover } => match handover {
            Some(by) => format!("from {from}, handed over by {by}"),
            None => format!("from {from}"),
        },
        Body::Promise { from, accepted, first, last, committed } => format!(
            "from {from}: {} of log {first}..{last}, committed {committed}",
            entries(accepted)
        ),
        Body::Reject => "promised to another".to_string(),
        Body::Append { previous, entries: all, committed } => {
            format!("after {}: {}, committed {committed}", position(*previous), entries(all))
        }
        Body::Appended { matched } => format!("up to {matched}"),
        Body::AppendRefused { previous, hint } => {
            format!("not after {previous}, try {}", position(*hint))
        }
        Body::Commit { committed } => format!("committed {committed}"),
        Body::Heartbeat { committed, round } => format!("round {round}, committed {committed}"),
        Body::HeartbeatReply { round, verified, .. } => {
            format!("round {round}, verified {verified}")
        }
        Body::Campaign { last } => format!("log ends {last}"),
    };
    format!("{} {} {said}", kind(&message.body), message.ballot)
}

/// A store's role, and whom it follows.
pub(crate) fn role(replica: &Replica) -> String {
    let state = replica.soft_state();
    match (state.role, state.leader) {
        (Role::Follower, Some(leader)) => format!("follows {leader} under {}", state.ballot),
        (Role::Follower, None) => "follows nobody".to_string(),
        (Role::Canvasser, _) => "canvasses".to_string(),
        (Role::Candidate, _) => format!("campaigns under {}", state.ballot),
        (Role::Leader, _) => format!("leads under {}", state.ballot),
    }
}

/// Everything that a store's state is, in a line.
pub(crate) fn state(replica: &Replica, disk: &Disk) -> String {
    if replica.is_stopped() {
        return "stopped for good".to_string();
    }
    let on_disk = if replica.promised_on_disk() == replica.promised() {
        String::new()
    } else {
        format!(" ({} on disk)", replica.promised_on_disk())
    };
    format!(
        "{}, promised {}{on_disk}, log {}..{}, durable {}, committed {}, applied {}",
        role(replica),
        replica.promised(),
        replica.first_index(),
        replica.last_index(),
        replica.durable(),
        replica.committed(),
        disk.state.len()
    )
}

/// A log: what stands in for its beginning, and its entries.
pub(crate) fn log(replica: &Replica) -> String {
    let (first, last) = (replica.first_index(), replica.last_index());
    let in_memory = replica.first_in_memory();
    let all: Vec<Entry> =
        (in_memory.0..=last.0).filter_map(|at| replica.entry(LogIndex(at)).cloned()).collect();
    let mut before =
        if first.0 > 1 { format!("compacted to {}, ", first.0 - 1) } else { String::new() };
    if in_memory > first {
        before += &format!("{first}..{} on disk, ", in_memory.previous());
    }
    format!("{before}{}", entries(&all))
}

/// A write that is on its way to the disk.
pub(crate) fn write(write: &Write) -> String {
    let mut parts = Vec::new();
    if let Some(state) = write.hard_state {
        parts.push(format!("promise {}, committed {}", state.promised, state.committed));
    }
    if let Some(meta) = &write.install {
        parts.push(format!("install {}", meta.index));
    }
    if let Some(meta) = &write.compact {
        parts.push(format!("compact {}", meta.index));
    }
    if let Some(from) = write.truncate_from {
        parts.push(format!("cut from {from}"));
    }
    if !write.entries.is_empty() {
        parts.push(entries(&write.entries));
    }
    for response in &write.responses {
        parts.push(format!("then to {}: {}", response.to, message(&response.message)));
    }
    format!("w{}: {}", write.id.0, parts.join("; "))
}
