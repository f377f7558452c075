//! Checks requests and responses against the reference model.
//!
//! The log gives the order: a request whose entry takes effect is linearized there. Any other response must fit one of the
//! states between the request and the response.

use super::model::{BUCKET, Model, Operation, name};
use super::node::Error;
use bytes::Bytes;
use synod_files_rules::{Refusal, State};

pub(super) type RequestId = usize;

/// The bytes of a get, or why a request failed.
pub(super) type Response = Result<Option<Bytes>, Error>;

struct Request {
    operation: Operation,
    /// The newest model when the request began.
    begun: usize,
    has_effect: bool,
    /// Whether its client was told what became of it.
    is_settled: bool,
}

pub(super) struct History {
    requests: Vec<Request>,
    /// The model after each request that took effect.
    models: Vec<Model>,
}

impl Default for History {
    fn default() -> Self {
        Self { requests: Vec::new(), models: vec![Model::default()] }
    }
}

impl History {
    /// The number of requests, and of those with a known outcome.
    pub(super) fn counts(&self) -> (u64, u64) {
        let settled = self.requests.iter().filter(|it| it.is_settled);
        (self.requests.len() as u64, settled.count() as u64)
    }

    /// The model as it was so many writes ago.
    pub(super) fn recent(&self, age: usize) -> &Model {
        &self.models[self.models.len().saturating_sub(age + 1)]
    }

    pub(super) fn begin(&mut self, operation: Operation) -> RequestId {
        let begun = self.models.len() - 1;
        self.requests.push(Request { operation, begun, has_effect: false, is_settled: false });
        self.requests.len() - 1
    }

    /// Checks that an entry of a request may still take effect.
    pub(super) fn note_effect(&mut self, id: RequestId) -> Result<(), String> {
        let Request { operation, has_effect, is_settled, .. } = &mut self.requests[id];
        match (std::mem::replace(has_effect, true), is_settled) {
            (true, _) => Err(format!("{operation:?} took effect twice")),
            (false, true) => Err(format!("{operation:?} took effect after its response")),
            (false, false) => Ok(()),
        }
    }

    /// Checks that the state after a request's entry is the model's.
    pub(super) fn apply(&mut self, id: RequestId, state: &State) -> Result<(), String> {
        let (operation, mut model) = (&self.requests[id].operation, self.recent(0).clone());
        model.apply(operation).map_err(|why| format!("{operation:?} took effect, but {why}"))?;
        let mut expected: Vec<_> =
            model.objects.iter().map(|(at, it)| (name(*at), it.etag())).collect();
        if state.bucket(BUCKET).is_ok_and(|it| it.settings.is_versioned()) {
            let old = model.replaced.iter();
            expected.extend(old.flat_map(|(at, all)| all.iter().map(|it| (name(*at), *it))));
        }
        let found =
            state.versions().filter(|it| !it.as_ref().is_ok_and(|it| it.1.version.is_marker));
        let found = found.map(|found| found.map(|(name, object)| (name, object.etag)));
        let found = found.collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string())?;
        if found != expected {
            return Err(format!(
                "after {operation:?} the versions are {found:?}, not {expected:?}"
            ));
        }
        self.models.push(model);
        Ok(())
    }

    pub(super) fn end(&mut self, id: RequestId, response: &Response) -> Result<(), String> {
        let Request { operation, begun, has_effect, is_settled } = &mut self.requests[id];
        let is_explained = |answer: Result<Option<Bytes>, Refusal>| {
            self.models[*begun..].iter().any(|model| {
                let mut after = model.clone();
                after.apply(operation) == answer && after == *model
            })
        };
        let is_right = match response {
            Err(Error::Unknown) => return Ok(()),
            _ if *has_effect => response.is_ok(),
            Err(Error::Unavailable | Error::Collected | Error::Refused(Refusal::WriterEnded)) => {
                true
            }
            Err(Error::Refused(refusal)) => is_explained(Err(*refusal)),
            Ok(bytes) => is_explained(Ok(bytes.clone())),
        };
        *is_settled = true;
        if is_right {
            return Ok(());
        }
        let why = if *has_effect { "it took effect" } else { "no state meanwhile explains that" };
        Err(format!("{operation:?} got {response:?}, but {why}"))
    }
}
