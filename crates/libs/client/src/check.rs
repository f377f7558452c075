//! Checks whether a lock grant is still valid, for the resources that the lock protects.

use crate::kv::Get;
use crate::{Call, Client, Error, Keys, Kind, Sequencer};
use synod_api::synod::lock::v1::CheckSequencerRequest;
use synod_api::synod::lock::v1::check_sequencer_response::Standing as WireStanding;
use synod_api::synod::lock::v1::locks_client::LocksClient;
use synod_lock::{Claim, LeaseId, Revision, Standing, standing};
use tonic::Code;

/// The validity of a [`Sequencer`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Check {
    /// The claim holds the lock.
    Valid,
    /// The claim is waiting and was never granted.
    Waiting,
    /// The session expired without being closed, and the lock-delay still keeps others from the
    /// lock.
    Lingering,
    /// The claim is gone, and another claim holds the lock.
    Superseded,
    /// The claim is gone, and no claim holds the lock.
    Ended,
}

impl Client {
    /// Returns whether a sequencer is valid now. It may become invalid right after this call. To
    /// make a write depend on it, use a transaction with [`crate::Compare::sequencer`]. Synod
    /// answers in one call; for etcd, the client reads the queue and decides itself.
    ///
    /// # Errors
    /// No member could answer.
    pub async fn check(&self, sequencer: &Sequencer) -> Result<Check, Error> {
        let text = sequencer.to_string();
        let ask = |call: Call| {
            let request = call.request(CheckSequencerRequest { sequencer: text.clone() });
            async move { LocksClient::new(call.channel()).check_sequencer(request).await }
        };
        match self.call(Kind::Read, ask).await {
            Ok(answer) => check_from_wire(answer.standing()),
            Err(Error::Refused(refusal)) if refusal.code == Code::Unimplemented => {
                self.check_by_reading(sequencer).await
            }
            Err(error) => Err(error),
        }
    }

    /// Like [`Client::check`], with a linearizable read of the queue, which any etcd v3 server
    /// supports. It cannot detect [`Check::Lingering`] and returns [`Check::Valid`] instead, since
    /// no other claim holds the lock.
    ///
    /// # Errors
    /// No member could answer.
    pub async fn check_by_reading(&self, sequencer: &Sequencer) -> Result<Check, Error> {
        let lock = sequencer.lock();
        let range = lock.range();
        let queue = self.get(Get::new(Keys::range(range.start, range.end)).keys_only()).await?;
        let claim = |kv: &crate::KeyValue| {
            lock.claim_of(&kv.key, Revision(kv.create_revision), LeaseId(kv.lease))
        };
        let claims: Vec<Claim> = queue.kvs.iter().filter_map(claim).collect();
        Ok(match standing(&claims, sequencer.claim(), sequencer.generation()) {
            Standing::Holds => Check::Valid,
            Standing::Waits(_) => Check::Waiting,
            Standing::Gone if claims.is_empty() => Check::Ended,
            Standing::Gone => Check::Superseded,
        })
    }
}

fn check_from_wire(standing: WireStanding) -> Result<Check, Error> {
    match standing {
        WireStanding::Valid => Ok(Check::Valid),
        WireStanding::Waiting => Ok(Check::Waiting),
        WireStanding::Lingering => Ok(Check::Lingering),
        WireStanding::Superseded => Ok(Check::Superseded),
        WireStanding::Ended => Ok(Check::Ended),
        WireStanding::Unknown => {
            Err(Error::Unavailable("the member's answer is unknown to this client".into()))
        }
    }
}
