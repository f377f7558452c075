//! The KV service: reads, writes, transactions, compaction.
//!
//! Reads wait for a confirmation of leadership unless they are serializable. A transaction that
//! only reads is handled as a read. Every write is one proposal. The fast path calls the functions
//! that the service calls.

use crate::proto::etcdserverpb as pb;
use crate::range_stream::{self, Chunks};
use crate::response_memory::within_pool;
use crate::write_memory::reserve_for_write;
use crate::{convert, usage, validate};
use std::sync::Arc;
use synod_memory::Reservation;
use synod_mvcc::{
    Command, Range, RangeEnd, RangeReply, ReadMeter, Reader, Reply, Revision, Txn, TxnOperation,
    TxnReply,
};
use synod_service::errors::refusal;
use synod_service::{Call, ServiceBase, header};
use tonic::{Request, Response, Status};

/// The service.
pub(crate) struct Kv(pub(crate) ServiceBase);

#[tonic::async_trait]
impl pb::kv_server::Kv for Kv {
    async fn range(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<pb::RangeResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        range(&call, request).await.map(reserved)
    }

    type RangeStreamStream = Chunks;

    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<Chunks>, Status> {
        let (call, request) = self.0.admit_stream(request).await?;
        validate::range_stream(&request)?;
        let chunks = if request.count_only {
            range_stream::whole(read_range(&call, request).await?.0)
        } else {
            range_stream::open(call, request).await?
        };
        Ok(Response::new(chunks))
    }

    async fn put(
        &self,
        request: Request<pb::PutRequest>,
    ) -> Result<Response<pb::PutResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        put(&call, request).await.map(Response::new)
    }

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        delete_range(&call, request).await.map(Response::new)
    }

    async fn txn(
        &self,
        request: Request<pb::TxnRequest>,
    ) -> Result<Response<pb::TxnResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        txn(&call, request).await.map(reserved)
    }

    async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Result<Response<pb::CompactionResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        let command = Command::Compact { revision: Revision(request.revision) };
        let (_, revision) = call.propose(command).await?;
        Ok(Response::new(pb::CompactionResponse { header: Some(header::at(&call, revision)) }))
    }
}

/// The port keeps the reservation until the message is encoded.
fn reserved<T>((message, reservation): (T, Reservation)) -> Response<T> {
    let mut response = Response::new(message);
    response.extensions_mut().insert(Arc::new(reservation));
    response
}

pub(crate) async fn range(
    call: &Call,
    request: pb::RangeRequest,
) -> Result<(pb::RangeResponse, Reservation), Status> {
    validate::range(&request)?;
    read_range(call, request).await
}

pub(crate) async fn put(call: &Call, request: pb::PutRequest) -> Result<pb::PutResponse, Status> {
    validate::put(&request)?;
    validate::size(&request, &call.limits())?;
    let (reply, revision) = call.propose(Command::Put(convert::put(request))).await?;
    let Reply::Put(reply) = reply else { unreachable!("a put is answered as a put") };
    Ok(convert::put_reply(reply, header::at(call, revision)))
}

pub(crate) async fn delete_range(
    call: &Call,
    request: pb::DeleteRangeRequest,
) -> Result<pb::DeleteRangeResponse, Status> {
    validate::delete(&request)?;
    validate::size(&request, &call.limits())?;
    let delete = convert::delete(request);
    let _reservation = if delete.want_previous {
        let success = vec![TxnOperation::Delete(delete.clone())];
        Some(reserve_for_write(call, &Txn { success, ..Txn::default() }).await?)
    } else {
        None
    };
    let (reply, revision) = call.propose(Command::Delete(delete)).await?;
    let Reply::Delete(reply) = reply else { unreachable!("a delete is answered as a delete") };
    Ok(convert::delete_reply(reply, header::at(call, revision)))
}

pub(crate) async fn txn(
    call: &Call,
    request: pb::TxnRequest,
) -> Result<(pb::TxnResponse, Reservation), Status> {
    validate::txn(&request, &call.limits())?;
    validate::size(&request, &call.limits())?;
    let serializable = convert::is_serializable(&request);
    let txn = convert::txn(request);
    txn.check_duplicates().map_err(refusal)?;
    let recorded = call.usage.is_recorded().then(|| Box::new(txn.clone()));
    let ((reply, revision), reservation) = if txn.is_read_only() {
        within_pool(call, |meter| read_txn(call, txn.clone(), serializable, meter)).await?
    } else {
        let reservation = reserve_for_write(call, &txn).await?;
        (write_txn(call, txn).await?, reservation)
    };
    if let Some(txn) = recorded {
        usage::record_txn(call, &txn, &reply);
    }
    Ok((convert::txn_reply(reply, revision, header::at(call, revision)), reservation))
}

async fn read_range(
    call: &Call,
    request: pb::RangeRequest,
) -> Result<(pb::RangeResponse, Reservation), Status> {
    let serializable = request.serializable;
    let range = convert::range(request);
    let ((reply, revision), reservation) =
        within_pool(call, |meter| read_keys(call, range.clone(), serializable, meter)).await?;
    if range.range.end != RangeEnd::Single && call.usage.is_recorded() {
        usage::record_range(call, &range, &reply);
    }
    Ok((convert::range_reply(reply, header::at(call, revision)), reservation))
}

async fn read_keys(
    call: &Call,
    range: Range,
    serializable: bool,
    meter: Arc<dyn ReadMeter>,
) -> Result<(RangeReply, Revision), Status> {
    let small = range.range.end == RangeEnd::Single;
    if serializable {
        let read =
            move |reader: &Reader| (reader.metered(meter).range_stale(&range), reader.revision());
        let (reply, revision) = call.read(small, read).await?;
        Ok((reply.map_err(|error| call.read_error(error))?, revision))
    } else {
        call.read_newest(small, (range, meter), |reader, (range, meter)| {
            reader.metered(Arc::clone(meter)).range(range)
        })
        .await
    }
}

async fn read_txn(
    call: &Call,
    txn: Txn,
    serializable: bool,
    meter: Arc<dyn ReadMeter>,
) -> Result<(TxnReply, Revision), Status> {
    if serializable {
        let read = move |reader: &Reader| {
            (reader.metered(meter).read_only_txn_stale(&txn), reader.revision())
        };
        let (reply, revision) = call.read(false, read).await?;
        Ok((reply.map_err(|error| call.read_error(error))?, revision))
    } else {
        call.read_newest(false, (txn, meter), |reader, (txn, meter)| {
            reader.metered(Arc::clone(meter)).read_only_txn(txn)
        })
        .await
    }
}

async fn write_txn(call: &Call, txn: Txn) -> Result<(TxnReply, Revision), Status> {
    let (reply, revision) = call.propose(Command::Txn(txn)).await?;
    let Reply::Txn(reply) = reply else { unreachable!("a txn is answered as a txn") };
    Ok((reply, revision))
}
