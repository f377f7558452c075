//! The services of a restored cluster, except for files.

use super::{Restore, state};
use synod_backup::{Backup, Manifest, Part, Records, SavedService};
use synod_catalog::{DataGroups, Service};
use synod_cli::problem::Problem;
use synod_consensus::GroupId;
use synod_node::RestoredService;

impl Restore {
    /// Whether the operator omits the service of this name.
    pub(super) fn skips(&self, name: &str) -> bool {
        [("sagas", self.skip_sagas), ("streams", self.skip_streams)].contains(&(name, true))
    }

    /// The services of the new cluster. One that is not `declared` is refused, because nodes would not serve or save it.
    pub(super) fn services(
        &self,
        backup: &Backup,
        declared: &[&'static Service],
    ) -> Result<Vec<RestoredService<Records>>, Problem> {
        let restored = |SavedService { name, part, data, missing }: &SavedService| {
            let Some(&service) = declared.iter().find(|it| it.name == name) else {
                return Err(Problem::Refused(format!(
                    "the backup {} has the service {name}, which this release does not know: use the \
                     release that wrote it, or a newer one",
                    backup.name()
                )));
            };
            let id = |part: &Part| GroupId(part.source.group);
            let saved = data.iter().map(|part| (id(part), Some(state(backup, part))));
            let data =
                saved.chain(missing.iter().map(|(group, _)| (GroupId(*group), None))).collect();
            Ok(RestoredService { service, group: (id(part), state(backup, part)), data })
        };
        backup.manifest().services.iter().filter(|it| !self.skips(&it.name)).map(restored).collect()
    }
}

/// Tells the operator what the new cluster lacks of a service, and what its clients must do.
pub(super) fn describe(manifest: &Manifest, service: &Service) {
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
