//! The master keys of a node, and the keys of objects that follow from them.

use crate::limits::TICK;
use crate::rights::audited;
use crate::shared::Shared;
use crate::{Error, Files, usage};
use std::sync::Arc;
use synod_access::{Access, FILES_KEY_MISSING, MemberProblem, draw};
use synod_files_rules::{Action, Cipher, Encryption, Envelope, Key, Refusal, Settings};

/// The keys of `--files-key-file`. New objects get the first one.
#[derive(Clone, Debug, Default)]
pub struct MasterKeys(Vec<Key>);

impl MasterKeys {
    /// Parses one key of 64 hexadecimal digits per line. Empty lines and those that begin with `#` are skipped.
    ///
    /// # Errors
    /// What is wrong, without any part of a key.
    pub fn parse(text: &str) -> Result<Self, String> {
        const ADVICE: &str = "`openssl rand -hex 32` prints a new key";
        let key = |(line, number): (&str, usize)| {
            hex::FromHex::from_hex(line)
                .map(Key)
                .map_err(|_| format!("line {number} is not 64 hexadecimal digits; {ADVICE}"))
        };
        let lines = text
            .lines()
            .map(str::trim)
            .zip(1..)
            .filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        let keys = lines.map(key).collect::<Result<Vec<_>, _>>()?;
        if keys.is_empty() { Err(format!("it has no key; {ADVICE}")) } else { Ok(Self(keys)) }
    }

    /// The text that [`MasterKeys::parse`] takes; empty without keys.
    #[must_use]
    pub fn reveal(&self) -> String {
        self.0.iter().map(|key| hex::encode(key.0) + "\n").collect()
    }

    /// Whether one of them has this [id](Key::id).
    #[must_use]
    pub fn has(&self, id: u64) -> bool {
        self.0.iter().any(|key| key.id() == id)
    }
}

/// Reports this node to health while it lacks a master key that objects need. Runs until it is dropped.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let (cluster, problems) = (&shared.cluster, &shared.cluster.meta.environment().problems);
    loop {
        let needed = cluster.state().ok().and_then(|state| state.saved_master_keys().ok());
        match needed.into_iter().flatten().find(|(id, _)| !shared.options.master_keys.has(*id)) {
            None => problems.clear(FILES_KEY_MISSING, ""),
            Some((id, count)) => problems.raise(MemberProblem {
                kind: FILES_KEY_MISSING,
                text: format!("It lacks the master key {id:016x}, so it cannot read {count} encrypted objects or old versions."),
                remedy: "Add that key to its --files-key-file, and restart it.",
                ..MemberProblem::default()
            }),
        }
        cluster.clock().sleep(4 * TICK).await;
    }
}

impl Files {
    /// The key for new objects. It refuses a node that would write what the others cannot read.
    pub(crate) async fn master_key(&self) -> Result<&Key, Error> {
        let (shared, keys) = (&self.shared, &self.shared.options.master_keys);
        let key = keys.0.first().ok_or(Refusal::NoMasterKey)?;
        let id = key.id();
        if shared.cluster.state()?.master_key_id()? != Some(id) {
            shared.cluster.confirmed_state().await?;
            let needed = usage::read(shared, |tally| tally.master_keys.clone()).await?;
            let may_replace =
                |old| keys.has(old) || needed.as_ref().is_some_and(|it| !it.contains_key(&old));
            let rights = [Action::ROOT.anywhere()];
            self.request(shared.cluster.node()?, &rights)?
                .write(|state, _| state.use_master_key(id, may_replace))
                .await?;
        }
        Ok(key)
    }

    /// The envelope and the cipher of a new object in a bucket with these settings; `None` if it is not encrypted.
    pub(crate) async fn new_envelope(
        &self,
        encryption: &Encryption,
        settings: Settings,
    ) -> Result<Option<(Envelope, Cipher)>, Error> {
        if *encryption == Encryption::Default && !settings.encrypts {
            return Ok(None);
        }
        let (key, is_of_customer) = match encryption {
            Encryption::Customer(key) => (key, true),
            Encryption::Default | Encryption::Master => (self.master_key().await?, false),
        };
        let envelope = key.envelope(is_of_customer, draw()?);
        Ok(key.cipher(&envelope).map(|cipher| (envelope, cipher)))
    }

    /// The cipher of an object or upload, for a request that has brought this customer's key.
    pub(crate) fn cipher(
        &self,
        access: &Access,
        envelope: Option<&Envelope>,
        key: Option<&Key>,
    ) -> Result<Option<Cipher>, Error> {
        let cipher = match (envelope, key) {
            (None, None) => return Ok(None),
            (Some(envelope), Some(key)) if envelope.is_of_customer => {
                key.cipher(envelope).ok_or(Refusal::WrongCustomerKey)
            }
            (_, Some(_)) => Err(Refusal::UnwantedCustomerKey),
            (Some(envelope), None) if envelope.is_of_customer => Err(Refusal::NeedsCustomerKey),
            (Some(envelope), None) => {
                let mut keys = self.shared.options.master_keys.0.iter();
                keys.find_map(|key| key.cipher(envelope))
                    .ok_or(Refusal::OtherMasterKey(envelope.key_id))
            }
        };
        cipher.map(Some).map_err(|refusal| audited(access, refusal))
    }
}
