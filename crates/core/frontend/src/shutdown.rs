//! The signal that a server stops.

use tokio::sync::watch;

/// Tells open streams that the server is stopping.
#[derive(Clone, Debug)]
pub struct ShutdownSignal(watch::Receiver<bool>);

impl From<watch::Receiver<bool>> for ShutdownSignal {
    fn from(closing: watch::Receiver<bool>) -> Self {
        Self(closing)
    }
}

impl ShutdownSignal {
    /// Waits until the server stops or is gone.
    pub async fn wait(&mut self) {
        // An error means that the server is gone.
        let _ = self.0.wait_for(|closing| *closing).await;
    }

    /// Whether the server stops or is gone.
    #[must_use]
    pub fn is_given(&self) -> bool {
        *self.0.borrow() || self.0.has_changed().is_err()
    }

    /// Like [`ShutdownSignal::wait`], but owns the signal.
    pub async fn signal(mut self) {
        self.wait().await;
    }

    /// Runs a server whose signal is given once `shutdown` completes, until it has ended, which takes some time after that.
    pub async fn run<F: Future<Output = ()>>(
        shutdown: impl Future<Output = ()>,
        server: impl FnOnce(Self) -> F,
    ) {
        let (closer, closing) = watch::channel(false);
        let close = async {
            shutdown.await;
            closer.send_replace(true);
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = server(closing.into()) => {}
            () = close => unreachable!("it never completes"),
        }
    }
}
