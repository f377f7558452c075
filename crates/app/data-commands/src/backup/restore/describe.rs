//! Tells the operator what a restored cluster has, and what it lacks.

use super::Restore;
use crate::backup::{describe_skipped, lacks, origin, saved};
use synod_backup::Manifest;
use synod_catalog::{DataGroups, Service};
use synod_restore::{ClusterRestore, has_five_copies};

impl Restore {
    pub(super) fn describe(&self, restore: &ClusterRestore<'_>) {
        let manifest = restore.backup.manifest();
        if manifest.origin().is_cluster() {
            self.describe_cluster(restore);
        } else {
            eprintln!(
                "the new cluster has the keys and users of one team as its own: {}. --keyspace restores \
                 them as a key space instead",
                origin(manifest)
            );
        }
        if has_five_copies(manifest) {
            eprintln!("the new cluster keeps five copies again once it has five members");
        }
        eprintln!("restored data that is past its retention is deleted after 24 hours");
    }

    fn describe_cluster(&self, restore: &ClusterRestore<'_>) {
        let ClusterRestore { backup, services, omissions, .. } = restore;
        let manifest = backup.manifest();
        let mut names = saved(manifest);
        names.retain(|name| !omissions.key_spaces.iter().any(|omitted| omitted == name));
        let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        eprintln!(
            "restored cluster {:x} as of {}; key spaces: {names}",
            manifest.cluster.id, manifest.time
        );
        for service in services.iter().filter(|service| !omissions.services.contains(&service.name))
        {
            describe_service(manifest, service);
        }
        describe_skipped(backup.name(), manifest);
        if omissions.files && manifest.mentions_files() {
            eprintln!(
                "the cluster has no files yet. Once it runs: synod backup restore {} --files --backup {}\n\
                 To do without them: synod files abandon-restore",
                self.source,
                if manifest.files.is_some() { backup.name() } else { "NAME" }
            );
        }
        for (missing, lack) in manifest.missing.iter().zip(lacks(manifest)) {
            eprintln!(
                "WARNING: the backup {lack}. Once the cluster runs, `synod backup restore {} --keyspace {}` \
                 takes it from the newest backup that has it",
                self.source, missing.key_space
            );
        }
        if !manifest.is_one_moment {
            eprintln!(
                "the backup is not one moment: it may have a write without an earlier one of another service"
            );
        }
    }
}

/// Tells the operator what the new cluster lacks of a service, and what its clients must do.
fn describe_service(manifest: &Manifest, service: &Service) {
    let (name, short) = (service.name, service.group_names.short);
    if manifest.left_out.iter().any(|it| it == name) {
        eprintln!(
            "WARNING: the new cluster has no {short}, because the backup was made with --skip-{name}"
        );
    }
    let Some(saved) = manifest.service(name) else { return };
    if let Some(advice) = service.restore_advice {
        eprintln!("{advice}");
    }
    let Some(DataGroups { content, units, .. }) = service.data_groups() else { return };
    for (group, reason) in &saved.missing {
        eprintln!(
            "WARNING: the {units} in group {group} begin empty, because the backup lacks them: {reason}"
        );
    }
    if let Some((initial, rest)) = content.split_at_checked(1).filter(|_| !saved.missing.is_empty())
    {
        eprintln!(
            "{}{rest} cannot be added later. If `synod backup list` shows an older backup that has them, you can \
             restore that one instead, with --backup NAME and an empty data directory",
            initial.to_uppercase()
        );
    }
}
