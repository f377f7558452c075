//! The metrics that services write themselves.

use parking_lot::RwLock;
use std::fmt;
use synod_metrics::Text;

type Writer = Box<dyn Fn(&mut Text) + Send + Sync>;

#[derive(Default)]
pub(super) struct Services(RwLock<Vec<Writer>>);

impl Services {
    pub(super) fn add(&self, writer: Writer) {
        self.0.write().push(writer);
    }

    pub(super) fn write(&self, text: &mut Text) {
        self.0.read().iter().for_each(|write| write(text));
    }
}

impl fmt::Debug for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Services").finish_non_exhaustive()
    }
}
