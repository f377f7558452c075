//! The flags for sagas, TCC, two-phase messages and XA.

use crate::exit::Failed;
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;
use synod_cli::duration::parse_duration;
use synod_frontend::DescriptorLimit;
use synod_saga_server::{AllowList, AllowedUrl, SagasOptions};
use synod_tls::{ClientFiles, ClientTls, Identity, Trust};

/// See the module's documentation.
#[derive(Args, Clone, Debug)]
pub(crate) struct SagaFlags {
    /// The services that sagas may call, such as http://stock:9001 or https://pay.example/api; a
    /// port of * allows all ports. The same on every node. Without it, sagas are refused
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    saga_urls: Vec<AllowedUrl>,

    /// How long a finished saga can be queried, and its gid is recognized. The same on every node
    #[arg(long, default_value = "24h", value_parser = parse_keep, value_name = "DURATION")]
    saga_keep_finished: Duration,

    /// CAs of the services with https (PEM) [default: those of the system]
    #[arg(long, value_name = "FILE")]
    saga_ca_file: Option<PathBuf>,

    /// Client certificate for the services with https (PEM). Use one that the cluster itself does not trust
    #[arg(long, value_name = "FILE", requires = "saga_key_file")]
    saga_cert_file: Option<PathBuf>,

    /// Private key of --saga-cert-file (PEM)
    #[arg(long, value_name = "FILE", requires = "saga_cert_file")]
    saga_key_file: Option<PathBuf>,
}

fn parse_keep(text: &str) -> Result<Duration, String> {
    let too_short =
        || "keep them for at least 1s: clients read the result after the end".to_owned();
    Some(parse_duration(text)?).filter(|keep| keep.as_secs() >= 1).ok_or_else(too_short)
}

impl SagaFlags {
    /// Reads the files of TLS.
    pub(crate) fn load(&self, descriptors: DescriptorLimit) -> Result<SagasOptions, Failed> {
        let allowed = AllowList(self.saga_urls.clone());
        let tls =
            allowed.needs_tls().then(|| self.tls()).transpose().map_err(Failed::cannot_start)?;
        Ok(SagasOptions { allowed, tls, descriptors, keep_finished: self.saga_keep_finished })
    }

    /// Says why [`Self::load`] would fail, if it would.
    pub(crate) fn check_tls(&self) -> Result<(), String> {
        if AllowList(self.saga_urls.clone()).needs_tls() { self.tls().map(drop) } else { Ok(()) }
    }

    fn tls(&self) -> Result<ClientTls, String> {
        let trust = self.saga_ca_file.clone().map_or(Trust::System, Trust::Authorities);
        let identity = self.saga_cert_file.clone().zip(self.saga_key_file.clone());
        let identity = identity.map(|(certificate, key)| Identity { certificate, key });
        let files = ClientFiles { trust, identity, self_signed: None };
        let tls = ClientTls::for_clients(files)
            .map_err(|error| format!("TLS for --saga-urls: {error}"))?;
        Ok(tls.without_http2())
    }
}
