//! Pages for browsers on a port with gRPC.

use crate::frontend::Frontend;
use crate::http::Services;

/// Puts pages in front of everything else on a port, if it is among the extensions of the port's [`Frontend`].
///
/// The function gets the frontend, the port's gRPC services [for its own calls](crate::grpc::uncounted_services), and what answers all other
/// requests. No [`Origins`](crate::Origins) are checked before it.
#[derive(Clone, Copy, Debug)]
pub struct Site(pub fn(Frontend, Services, Services) -> Services);
