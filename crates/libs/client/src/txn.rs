//! Transactions: if all conditions hold, some operations are applied, otherwise others, in one
//! revision.

use crate::kv::{Delete, DeleteAnswer, Get, GetAnswer, Put, PutAnswer, revision};
use crate::{Client, Error, Kind, Sequencer};
use bytes::Bytes;
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::request_op::Request;
use pb::response_op::Response;
use synod_api::etcdserverpb as pb;

/// A condition on one key.
#[derive(Clone, PartialEq, Debug)]
pub struct Compare(pub(crate) pb::Compare);

impl Compare {
    fn new(
        key: impl Into<Bytes>,
        target: CompareTarget,
        result: CompareResult,
        given: TargetUnion,
    ) -> Self {
        Self(pb::Compare {
            result: result.into(),
            target: target.into(),
            key: key.into(),
            range_end: Bytes::new(),
            target_union: Some(given),
        })
    }

    /// The key exists.
    pub fn exists(key: impl Into<Bytes>) -> Self {
        let given = TargetUnion::CreateRevision(0);
        Self::new(key, CompareTarget::Create, CompareResult::NotEqual, given)
    }

    /// The key does not exist.
    pub fn missing(key: impl Into<Bytes>) -> Self {
        Self::created_at(key, 0)
    }

    /// The key was created at this revision.
    pub fn created_at(key: impl Into<Bytes>, revision: i64) -> Self {
        let given = TargetUnion::CreateRevision(revision);
        Self::new(key, CompareTarget::Create, CompareResult::Equal, given)
    }

    /// The key was last modified at this revision.
    pub fn modified_at(key: impl Into<Bytes>, revision: i64) -> Self {
        let given = TargetUnion::ModRevision(revision);
        Self::new(key, CompareTarget::Mod, CompareResult::Equal, given)
    }

    /// The key has this value.
    pub fn value(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        let given = TargetUnion::Value(value.into());
        Self::new(key, CompareTarget::Value, CompareResult::Equal, given)
    }

    /// The key is attached to this lease.
    pub fn lease(key: impl Into<Bytes>, lease: i64) -> Self {
        let given = TargetUnion::Lease(lease);
        Self::new(key, CompareTarget::Lease, CompareResult::Equal, given)
    }

    /// The claim of this grant still exists. Add this condition to writes that the lock protects.
    #[must_use]
    pub fn sequencer(sequencer: &Sequencer) -> Self {
        Self::created_at(sequencer.claim().clone(), sequencer.generation().0)
    }

    /// Any other condition.
    #[must_use]
    pub fn raw(compare: pb::Compare) -> Self {
        Self(compare)
    }
}

/// A transaction: conditions, and the operations for either outcome.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Txn(pub(crate) pb::TxnRequest);

impl Txn {
    /// Creates a transaction that does nothing.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a condition. All conditions must hold.
    #[must_use]
    pub fn when(mut self, compare: Compare) -> Self {
        self.0.compare.push(compare.0);
        self
    }

    /// Adds an operation for the case that all conditions hold.
    #[must_use]
    pub fn then(mut self, operation: impl Into<Operation>) -> Self {
        self.0.success.push(operation.into().0);
        self
    }

    /// Adds an operation for the case that a condition does not hold.
    #[must_use]
    pub fn otherwise(mut self, operation: impl Into<Operation>) -> Self {
        self.0.failure.push(operation.into().0);
        self
    }

    /// Returns whether neither branch modifies anything.
    fn is_read(&self) -> bool {
        let mut operations = self.0.success.iter().chain(&self.0.failure);
        operations.all(|operation| matches!(operation.request, Some(Request::RequestRange(_))))
    }
}

/// An operation of a transaction.
#[derive(Clone, PartialEq, Debug)]
pub struct Operation(pb::RequestOp);

impl From<Get> for Operation {
    fn from(get: Get) -> Self {
        Self(pb::RequestOp { request: Some(Request::RequestRange(get.0)) })
    }
}

impl From<Put> for Operation {
    fn from(put: Put) -> Self {
        Self(pb::RequestOp { request: Some(Request::RequestPut(put.0)) })
    }
}

impl From<Delete> for Operation {
    fn from(delete: Delete) -> Self {
        Self(pb::RequestOp { request: Some(Request::RequestDeleteRange(delete.0)) })
    }
}

impl From<Txn> for Operation {
    fn from(txn: Txn) -> Self {
        Self(pb::RequestOp { request: Some(Request::RequestTxn(txn.0)) })
    }
}

/// The result of a transaction.
#[derive(Clone, PartialEq, Debug)]
pub struct TxnAnswer {
    /// Whether the conditions held.
    pub succeeded: bool,
    /// The revision that the transaction created, or the current one if it changed nothing.
    pub revision: i64,
    /// The results of the operations, in order.
    pub answers: Vec<Answer>,
}

/// The result of one operation.
#[derive(Clone, PartialEq, Debug)]
pub enum Answer {
    /// The result of a [`Get`].
    Get(GetAnswer),
    /// The result of a [`Put`].
    Put(PutAnswer),
    /// The result of a [`Delete`].
    Delete(DeleteAnswer),
    /// The result of a nested [`Txn`].
    Txn(TxnAnswer),
}

impl From<pb::TxnResponse> for TxnAnswer {
    fn from(answer: pb::TxnResponse) -> Self {
        let steps = answer.responses.into_iter().filter_map(|step| step.response);
        Self {
            succeeded: answer.succeeded,
            revision: revision(answer.header),
            answers: steps.map(Answer::from).collect(),
        }
    }
}

impl From<Response> for Answer {
    fn from(answer: Response) -> Self {
        match answer {
            Response::ResponseRange(answer) => Self::Get(answer.into()),
            Response::ResponsePut(answer) => Self::Put(answer.into()),
            Response::ResponseDeleteRange(answer) => Self::Delete(answer.into()),
            Response::ResponseTxn(answer) => Self::Txn(answer.into()),
        }
    }
}

impl Client {
    /// Executes a transaction at most once. A transaction that only reads is retried as needed.
    ///
    /// # Errors
    /// [`Error::Unknown`] if the transaction may have been applied.
    pub async fn txn(&self, txn: Txn) -> Result<TxnAnswer, Error> {
        let kind = if txn.is_read() { Kind::Read } else { Kind::Once };
        self.txn_as(kind, txn).await
    }

    pub(crate) async fn txn_as(&self, kind: Kind, txn: Txn) -> Result<TxnAnswer, Error> {
        let call = |call: crate::Call| {
            let request = call.request(txn.0.clone());
            async move { call.kv().txn(request).await }
        };
        self.call(kind, call).await.map(TxnAnswer::from)
    }
}
