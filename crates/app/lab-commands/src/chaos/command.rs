//! Runs the user's command with the addresses of the cluster in its environment.

use crate::scratch::{ScratchCluster, ScratchDirectory};
use std::ffi::OsString;
use std::process::{Command, Stdio};
use std::time::Duration;
use synod_cli::output::Format;
use synod_client_commands::{code_of, report_unstarted};
use synod_s3_server::REGION;

/// The time between SIGTERM and SIGKILL when the run is interrupted.
const GRACE: Duration = Duration::from_secs(2);

/// Credentials of other clusters and accounts, with which clients would fail at this one.
const REMOVED_VARIABLES: [&str; 14] = [
    "SYNOD_USER",
    "SYNOD_PASSWORD_FILE",
    "SYNOD_CACERT",
    "SYNOD_CERT",
    "SYNOD_KEY",
    "SYNOD_INSECURE_SKIP_TLS_VERIFY",
    "ETCDCTL_USER",
    "ETCDCTL_PASSWORD",
    "ETCDCTL_CACERT",
    "ETCDCTL_CERT",
    "ETCDCTL_KEY",
    "ETCDCTL_DISCOVERY_SRV",
    "AWS_PROFILE",
    "AWS_SESSION_TOKEN",
];

/// The user's command. The scratch directory ends it if the run ends first.
#[derive(Clone, Copy)]
pub(super) enum UserCommand {
    Running { process: u32 },
    Ended { code: u8 },
}

impl UserCommand {
    /// Starts a program with its arguments. It gets no input, because it is not in the terminal's
    /// foreground. If the report is JSON, its output goes to stderr.
    pub(super) fn start(
        (program, arguments): (&OsString, &[OsString]),
        directory: &ScratchDirectory,
        cluster: &ScratchCluster,
        format: Format,
    ) -> Self {
        let mut command = Command::new(program);
        command.args(arguments).envs(environment(cluster)).stdin(Stdio::null());
        for name in REMOVED_VARIABLES {
            command.env_remove(name);
        }
        if format == Format::Json {
            command.stdout(std::io::stderr());
        }
        match directory.owned().lock().processes.spawn(&mut command, GRACE) {
            Ok((process, _)) => Self::Running { process },
            Err(error) => Self::Ended { code: report_unstarted(program, &error) },
        }
    }

    /// Returns the exit code, if the command has ended.
    pub(super) fn poll(&mut self, directory: &ScratchDirectory) -> Option<u8> {
        let code = match *self {
            Self::Running { process } => {
                code_of(Ok(directory.owned().lock().processes.take_status(process)?))
            }
            Self::Ended { code } => code,
        };
        *self = Self::Ended { code };
        Some(code)
    }
}

fn environment(cluster: &ScratchCluster) -> [(&'static str, String); 11] {
    let endpoints = cluster.endpoints().join(",");
    let s3: Vec<String> = cluster.s3_addresses().iter().map(|it| format!("http://{it}")).collect();
    [
        ("SYNOD_ENDPOINTS", endpoints.clone()),
        ("ETCDCTL_ENDPOINTS", endpoints),
        ("ZOOKEEPER_HOSTS", cluster.zookeeper_addresses().join(",")),
        ("SYNOD_S3_URLS", s3.join(",")),
        ("AWS_ENDPOINT_URL", s3[0].clone()),
        // It takes precedence, and may be set to a real service.
        ("AWS_ENDPOINT_URL_S3", s3[0].clone()),
        ("AWS_ACCESS_KEY_ID", "synod".to_owned()),
        ("AWS_SECRET_ACCESS_KEY", "synod-chaos".to_owned()),
        ("AWS_REGION", REGION.to_owned()),
        ("AWS_DEFAULT_REGION", REGION.to_owned()),
        ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
    ]
}
