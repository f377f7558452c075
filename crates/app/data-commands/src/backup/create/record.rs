//! Tells the cluster of a complete backup, for `synod cluster backups` and the metrics.

use std::path::Path;
use std::time::Duration;
use synod_api::synod::monitoring::v1::backup_records_client::BackupRecordsClient;
use synod_api::synod::monitoring::v1::{AddBackupRequest, BackupRecord};
use synod_backup::Created;
use synod_cli::connection::Cluster;
use synod_client::{Error, Kind};
use tokio::time::timeout;
use tonic::Code;

/// How long the command waits for the record, whatever `--timeout` is: enough for an election.
const RECORD_TIMEOUT: Duration = Duration::from_secs(10);

/// A failure is only a warning: the backup is good without its record.
pub(super) async fn record(cluster: &Cluster, backup: &Created, directory: &Path) {
    let Created { name, manifest, .. } = backup;
    let directory = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
    let record = BackupRecord {
        name: name.to_owned(),
        origin: manifest.first().to_string(),
        time_milliseconds: 0,
        bytes: manifest.bytes(),
        directory: directory.display().to_string(),
    };
    let request = &AddBackupRequest { backup: Some(record) };
    let call = cluster.client().try_call(Kind::Repeatable, |attempt| {
        let mut client = BackupRecordsClient::new(attempt.user_channel());
        async move { client.add(request.clone()).await }
    });
    let reason = match timeout(RECORD_TIMEOUT, call).await {
        Ok(Ok(_)) => return,
        // The port of a team keeps no records.
        Ok(Err(Error::Refused(refusal))) if refusal.code == Code::FailedPrecondition => return,
        Ok(Err(error)) => error.to_string(),
        Err(_) => "no response in time".to_owned(),
    };
    eprintln!(
        "synod: the backup {name} is complete, but the cluster may lack its record: {reason}"
    );
}
