//! Synod's own Settings service: the settings that all members share.
//!
//! The node's program declares them, and checks their values. This service adds the checks that depend on the cluster's state.
//!
//! # Invariants
//! No response, error or line of the audit log has the value of a secret.

use crate::limits::SETTING_BYTES_MAX;
use crate::monitoring::Monitor;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_access::{Access, AuditResult, Decision, Failure, Feature, FirstState};
use synod_api::synod::cluster::v1 as pb;
use synod_catalog::{Settings, Skipped};
use synod_consensus::GroupId;
use synod_frontend::grpc::status;
use synod_mvcc::{ReadError, Reader};
use synod_service::errors::{failure, not_here};
use synod_service::{Call, ServiceBase, header};
use tonic::{Code, Request, Response, Status};

/// The settings whose hosts the CA for clients must permit.
const CERTIFIED: [&str; 2] = ["cert-hosts", "service-name"];

/// The setting that lets clients connect without a certificate.
const WAIVER: &str = "without-client-certs";

/// What the node's program knows of settings. The service finds it among the extensions of its frontend.
#[derive(Clone, Debug)]
pub struct SettingRules {
    /// All settings, without values.
    pub known: Arc<[pb::Setting]>,
    /// Says what is wrong with a name, if anything is.
    pub check_name: fn(&str) -> Result<(), String>,
    /// Says what is wrong with a new value for a name, whatever the other settings are.
    pub check_value: fn(&str, &str) -> Result<(), String>,
    /// Says which values do not fit each other, if any.
    pub check_together: fn(&Settings) -> Result<(), String>,
}

/// The settings that are no secrets, by this member's replica of group 0.
pub(crate) fn shared_settings(node: &Access) -> Result<Settings, Failure> {
    Settings::read(&node.in_group(GroupId::META).reader_now()?).map_err(unreadable)
}

/// The same with the secret ones.
fn local_settings(node: &Access) -> Result<Settings, Failure> {
    let meta = node.in_group(GroupId::META).reader_now()?;
    let mut settings = shared_settings(node)?;
    settings.0.extend(Settings::read_secrets(&meta).map_err(unreadable)?.0);
    Ok(settings)
}

fn unreadable(error: ReadError) -> Failure {
    Failure::Fatal(error.to_string())
}

/// The service. The port of a team has only its base.
pub(crate) struct SettingCalls {
    pub(crate) base: ServiceBase,
    pub(crate) rules: Option<SettingRules>,
    pub(crate) monitor: Option<Monitor>,
    pub(crate) setup: Option<synod_setup::Setup>,
}

impl SettingCalls {
    fn rules(&self) -> Result<&SettingRules, Status> {
        self.rules.as_ref().ok_or_else(not_here)
    }

    async fn describe_all(&self, call: &Call) -> Result<Vec<pb::Setting>, Status> {
        let values = local_settings(&call.access.as_node()).map_err(failure)?;
        let monitor = self.monitor.as_ref().ok_or_else(not_here)?;
        let mut overrides: BTreeMap<_, _> = monitor.own_flags().await.map_err(failure)?;
        let describe = |known: &pb::Setting| {
            let shown = |value: &str| if known.is_secret { String::new() } else { value.into() };
            pb::Setting {
                value: values.get(&known.name).map(shown),
                overrides: overrides.remove(&known.name).unwrap_or_default(),
                ..known.clone()
            }
        };
        Ok(self.rules()?.known.iter().map(describe).collect())
    }

    async fn carry_out(&self, call: &Call, name: &str, value: Option<&str>) -> Result<(), Status> {
        let rules = self.rules()?;
        (rules.check_name)(name).map_err(|why| invalid(&why))?;
        let known = rules.known.iter().find(|it| it.name == name).expect("the name was checked");
        let refusal = |why: String| invalid(&format!("{name} stays as it is: {why}"));
        if let Some(value) = value {
            check_form(value).map_err(refusal)?;
            (rules.check_value)(name, value).map_err(refusal)?;
            let skips_data = [Skipped::BUCKETS, Skipped::TOPICS].contains(&name);
            if skips_data && !call.access.status().supports(Feature::SkippedInBackups) {
                let why = "it needs cluster version 6: upgrade all members, and run `synod cluster upgrade`";
                return Err(refusal(why.to_owned()));
            }
            if CERTIFIED.contains(&name) {
                self.check_certified(name, value).await?.map_err(refusal)?;
            }
            if name == WAIVER && !requires_login(call).await? {
                let why = "anyone who can connect could then read and write the data. Run `synod auth enable` first";
                return Err(refusal(why.to_owned()));
            }
        }
        let decide = |meta: &Reader| {
            let mut settings = Settings::read(meta).map_err(unreadable)?;
            match value {
                Some(value) => settings.0.insert(name.to_owned(), value.to_owned()),
                None => settings.0.remove(name),
            };
            let change = Settings::change(name, value, known.is_secret, meta.revision());
            Ok(match (rules.check_together)(&settings) {
                Ok(()) => Decision::Propose(change, Ok(())),
                refused => Decision::Done(refused),
            })
        };
        let meta = call.access.as_node().in_group(GroupId::META);
        meta.update(&[], FirstState::Confirmed, decide).await.map_err(failure)?.map_err(refusal)
    }

    /// The inner error says why no certificate can have one of the hosts.
    async fn check_certified(&self, name: &str, hosts: &str) -> Result<Result<(), String>, Status> {
        let Some(setup) = self.setup.as_ref().filter(|it| it.has_builtin_ca()) else {
            let own = "this cluster has no built-in CA: add the hosts to your own certificates";
            return Ok(if name == CERTIFIED[0] { Err(own.to_owned()) } else { Ok(()) });
        };
        let record = setup.status().await.map_err(crate::setup::status_of)?.record;
        let check = |host: &str| match record.constraints_against(host) {
            None => Ok(()),
            Some(names) => Err(format!(
                "the cluster's CA may not sign for {host}, only for {names}. Permit it with \
                 `synod ca rotate --names`, and finish the rotation"
            )),
        };
        Ok(hosts.split(',').map(str::trim).filter(|host| !host.is_empty()).try_for_each(check))
    }
}

#[tonic::async_trait]
impl pb::settings_server::Settings for SettingCalls {
    async fn list(
        &self,
        request: Request<pb::ListSettingsRequest>,
    ) -> Result<Response<pb::ListSettingsResponse>, Status> {
        let (call, pb::ListSettingsRequest {}) = self.base.admit(request)?;
        call.require_known_root().await?;
        // Without a majority, the member shows what it knows.
        let _ = call.access.as_node().in_group(GroupId::META).linearize().await;
        let settings = self.describe_all(&call).await?;
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::ListSettingsResponse { header, settings }))
    }

    async fn change(
        &self,
        request: Request<pb::ChangeSettingRequest>,
    ) -> Result<Response<pb::ChangeSettingResponse>, Status> {
        let (call, pb::ChangeSettingRequest { name, value }) = self.base.admit(request)?;
        let known = self.rules.iter().flat_map(|it| &*it.known).find(|it| it.name == name);
        let audited = call.access.about(audited_change(known, value.as_deref()));
        audited.require_root().await.map_err(failure)?;
        let changed = self.carry_out(&call, &name, value.as_deref()).await;
        let failed = |error: &Status| AuditResult::Failed(error.message().to_owned());
        audited.log_change(changed.as_ref().err().map_or(AuditResult::Done, failed)).await;
        changed?;
        // The setting has changed, so no failure may look like a refusal.
        let uncertain = |error: Status| status(error.code(), error.message(), false);
        let described = self.describe_all(&call).await.map_err(uncertain)?;
        let setting = described.into_iter().find(|it| it.name == name);
        let header = Some(header::without_revision(&call));
        Ok(Response::new(pb::ChangeSettingResponse { header, setting }))
    }
}

async fn requires_login(call: &Call) -> Result<bool, Status> {
    call.access.as_node().read_accounts(|it| it.settings().enabled).await.map_err(failure)
}

/// An unknown name may be a mistyped one of a secret, or the secret itself.
fn audited_change(known: Option<&pb::Setting>, value: Option<&str>) -> String {
    let Some(pb::Setting { name, is_secret, .. }) = known else { return String::new() };
    match value {
        None => format!("name={name} unset"),
        Some(value) if *is_secret || check_form(value).is_err() => format!("name={name}"),
        Some(value) => format!("name={name} value={value}"),
    }
}

fn check_form(value: &str) -> Result<(), String> {
    if value.len() > SETTING_BYTES_MAX || value.contains(char::is_control) {
        return Err(format!("a value has at most {SETTING_BYTES_MAX} bytes, in one line"));
    }
    Ok(())
}

fn invalid(text: &str) -> Status {
    status(Code::InvalidArgument, &format!("synod: {text}"), true)
}
