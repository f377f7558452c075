//! Carries out the requests of operators and of new machines. The caller checks the operator's rights.

use crate::records::Records;
use crate::token::SECRET_BYTES;
use crate::{ClusterRecord, Error, Invitation, JoinToken, NameConstraints, Port, Tokens};
use std::fmt;
use synod_access::{Access, Member, MemberChange, draw};
use synod_catalog::Settings;
use synod_consensus::Protocol;
use synod_tls::host_of;

/// The join tokens and the built-in CAs, through one member.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The node's own access to group 0.
    pub meta: Access,
    /// Where clients reach this member, as `HOST:PORT`.
    pub client_address: String,
    /// Where other members reach it, as `HOST:PORT`.
    pub peer_address: String,
    /// The cluster's protocol, which a new member must know before it connects.
    pub consensus: Protocol,
    /// What this member passes on to new ones.
    pub files_keys: FilesKeys,
    /// Who signs the certificates of a new member.
    pub signer: Signer,
}

/// Who signs the certificates of a cluster.
#[derive(Clone)]
pub enum Signer {
    /// Its built-in CAs.
    Builtin,
    /// The operator's CAs. A new member gets these flags of the member that admits it, each as `KEY=VALUE`.
    Operator(Vec<String>),
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if matches!(self, Self::Builtin) { "Builtin" } else { "Operator" })
    }
}

/// The master keys of encrypted objects, in the form of their file; empty if there are none.
#[derive(Clone, Default)]
pub struct FilesKeys(pub String);

impl fmt::Debug for FilesKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FilesKeys").finish_non_exhaustive()
    }
}

/// The CAs, and how far their rotation is.
#[derive(Debug)]
pub struct CaStatus {
    /// The CAs.
    pub record: ClusterRecord,
    /// The members that do not use them yet.
    pub waiting_for: Vec<String>,
}

/// The request of a new machine.
pub struct Enrollment {
    /// That of its [`JoinToken`].
    pub secret: String,
    /// The name of its node.
    pub name: String,
    /// Where other members will reach it.
    pub peer_url: String,
    /// Where clients will reach it.
    pub client_host: String,
    /// See [`crate::NodeKey::public`].
    pub public_key: Vec<u8>,
}

/// What a new machine needs to start its node. It has no certificates if the operator signs them.
#[derive(Debug, Default)]
pub struct Enrolled {
    /// For its client ports, as PEM.
    pub client_certificate: String,
    /// For its peer port, as PEM.
    pub peer_certificate: String,
    /// What its clients trust, as PEM.
    pub client_authorities: String,
    /// What its peer port trusts, as PEM.
    pub peer_authorities: String,
    /// For its configuration file, as `KEY=VALUE`.
    pub settings: Vec<String>,
    /// The settings that the cluster stores, in the same form.
    pub shared_settings: Vec<String>,
    /// For a file outside of its data directory.
    pub files_keys: FilesKeys,
}

impl Setup {
    /// Whether the cluster has CAs of its own. Without them, it only has tokens.
    #[must_use]
    pub fn has_builtin_ca(&self) -> bool {
        matches!(self.signer, Signer::Builtin)
    }

    /// Reads the newest state.
    ///
    /// # Errors
    /// Group 0 has no quorum.
    pub async fn status(&self) -> Result<CaStatus, Error> {
        Records::update(&self.meta, |records| self.status_of(records)).await
    }

    /// Begins a rotation, and revokes all tokens.
    ///
    /// # Errors
    /// Another one is unfinished, or `names` leave out a member.
    pub async fn rotate(&self, names: Option<NameConstraints>) -> Result<CaStatus, Error> {
        let now = cluster_seconds(&self.meta).await;
        let begin = |records: &mut Records| {
            names.iter().try_for_each(|names| check_covers(names, &self.meta.members()))?;
            records.cluster()?.begin_rotation(names.clone(), now)?;
            records.tokens = Tokens::default();
            self.status_of(records)
        };
        Records::update(&self.meta, begin).await
    }

    /// Finishes a rotation, and revokes all tokens, which name the old CA.
    ///
    /// # Errors
    /// None has begun.
    pub async fn finish_rotation(&self) -> Result<CaStatus, Error> {
        let finish = |records: &mut Records| {
            records.cluster()?.finish_rotation()?;
            records.tokens = Tokens::default();
            self.status_of(records)
        };
        Records::update(&self.meta, finish).await
    }

    /// Creates a token, which is valid only while `owner` is an administrator.
    ///
    /// # Errors
    /// It exceeds a limit.
    pub async fn invite(&self, invitation: Invitation, owner: &str) -> Result<JoinToken, Error> {
        let fingerprint = |records: &mut Records| match self.signer {
            Signer::Builtin => Ok(Some(records.cluster()?.signing(Port::Clients).fingerprint())),
            Signer::Operator(_) => Ok(None),
        };
        issue(&self.meta, fingerprint, invitation, owner, &self.client_address).await
    }

    /// Whether a user of this name has created one of the tokens.
    ///
    /// # Errors
    /// Group 0 has no quorum.
    pub async fn has_token_of(&self, user: &str) -> Result<bool, Error> {
        self.meta.linearize().await?;
        Ok(Records::read(&self.meta.state()?)?.tokens.has_one_of(user))
    }

    /// Revokes the tokens of a deleted user.
    ///
    /// # Errors
    /// Group 0 has no quorum.
    pub async fn revoke_tokens_of(&self, user: &str) -> Result<(), Error> {
        let revoke = |records: &mut Records| {
            records.tokens.revoke_those_of(user);
            Ok(())
        };
        Records::update(&self.meta, revoke).await
    }

    /// Adds a member, unless one is expected at its peer URL, and lets the built-in CAs sign its first certificates. Can be repeated.
    ///
    /// # Errors
    /// The token is not valid, the name or URL is taken, or the CA may not sign for the host.
    pub async fn enroll(&self, request: &Enrollment) -> Result<Enrolled, Error> {
        let now = cluster_seconds(&self.meta).await;
        let machine = [&request.public_key, request.peer_url.as_bytes()].concat();
        self.meta.confirm_rights().await?;
        let redeem = |records: &mut Records| {
            let accounts = self.meta.known_accounts();
            let is_root = |name: &str| accounts.user(name).is_some_and(|it| accounts.is_root(it));
            // First, so that a stranger learns nothing about the members.
            let is_learner = records.tokens.redeem(&request.secret, &machine, is_root, now)?;
            check_is_new(request, &self.meta.members())?;
            let signed = match &self.signer {
                Signer::Builtin => sign(records.cluster()?, request, now)?,
                Signer::Operator(flags) => {
                    Enrolled { settings: flags.clone(), ..Enrolled::default() }
                }
            };
            Ok((is_learner, signed))
        };
        let (learner, _) = Records::update(&self.meta, redeem).await?;
        if !self.meta.members().iter().any(|member| member.peer_urls.contains(&request.peer_url)) {
            let peer_urls = vec![request.peer_url.clone()];
            self.meta.change_members(MemberChange::Add { peer_urls, learner }).await?;
        }
        // A rotation waits for the new member only from now on, and may have dropped the CA that signed above.
        self.complete(Records::update(&self.meta, redeem).await?.1)
    }

    /// Adds what every new member gets, whoever signs its certificates.
    fn complete(&self, mut enrolled: Enrolled) -> Result<Enrolled, Error> {
        enrolled.settings.push(format!("consensus={}", self.consensus));
        enrolled.settings.push(format!("join={}", self.peer_address));
        let stored = Settings::read(&self.meta.reader_now()?);
        let stored = stored.map_err(|error| Error::Refused(error.to_string()))?;
        Ok(Enrolled {
            shared_settings: stored.lines(),
            files_keys: self.files_keys.clone(),
            ..enrolled
        })
    }

    fn status_of(&self, records: &mut Records) -> Result<CaStatus, Error> {
        let waiting_for = records.waiting_for(&self.meta.members());
        Ok(CaStatus { record: records.cluster()?.clone(), waiting_for })
    }
}

fn sign(record: &ClusterRecord, request: &Enrollment, now: u64) -> Result<Enrolled, Error> {
    let Enrollment { client_host, peer_url, public_key, .. } = request;
    if let Some(names) = record.constraints_against(client_host) {
        return Err(Error::Refused(format!(
            "the cluster's CA may not sign for {client_host}, only for {names}: choose another \
             --address, or permit this one with `synod ca rotate --names`"
        )));
    }
    let sign = |port, host: &str| record.signing(port).sign(public_key, &[host.into()], now);
    Ok(Enrolled {
        client_certificate: sign(Port::Clients, client_host)?,
        peer_certificate: sign(Port::Peers, host_of(peer_url))?,
        client_authorities: record.trusted(Port::Clients).concat(),
        peer_authorities: record.trusted(Port::Peers).concat(),
        settings: record.settings.clone(),
        ..Enrolled::default()
    })
}

/// Creates a token in a restored cluster, whose member will store the built-in CAs of `record` at its first start, if it
/// has any, and then serve clients at `client_address`. `meta` is that member's access to group 0.
///
/// # Errors
/// It exceeds a limit.
pub async fn invite_before_first_start(
    meta: &Access,
    record: Option<&ClusterRecord>,
    invitation: Invitation,
    owner: &str,
    client_address: &str,
) -> Result<JoinToken, Error> {
    let fingerprint = record.map(|record| record.signing(Port::Clients).fingerprint());
    issue(meta, |_| Ok(fingerprint.clone()), invitation, owner, client_address).await
}

async fn issue(
    meta: &Access,
    fingerprint: impl Fn(&mut Records) -> Result<Option<String>, Error>,
    invitation: Invitation,
    owner: &str,
    address: &str,
) -> Result<JoinToken, Error> {
    let secret = hex::encode(draw::<SECRET_BYTES>()?);
    let now = cluster_seconds(meta).await;
    let add = |records: &mut Records| {
        records.tokens.add(&secret, invitation, owner, now)?;
        fingerprint(records)
    };
    let fingerprint = Records::update(meta, add).await?;
    Ok(JoinToken { fingerprint, secret, address: address.to_owned() })
}

/// The cluster time in seconds. TLS knows nothing of the steps of a cluster for tests.
async fn cluster_seconds(meta: &Access) -> u64 {
    let clock = &meta.environment().clock;
    (clock.stamp_ms().await / 1000).saturating_sub(clock.stepped().as_secs())
}

fn check_covers(names: &NameConstraints, members: &[Member]) -> Result<(), Error> {
    let mut hosts = members.iter().flat_map(|member| &member.client_urls).map(|url| host_of(url));
    hosts.find(|host| !names.permits(host)).map_or(Ok(()), |host| {
        Err(Error::Refused(format!(
            "clients could not reach the member at {host}: add it to --names"
        )))
    })
}

fn check_is_new(request: &Enrollment, members: &[Member]) -> Result<(), Error> {
    let mut started = members.iter().filter(|member| !member.name.is_empty());
    let same =
        started.find(|it| it.name == request.name || it.peer_urls.contains(&request.peer_url));
    same.map_or(Ok(()), |Member { name, peer_urls, .. }| {
        Err(Error::Refused(format!(
            "there is a member {name} at {} already: choose another --name or --address. If its disk is \
             lost, run `synod member replace {name}` first",
            peer_urls.join(",")
        )))
    })
}
