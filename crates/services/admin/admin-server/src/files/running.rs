//! Files as a service of a node.

use crate::backup::FileBackup;
use crate::monitoring::ServiceReport;
use crate::service::{Examination, RunningService, limited};
use futures::future::BoxFuture;
use synod_api::synod::backup::v1::file_backup_server::FileBackupServer;
use synod_api::synod::backup::v1::file_restore_server::FileRestoreServer;
use synod_api::synod::files::v1::files_server::FilesServer;
use synod_api::synod::monitoring::v1::Finding;
use synod_etcd_server::extension::ServiceBase;
use synod_files_server::Files;
use synod_frontend::http::Services;
use synod_frontend::{Frontend, MetricsText};
use tonic::service::Routes;

/// Without `files`, the calls say that this port has none.
pub(crate) fn add_calls(routes: Routes, base: &ServiceBase, files: Option<Files>) -> Routes {
    routes
        .add_service(limited!(base, FileBackupServer, FileBackup(base.clone(), files.clone())))
        .add_service(limited!(base, FileRestoreServer, FileBackup(base.clone(), files.clone())))
        .add_service(limited!(base, FilesServer, super::Files { base: base.clone(), files }))
}

impl RunningService for Files {
    fn add_calls(&self, routes: Routes, base: &ServiceBase) -> Routes {
        add_calls(routes, base, Some(self.clone()))
    }

    /// S3 and WebHDFS have ports of their own.
    fn add_pages(&self, _: &Frontend, others: Services) -> Services {
        others
    }

    fn write_metrics(&self, text: &mut MetricsText) {
        super::metrics::write_all(text, self);
    }

    fn report<'a>(&'a self, report: &'a mut ServiceReport) -> BoxFuture<'a, ()> {
        Box::pin(async { report.set_store(self.own_facts().await, &self.own_status()) })
    }

    fn diagnose<'a>(&'a self, asked: Examination<'a>) -> BoxFuture<'a, Vec<Finding>> {
        Box::pin(super::examine::findings(self, asked))
    }

    /// The store of chunks runs its tasks on threads of its own, from before the ports open until after they close.
    fn tasks(&self) -> Vec<BoxFuture<'static, ()>> {
        Vec::new()
    }
}
