//! The flags for sagas, TCC, two-phase messages and XA.

use crate::exit::Failed;
use crate::settings::{ClusterSettings, SettingsInForce};
use clap::Args;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use synod_frontend::DescriptorLimit;
use synod_saga_server::{AllowList, SagasOptions};
use synod_tls::{ClientFiles, ClientTls, Identity, Trust};

/// See the module's documentation.
#[derive(Args, Clone, Debug)]
pub(crate) struct SagaFlags {
    /// CAs of the services with https (PEM) [default: those of the system]
    #[arg(long, value_name = "FILE")]
    saga_ca_file: Option<PathBuf>,

    /// Client certificate for the services with https (PEM). Use one that the cluster itself does not trust
    #[arg(long, value_name = "FILE", requires = "saga_key_file")]
    saga_cert_file: Option<PathBuf>,

    /// Private key of --saga-cert-file (PEM)
    #[arg(long, value_name = "FILE", requires = "saga_cert_file")]
    saga_key_file: Option<PathBuf>,

    #[arg(skip)]
    loaded: Arc<OnceLock<ClientTls>>,
}

impl SagaFlags {
    /// Reads the files of TLS if the services need them.
    pub(crate) fn options(
        &self,
        settings: &SettingsInForce,
        descriptors: DescriptorLimit,
    ) -> Result<SagasOptions, Failed> {
        self.load_tls(&settings.current()).map_err(Failed::cannot_start)?;
        Ok(SagasOptions {
            allowed: settings.follow(|it| AllowList(it.saga_urls.clone())),
            tls: Arc::clone(&self.loaded),
            descriptors,
            keep_finished: settings.follow(|it| it.saga_keep_finished),
        })
    }

    /// Reads the files of TLS once, when settings first allow a service with `https`.
    pub(crate) fn load_tls(&self, settings: &ClusterSettings) -> Result<(), String> {
        if self.loaded.get().is_none() && AllowList(settings.saga_urls.clone()).needs_tls() {
            let tls = self.tls()?;
            self.loaded.get_or_init(|| tls);
        }
        Ok(())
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

/// Reloads the files of TLS when they change, from the time that they are read.
pub(crate) async fn watch_files(options: SagasOptions) {
    loop {
        let changed = options.allowed.changed();
        match options.tls.get() {
            Some(tls) => return tls.clone().watch_files("sagas").await,
            None => changed.await,
        }
    }
}
