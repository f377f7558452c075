//! Commits and reads over several key spaces, znodes, files, topics and tables (`docs/guides/transactions.md`). They need Synod, and the
//! endpoints of the cluster, not those of a key space.
//!
//! ```no_run
//! # async fn example() -> Result<(), synod_client::Error> {
//! use synod_client::transactions::{Commit, Message};
//! use synod_client::{Client, Compare, Error, Options};
//!
//! let client = Client::connect(["127.0.0.1:2379"], Options::default())?;
//! let transactions = client.transactions().with_user("orders", "ann", "secret");
//!
//! // With an id, a commit is retried until its outcome is known.
//! let sale = Commit::new()
//!     .id("order-42")
//!     .when(Compare::value("stock/bolt", "12"))
//!     .put("stock/bolt", "11")
//!     .put(("orders", "invoice/42"), "1 bolt")
//!     .produce(Message::new("sales", "1 bolt").key("42"));
//! println!("{:?}", transactions.commit(sale).await?.outcome);
//!
//! // A closure runs again if a key that it has read has changed.
//! let moved = transactions
//!     .run(|transaction| async move {
//!         let Some(draft) = transaction.get("drafts/43").await? else { return Ok(false) };
//!         transaction.delete("drafts/43");
//!         transaction.put(("orders", "invoice/43"), draft);
//!         Ok::<_, Error>(true)
//!     })
//!     .await?;
//! println!("moved: {moved}");
//! # Ok(())
//! # }
//! ```

mod closure;
mod commit;
mod credentials;
mod item;
mod message;

pub use closure::Transaction;
pub use commit::{Commit, CommitAnswer, File, Key, Outcome, OutcomeAnswer};
pub use item::{Expression, FoundItem, Item};
pub use message::{Advance, Message};
pub use pb::Protocol;

use crate::{Call, Client, Error, Fate, KeyValue, Kind};
use bytes::Bytes;
use credentials::Credentials;
use pb::transactions_client::TransactionsClient;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use synod_api::synod::streams::v1::{GetTopicIdRequest, streams_client::StreamsClient};
use synod_api::synod::transactions::v1 as pb;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

/// Part of the server's text for an id that a different request has used.
const ID_IS_TAKEN: &str = "belongs to another commit";

/// A client with credentials for key spaces. Clones share connections and tokens.
///
/// The client's own user counts for the default key space, znodes, files and topics, and nowhere else.
#[derive(Clone, Debug)]
pub struct Transactions {
    client: Client,
    credentials: Credentials,
}

impl Client {
    /// Returns the entry point for commits and reads over several key spaces, without credentials for them.
    #[must_use]
    pub fn transactions(&self) -> Transactions {
        Transactions { client: self.clone(), credentials: Credentials::default() }
    }
}

impl Transactions {
    /// Acts as this user in a key space. It logs in when first needed, and again when its token has expired.
    #[must_use]
    pub fn with_user(
        mut self,
        key_space: impl Into<String>,
        name: impl Into<String>,
        password: impl Into<String>,
    ) -> Self {
        self.credentials.add_user(key_space.into(), name.into(), password.into());
        self
    }

    /// Uses the token of a login to a key space. Requests are refused once it has expired.
    #[must_use]
    pub fn with_token(mut self, key_space: impl Into<String>, token: impl Into<String>) -> Self {
        self.credentials.add_token(key_space.into(), token.into());
        self
    }

    /// Adds a `USER:PASSWORD` for znodes whose ACLs have the scheme `digest`.
    #[must_use]
    pub fn with_znode_digest(mut self, digest: impl Into<String>) -> Self {
        self.credentials.znode_digests.push(digest.into());
        self
    }

    /// Applies all operations if all conditions hold, and none otherwise.
    ///
    /// A commit with an id is retried at all endpoints until the client's timeout. Any other is retried only if it was
    /// certainly not done.
    ///
    /// # Errors
    /// [`Error::Unknown`] if it may have committed, or still may. With an id, [`Transactions::outcome`] settles that.
    pub async fn commit(&self, commit: Commit) -> Result<CommitAnswer, Error> {
        let kind = if self.is_repeatable(&commit) { Kind::Repeatable } else { Kind::Once };
        // Copies that were sent and not certainly refused.
        let in_doubt = &AtomicUsize::new(0);
        let send = |call: Call, credentials| {
            let znode_digests = self.credentials.znode_digests.clone();
            let request = pb::CommitRequest { credentials, znode_digests, ..commit.0.clone() };
            async move {
                in_doubt.fetch_add(1, Ordering::Relaxed);
                let response = service(&call).commit(call.request(request)).await;
                if response.as_ref().is_err_and(|status| Fate::of(status) != Fate::MaybeDone) {
                    in_doubt.fetch_sub(1, Ordering::Relaxed);
                }
                response
            }
        };
        match self.call(kind, &commit.key_spaces(), send).await {
            Ok(response) => Ok(response.into()),
            Err(error) if error.is_certain() && in_doubt.load(Ordering::Relaxed) > 0 => {
                self.settle(&commit, error).await
            }
            Err(error) => Err(error),
        }
    }

    /// Whether the commit has an id that outlasts the retries and a request for its outcome.
    fn is_repeatable(&self, commit: &Commit) -> bool {
        let needed = self.client.options().timeout.saturating_mul(2);
        !commit.0.id.is_empty() && commit.lifetime().is_none_or(|lifetime| lifetime > needed)
    }

    /// Finds the outcome of a commit whose last copy was refused, while an earlier one may still commit.
    async fn settle(&self, commit: &Commit, error: Error) -> Result<CommitAnswer, Error> {
        if matches!(&error, Error::Refused(refusal) if refusal.message.contains(ID_IS_TAKEN)) {
            // No copy can commit, and the id has the outcome of the other commit.
            return Err(error);
        }
        match self.outcome(&commit.0.id, commit.lifetime()).await {
            Ok(Outcome::Committed) => Ok(CommitAnswer::COMMITTED_EARLIER),
            Ok(Outcome::Aborted) => Err(error),
            Err(failure) => Err(Error::Unknown(format!(
                "one attempt had no response, the next failed ({error}), and so did the request \
                 for the outcome ({failure})"
            ))),
        }
    }

    /// Returns what became of the commit with this id. Aborts it unless it is decided, so the result is final for as long
    /// as the id exists. `id_lifetime` counts if this request aborts it; see [`Commit::id_lifetime`].
    ///
    /// # Errors
    /// See [`Error`]. The request is always safe to repeat.
    pub async fn outcome(&self, id: &str, id_lifetime: Option<Duration>) -> Result<Outcome, Error> {
        Ok(self.outcome_answer(id, id_lifetime).await?.outcome)
    }

    /// Like [`Self::outcome`], and also says how far back the result holds if the cluster did not know the id.
    ///
    /// # Errors
    /// See [`Error`]. The request is always safe to repeat.
    pub async fn outcome_answer(
        &self,
        id: &str,
        id_lifetime: Option<Duration>,
    ) -> Result<OutcomeAnswer, Error> {
        let id_lifetime_seconds = id_lifetime.map_or(0, commit::lifetime_seconds);
        let send = |call: Call, _| {
            let request = pb::OutcomeRequest { id: id.to_owned(), id_lifetime_seconds };
            async move { service(&call).outcome(call.request(request)).await }
        };
        let response = self.call(Kind::Repeatable, &BTreeSet::new(), send).await?;
        let ids_kept =
            Some(Duration::from_secs(response.ids_kept_seconds)).filter(|kept| !kept.is_zero());
        Ok(OutcomeAnswer { outcome: Outcome::of(response.committed), ids_kept })
    }

    /// Reads keys of several key spaces as of one moment. Returns one result for each key, in order: `None` if it does not
    /// exist.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn read<K: Into<Key>>(
        &self,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<Vec<Option<KeyValue>>, Error> {
        Ok(self.read_with_items(keys.into_iter().map(Into::into).collect(), Vec::new()).await?.0)
    }

    /// Like [`Transactions::read`], for keys and the items of tables. Either list may be empty.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn read_with_items(
        &self,
        keys: Vec<Key>,
        items: Vec<Item>,
    ) -> Result<(Vec<Option<KeyValue>>, Vec<FoundItem>), Error> {
        let of_items =
            items.iter().map(|it| pb::Key { item: Some(it.0.clone()), ..pb::Key::default() });
        let keys: Vec<pb::Key> = keys.into_iter().map(Key::into_message).chain(of_items).collect();
        let key_spaces = keys.iter().map(|key| key.key_space.as_str()).collect();
        let send = |call: Call, credentials| {
            let znode_digests = self.credentials.znode_digests.clone();
            let request = pb::ReadRequest { keys: keys.clone(), credentials, znode_digests };
            async move { service(&call).read(call.request(request)).await }
        };
        let mut results = self.call(Kind::Read, &key_spaces, send).await?.results;
        if results.len() != keys.len() {
            let text = format!("the response has {} keys instead of {}", results.len(), keys.len());
            return Err(Error::Unavailable(text));
        }
        let found = results.split_off(keys.len() - items.len()).into_iter().zip(items);
        let found = found.map(|(it, key)| FoundItem {
            json: Some(it.item).filter(|it| !it.is_empty()),
            key,
            version: it.item_version,
        });
        Ok((results.into_iter().map(|result| result.kv).collect(), found.collect()))
    }

    /// Returns the id that tells a topic from earlier and later ones of its name, for [`Advance::topic_id`]. Ask before the
    /// consumer starts. It is empty, and requires nothing, below cluster version 6.
    ///
    /// # Errors
    /// [`Error::Refused`] with the code `NotFound` if there is no such topic.
    pub async fn topic_id(&self, topic: &str) -> Result<Bytes, Error> {
        let send = |call: Call| async move {
            let request = GetTopicIdRequest { topic: topic.to_owned() };
            StreamsClient::new(call.channel()).get_topic_id(call.request(request)).await
        };
        match self.client.call(Kind::Read, send).await {
            Ok(response) => Ok(response.id),
            // A member of release 0.5, which admits only administrators to an unknown method. If the user really lacks the right to
            // the topic, the commit is refused.
            Err(Error::Refused(refusal))
                if refusal.code == Code::PermissionDenied
                    || (refusal.code == Code::Unimplemented
                        && !refusal.message.starts_with("synod: ")) =>
            {
                Ok(Bytes::new())
            }
            Err(error) => Err(error),
        }
    }

    /// Like [`Client::call`], with the credentials for these key spaces.
    async fn call<T, F>(
        &self,
        kind: Kind,
        key_spaces: &BTreeSet<&str>,
        send: impl Fn(Call, Vec<pb::Credentials>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let send = &send;
        let attempt = |call: Call| async move {
            // Each refusal names one key space whose token has expired.
            let mut renewals_left = key_spaces.len();
            loop {
                let tokens = self.credentials.tokens(&call, key_spaces).await?;
                match send(call.clone(), tokens.clone()).await {
                    Err(status)
                        if renewals_left > 0 && self.credentials.forget(&tokens, &status) =>
                    {
                        renewals_left -= 1;
                    }
                    response => return response,
                }
            }
        };
        self.client.call(kind, attempt).await.map_err(explain_missing_service)
    }
}

fn service(call: &Call) -> TransactionsClient<Channel> {
    TransactionsClient::new(call.channel()).max_decoding_message_size(usize::MAX)
}

fn explain_missing_service(mut error: Error) -> Error {
    if let Error::Refused(refusal) = &mut error
        && refusal.code == Code::Unimplemented
        && !refusal.message.starts_with("synod: ")
    {
        refusal.message = "this server has no commits over key spaces, znodes and files: install \
                           a newer Synod on all members, then run `synod cluster upgrade`"
            .into();
    }
    error
}
