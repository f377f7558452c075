//! Backups as a service of a node.

use crate::ScheduledBackups;
use crate::calls::Backup;
use crate::record_calls::BackupRecords;
use crate::schedule_calls::ScheduleCalls;
use futures::future::BoxFuture;
use synod_api::synod::backup::v1::backup_server::BackupServer;
use synod_api::synod::backup::v1::scheduled_backups_server::ScheduledBackupsServer;
use synod_api::synod::monitoring::v1::backup_records_server::BackupRecordsServer;
use synod_files_server::Files;
use synod_frontend::http::Services;
use synod_frontend::{Frontend, MetricsText};
use synod_service::quota::QuotaUse;
use synod_service::{
    Examination, Finding, Reported, RunningService, ServiceBase, ServiceReport, limited,
};
use tonic::service::Routes;

/// Adds the gRPC services of backups. The port of a team has neither `files` nor `scheduled` backups, and backs up its key space.
pub fn add_calls(
    routes: Routes,
    base: &ServiceBase,
    files: Option<Files>,
    scheduled: Option<ScheduledBackups>,
) -> Routes {
    routes
        .add_service(limited!(base, BackupServer, Backup(base.clone(), files)))
        .add_service(limited!(base, BackupRecordsServer, BackupRecords(base.clone())))
        .add_service(limited!(base, ScheduledBackupsServer, ScheduleCalls(base.clone(), scheduled)))
}

impl RunningService for ScheduledBackups {
    fn add_calls(&self, routes: Routes, base: &ServiceBase) -> Routes {
        add_calls(routes, base, Some(self.files.clone()), Some(self.clone()))
    }

    fn add_pages(&self, _: &Frontend, others: Services) -> Services {
        others
    }

    fn write_metrics(&self, text: &mut MetricsText) {
        Self::write_metrics(self, text);
    }

    /// It raises its problems when they occur.
    fn report<'a>(&'a self, _: &'a mut ServiceReport) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    fn judge(&self, _: &[Reported]) -> Vec<Finding> {
        Vec::new()
    }

    /// Health has all its findings.
    fn diagnose<'a>(&'a self, _: Examination<'a>) -> BoxFuture<'a, Vec<Finding>> {
        Box::pin(async { Vec::new() })
    }

    fn quota_uses(&self) -> BoxFuture<'_, Vec<QuotaUse>> {
        Box::pin(async { Vec::new() })
    }

    fn tasks(&self) -> Vec<BoxFuture<'static, ()>> {
        vec![Box::pin(self.clone().run())]
    }
}
