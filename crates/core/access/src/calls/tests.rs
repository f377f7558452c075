//! Calls between two members, over streams in memory.

use super::callee::STREAMS_PER_MEMBER_MAX;
use super::connection::UNRESPONSIVE_MAX;
use super::*;
use crate::{Feature, InboundStream, Opening, Peers, Service, Stream};
use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use synod_consensus::StoreId;
use synod_transaction::Sent;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

const CALLEE: StoreId = StoreId(2);
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);

#[derive(Default)]
struct Network {
    is_version_5: bool,
    offers: Mutex<BTreeMap<Service, mpsc::Sender<(StoreId, InboundStream)>>>,
    opened: Mutex<Vec<Service>>,
    is_lost: watch::Sender<bool>,
    /// The requests that have run to their end.
    finished: Arc<Mutex<Vec<Bytes>>>,
}

impl Peers for Network {
    fn store(&self) -> StoreId {
        StoreId(1)
    }

    fn leader(&self) -> watch::Receiver<Option<StoreId>> {
        watch::channel(None).1
    }

    fn supports(&self, _: Feature) -> bool {
        !self.is_version_5
    }

    fn open_stream(&self, _: StoreId, service: Service) -> Opening {
        self.opened.lock().push(service);
        let offer = self.offers.lock().get(&service).cloned();
        let from = self.store();
        Box::pin(async move {
            let (near, far) = Stream::pair_in_memory();
            let offer = offer.ok_or(io::ErrorKind::Unsupported)?;
            offer.send((from, InboundStream::uncounted(far))).await.unwrap();
            Ok(near)
        })
    }

    fn lost(&self, _: StoreId) -> Boxed<()> {
        let mut is_lost = self.is_lost.subscribe();
        Box::pin(async move { _ = is_lost.wait_for(|is_lost| *is_lost).await })
    }

    fn take_streams(&self, service: Service) -> mpsc::Receiver<(StoreId, InboundStream)> {
        let (offer, streams) = mpsc::channel(1);
        self.offers.lock().insert(service, offer);
        streams
    }
}

impl Network {
    /// Offers a service that waits for as many seconds as the first byte of a request says, and returns the request. It fails on an
    /// empty request.
    fn offer(&self, service: Service) -> Calls {
        let finished = Arc::clone(&self.finished);
        tokio::spawn(serve_calls(self, service, move |_, request| {
            let finished = Arc::clone(&finished);
            async move {
                let seconds = *request.first().ok_or(io::ErrorKind::InvalidData)?;
                sleep(u32::from(seconds) * SECOND).await;
                finished.lock().push(request.clone());
                Ok(request)
            }
        }));
        Calls::new(service)
    }

    async fn call(&self, calls: &Calls, request: &[u8]) -> Result<Bytes, CallError> {
        calls.call(self, CALLEE, Bytes::copy_from_slice(request), HOUR).await
    }
}

#[tokio::test(start_paused = true)]
async fn calls_share_a_stream_and_overtake_each_other() {
    let network = Network::default();
    let calls = network.offer(Service::REPORTS);
    let requests = [[3], [1], [2]];
    let responses = join_all(requests.iter().map(|request| network.call(&calls, request))).await;
    for (request, response) in requests.iter().zip(responses) {
        assert_eq!(response.unwrap()[..], request[..]);
    }
    assert_eq!(network.finished.lock().concat(), [1, 2, 3]);
    assert_eq!(*network.opened.lock(), [Service::REPORTS]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_call_ends_at_once_and_spares_the_others() {
    let network = Network::default();
    let calls = network.offer(Service::TABLES);
    let too_long = vec![0; CALL_BYTES_MAX + 1];
    let failing = async {
        let began = Instant::now();
        assert_eq!(network.call(&calls, &[]).await.unwrap_err().sent, Sent::Perhaps);
        assert_eq!(network.call(&calls, &too_long).await.unwrap_err().sent, Sent::CertainlyNot);
        assert!(began.elapsed() < SECOND);
    };
    let (slow, ()) = tokio::join!(network.call(&calls, &[5]), failing);
    assert_eq!(slow.unwrap()[..], [5]);
    assert_eq!(network.opened.lock().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_service_that_is_not_offered_has_certainly_received_nothing() {
    let error = Network::default().call(&Calls::new(Service::TABLES), &[0]).await.unwrap_err();
    assert_eq!((error.sent, error.cause.kind()), (Sent::CertainlyNot, io::ErrorKind::Unsupported));
}

#[tokio::test(start_paused = true)]
async fn the_loss_of_a_member_ends_its_calls_but_not_their_work() {
    let network = Network::default();
    let calls = network.offer(Service::TABLES);
    let losing = async {
        sleep(SECOND).await;
        network.is_lost.send_replace(true);
    };
    let (interrupted, ()) = tokio::join!(network.call(&calls, &[5]), losing);
    assert_eq!(interrupted.unwrap_err().sent, Sent::Perhaps);

    network.is_lost.send_replace(false);
    network.call(&calls, &[10]).await.unwrap();
    assert_eq!(network.finished.lock().concat(), [5, 10]);
    assert_eq!(network.opened.lock().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_is_given_up_before_it_is_written_is_never_sent() {
    let network = Network::default();
    let mut streams = network.take_streams(Service::TABLES);
    let calls = Calls::new(Service::TABLES);
    let call = |request: Vec<u8>| calls.call(&network, CALLEE, request.into(), SECOND);
    // The callee does not read yet, so the first request blocks the stream.
    call(vec![1; CALL_BYTES_MAX]).await.unwrap_err();
    call(vec![2]).await.unwrap_err();

    let (_, mut stream) = streams.recv().await.unwrap();
    let reading = async {
        let framing = Plain::of(Service::TABLES);
        framing.read(&mut stream).await.unwrap();
        framing.read(&mut stream).await.unwrap()
    };
    let (_, next) = tokio::join!(call(vec![3]), reading);
    assert_eq!(next, (2, Some(Bytes::from_static(&[3]))));
}

#[tokio::test(start_paused = true)]
async fn a_stream_is_replaced_if_no_call_succeeds_after_one_was_given_up() {
    let network = Network::default();
    let calls = network.offer(Service::TABLES);
    for (is_followed_by_success, streams) in [(true, 1), (false, 2)] {
        calls.call(&network, CALLEE, vec![5].into(), SECOND).await.unwrap_err();
        if is_followed_by_success {
            network.call(&calls, &[0]).await.unwrap();
        }
        sleep(UNRESPONSIVE_MAX + SECOND).await;
        network.call(&calls, &[0]).await.unwrap();
        assert_eq!(network.opened.lock().len(), streams);
    }
}

#[tokio::test(start_paused = true)]
async fn further_requests_wait_while_too_many_are_in_progress() {
    let network = Network::default();
    let calls = network.offer(Service::TABLES);
    let in_progress_max = Plain::of(Service::TABLES).in_progress_max();
    let all = join_all((0..=in_progress_max).map(|_| network.call(&calls, &[10])));
    let counting = async {
        sleep(15 * SECOND).await;
        network.finished.lock().len()
    };
    let (responses, finished_early) = tokio::join!(all, counting);
    assert_eq!(finished_early, in_progress_max);
    assert!(responses.iter().all(Result::is_ok));
}

#[tokio::test(start_paused = true)]
async fn abandoned_streams_of_a_member_do_not_pile_up() {
    let network = Network::default();
    let calls = network.offer(Service::TABLES);
    let mut abandoned = Vec::new();
    for _ in 0..STREAMS_PER_MEMBER_MAX {
        abandoned.push(network.open_stream(CALLEE, Service::TABLES).await.unwrap());
    }
    network.call(&calls, &[0]).await.unwrap();
    assert_eq!(abandoned[0].read(&mut [0]).await.unwrap(), 0);
    assert!(tokio::time::timeout(HOUR, abandoned[1].read(&mut [0])).await.is_err());
}

/// The bytes of the format's description.
#[tokio::test(start_paused = true)]
async fn messages_keep_their_format() {
    let network = Network::default();
    network.offer(Service::REPORTS);
    let mut stream = network.open_stream(CALLEE, Service(14)).await.unwrap();
    let samples: [(&[u8], &[u8]); 2] = [
        (b"\x02\0\0\0\x07\0\0\0\0\0\0\0\0x", b"\x02\0\0\0\x07\0\0\0\0\0\0\0\0x"),
        (b"\0\0\0\0\x08\0\0\0\0\0\0\0", b"\xff\xff\xff\xff\x08\0\0\0\0\0\0\0"),
    ];
    for (request, expected) in samples {
        stream.write_all(request).await.unwrap();
        let mut response = vec![0; expected.len()];
        stream.read_exact(&mut response).await.unwrap();
        assert_eq!(response, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn in_version_5_each_call_has_a_stream_to_the_old_number() {
    let network = Network { is_version_5: true, ..Network::default() };
    let calls = network.offer(Service::REPORTS);
    assert_eq!(network.call(&calls, &[1]).await.unwrap()[..], [1]);
    assert_eq!(network.call(&calls, &[6, 0, 60]).await.unwrap()[..], [6, 0, 60]);
    assert_eq!(*network.opened.lock(), [Service(8); 2]);
}
