//! The services that a node offers over byte streams.
//!
//! # Invariants
//! - A stream that is accepted has a place in the queue of its service.
//! - A node that stops offers no service.

use crate::limits::STREAMS_WAITING_MAX;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use synod_consensus::StoreId;
use synod_transport::{InboundStream, Refusal, Service, TakeStream};
use tokio::sync::mpsc::{self, error::TrySendError};

type Sender = mpsc::Sender<(StoreId, InboundStream)>;

/// The services that this node offers, and where their streams go.
#[derive(Debug, Default)]
pub(crate) struct Services {
    offered: Mutex<BTreeMap<Service, Sender>>,
}

impl Services {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Service, Sender>> {
        self.offered.lock()
    }

    /// Offers `service` for as long as the receiver lives.
    pub(crate) fn offer(&self, service: Service) -> mpsc::Receiver<(StoreId, InboundStream)> {
        let (sender, receiver) = mpsc::channel(STREAMS_WAITING_MAX);
        self.lock().insert(service, sender);
        receiver
    }

    /// Withdraws all services, and closes their queues.
    pub(crate) fn withdraw_all(&self) {
        self.lock().clear();
    }

    /// Reserves a place for a stream of `from`.
    pub(crate) fn accept(&self, from: StoreId, service: Service) -> Result<TakeStream, Refusal> {
        let offered = self.lock().get(&service).cloned();
        let sender = offered.ok_or_else(|| Refusal::unknown_service(service))?;
        match sender.try_reserve_owned() {
            Ok(place) => Ok(Box::new(move |stream| drop(place.send((from, stream))))),
            Err(TrySendError::Full(_)) => Err(Refusal::busy(service)),
            Err(TrySendError::Closed(_)) => Err(Refusal::unknown_service(service)),
        }
    }
}
