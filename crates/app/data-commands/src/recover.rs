//! `synod recover`: continues a cluster or a key space that has lost its majority, from a surviving member.

use crate::owner::KeepOwner;
use clap::Args;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use synod_catalog::Service;
use synod_cli::exit::fail;
use synod_cli::text::time;
use synod_consensus::GroupId;
use synod_kafka_rules::STREAMS;
use synod_kafka_rules::groups::skip_committed_offsets;
use synod_node::recovery::{
    AcceptedLoss, FitDataGroup, GroupPosition, OtherSurvivor, StoppedMember, Survivor,
    continue_alone, continue_key_space, continue_messages, survey,
};
use synod_node::{StartError, StartErrorCause};
use synod_server::exit;

/// Notes for the help of `synod recover`.
pub const HELP: &str = "\
Let the survivors run together for ten seconds, so that they learn what each has. Then stop them.
Without --confirm, the command changes nothing: it compares the survivors, and says from which one
to continue. Writes that only lost members had are gone, which can cut a commit over several key
spaces or files in half. As after a restore, the recovered groups skip revisions and compact their
history, so no revision is used twice.

With --confirm, the member becomes the only one of a new cluster, and keeps all its entries. Start
its node, and add new members with `synod member add`. In the data directories of the other old
members, delete everything but chunks/, and add them as new members: they cannot return to their
cluster, but chunks/ has parts of files that this member may lack. First copy the paths of their
further disks from disks/list into --files-disks.

A member may have no replica of some key spaces. The command names them and the members that have
them, and continues only if --drop-keyspaces names them all. Save them first, and empty no directory
before they are restored:
  synod backup create /mnt/backups --data-dir OTHER_SURVIVOR --keyspace orders
  synod backup restore /mnt/backups --keyspace orders      # once the new cluster runs

With more members than copies, a member lacks some partitions of topics and shards of tables.
--drop-messages and --drop-items give them up. To keep them, back up the survivors together, and
restore that backup instead:
  synod backup create /mnt/backups --data-dir SURVIVOR --messages-from OTHER_SURVIVOR

With three copies, a key space can lose two of its replicas while the cluster still works.
Remove the lost members with `synod member remove`. Then stop the third member, run the command
there with --keyspace and --confirm, and start it again. --messages does the same for partitions
and shards.";

/// Flags of `synod recover`.
#[derive(Args, Clone, Debug)]
pub struct RecoverFlags {
    /// Data directory of the surviving member
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: PathBuf,

    /// Recover only the key space NAME; the rest of the cluster keeps running
    #[arg(long, value_name = "NAME", requires = "confirm")]
    keyspace: Option<String>,

    /// Recover only the partitions and shards of which this member has the last replica; the rest of the cluster keeps running
    #[arg(long, visible_alias = "items", requires = "confirm")]
    #[arg(conflicts_with_all = ["keyspace", "drop_writes_of", "drop_keyspaces", "drop_files", "drop_sagas", "drop_messages", "drop_items"])]
    messages: bool,

    /// Recover the cluster, or the key space, from this member
    #[arg(long)]
    confirm: bool,

    /// Accept the loss of the newer writes that these other survivors have
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        requires = "confirm",
        conflicts_with = "keyspace"
    )]
    drop_writes_of: Vec<String>,

    /// Accept the loss of these key spaces, of which this member has no replica
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        requires = "confirm",
        conflicts_with = "keyspace"
    )]
    drop_keyspaces: Vec<String>,

    /// Accept the loss of all files, if this member has no replica of their metadata
    #[arg(long, requires = "confirm", conflicts_with = "keyspace")]
    drop_files: bool,

    /// Accept the loss of all sagas, if this member has no replica of them
    #[arg(long, requires = "confirm", conflicts_with = "keyspace")]
    drop_sagas: bool,

    /// Accept the loss of the messages and topics of which this member has no replica
    #[arg(long, requires = "confirm", conflicts_with = "keyspace")]
    drop_messages: bool,

    /// Accept the loss of the items and tables of which this member has no replica
    #[arg(long, requires = "confirm", conflicts_with = "keyspace")]
    drop_items: bool,
}

/// Runs `synod recover`, and returns its exit code.
pub fn run(flags: &RecoverFlags, services: &[&'static Service]) -> ExitCode {
    let _owner = KeepOwner(&flags.data_dir);
    let outcome = recover(flags, services)
        .map_err(|cause| StartError { data_directory: flags.data_dir.clone(), cause });
    match outcome {
        Ok(text) => {
            print!("{text}");
            ExitCode::SUCCESS
        }
        Err(error) => fail(exit::of_start_error(&error), &error.to_string()),
    }
}

fn recover(flags: &RecoverFlags, services: &[&'static Service]) -> Result<String, StartErrorCause> {
    let config = StoppedMember::config_of(&flags.data_dir, services)?;
    if let Some(key_space) = &flags.keyspace {
        continue_key_space(&config, key_space)?;
        return Ok(format!(
            "{} continues the key space {key_space}: start its node, and other members will get copies\n",
            config.name
        ));
    }
    if flags.messages {
        let fit: FitDataGroup = |service, service_state, group, state| match *service == STREAMS {
            true => skip_committed_offsets(service_state, group, state),
            false => Ok(Vec::new()),
        };
        let groups: Vec<_> =
            continue_messages(&config, fit)?.iter().map(|it| it.0.to_string()).collect();
        return Ok(format!(
            "{} continues the messages of group {}: start its node, and other members will get copies\n",
            config.name,
            groups.join(", ")
        ));
    }
    if flags.confirm {
        let key_spaces = flags.drop_keyspaces.clone();
        let services = services.iter().copied().filter(|it| flags.accepts_loss(it)).collect();
        let writes_of = flags.drop_writes_of.clone();
        let cluster = continue_alone(&config, &AcceptedLoss { key_spaces, services, writes_of })?;
        return Ok(format!(
            "{} is the only member of the new cluster {cluster}: start its node, then add members with \
             `synod member add`, or in a cluster of `synod init` with `synod member invite`. Keep chunks/ in the data directories of other survivors, and \
             name their further disks in --files-disks\n",
            config.name
        ));
    }
    Ok(describe(&config.name, &survey(&config)?))
}

impl RecoverFlags {
    fn accepts_loss(&self, service: &Service) -> bool {
        let flags = [
            ("drop-files", self.drop_files),
            ("drop-sagas", self.drop_sagas),
            ("drop-messages", self.drop_messages),
            ("drop-items", self.drop_items),
        ];
        flags.contains(&(service.loss.flag, true))
    }
}

fn describe(name: &str, survivor: &Survivor) -> String {
    let mut text = format!("member {name} of cluster {}\n\n", survivor.cluster);
    text.push_str("GROUP  LAST TERM  LAST INDEX  KNOWN TO BE COMMITTED  KEY SPACE\n");
    for group in &survivor.groups {
        let (id, term) = (group.group.0, group.term);
        let (last, committed) = (group.last.0, group.committed.0);
        let key_space = contents(survivor, group).unwrap_or_default();
        let line = format!("{id:<5}  {term:<9}  {last:<10}  {committed:<21}  {key_space}");
        let _ = writeln!(text, "{}", line.trim_end());
    }
    text.push('\n');
    for absent in &survivor.absent_key_spaces {
        let _ = writeln!(text, "would be lost, because {name} has no replica: {absent}");
    }
    for absent in &survivor.absent_groups {
        let all = if absent.service.data_groups().is_none() { "all " } else { "" };
        let _ =
            writeln!(text, "would be lost, because {name} has no replica: {all}{}", absent.short());
    }
    for other in &survivor.others {
        let state = if other.answers { "answers" } else { "does not answer" };
        let _ = writeln!(text, "{} {state}", other.name);
    }
    for other in &survivor.other_survivors {
        let _ = writeln!(text, "{}", comparison(name, survivor, other));
    }
    let _ = writeln!(text, "\n{} Nothing was changed.", advice(survivor));
    text
}

/// The name of a group's key space, or that of its service in parentheses.
fn contents(survivor: &Survivor, group: &GroupPosition) -> Option<String> {
    let labelled = survivor.labelled_groups.iter().find(|labelled| labelled.id == group.group);
    let service = labelled.map(|labelled| format!("({})", labelled.label.short()));
    group.key_space.clone().or(service)
}

fn comparison(name: &str, survivor: &Survivor, other: &OtherSurvivor) -> String {
    let described = |group: &GroupPosition| match (contents(survivor, group), group.group) {
        (Some(contents), id) => format!("{} {contents}", id.0),
        (None, GroupId::META) => "0 (members and users)".to_owned(),
        (None, GroupId::DEFAULT) => "1 (keys)".to_owned(),
        (None, id) => id.0.to_string(),
    };
    let behind: Vec<String> = survivor.groups_behind(other).into_iter().map(described).collect();
    let result = match behind.is_empty() {
        true => format!("it had no newer writes than {name}"),
        false => format!("it had newer writes than {name} in group {}", behind.join(", ")),
    };
    format!("{} had survived at {}: {result}", other.name, time(other.time_ms))
}

fn advice(survivor: &Survivor) -> String {
    if survivor.has_majority() {
        return "The members that answer are a majority: start this one as usual.".to_owned();
    }
    if let Some(better) = survivor.better_survivor() {
        return format!(
            "Continue from {}, which lacks less than this member: run this command there.",
            better.name
        );
    }
    if survivor.other_survivors.is_empty() {
        return "This member has heard of no other survivor. If there is none, repeat the command with --confirm. Otherwise let \
                the survivors run together for ten seconds, stop them, and ask again. If they cannot meet, or the upgrade to \
                this release was unfinished, continue from the one with the highest last term, and then the highest last index."
            .to_owned();
    }
    "Continue from this member, because no other survivor lacks less: repeat the command with --confirm.".to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::FromArgMatches;
    use synod_server::services::{SERVICES, declarations};

    #[test]
    fn each_service_has_a_flag_that_accepts_its_loss_and_no_other() {
        let services = declarations(SERVICES);
        for service in &services {
            let words =
                ["recover", "--data-dir=d", "--confirm", &format!("--{}", service.loss.flag)];
            let matches = RecoverFlags::augment_args(clap::Command::new("recover"))
                .try_get_matches_from(words);
            let flags = RecoverFlags::from_arg_matches(&matches.unwrap()).unwrap();
            assert!(services.iter().all(|it| flags.accepts_loss(it) == (it == service)));
        }
    }
}
