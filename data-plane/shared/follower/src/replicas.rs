//! Failover between the replicas of the control plane.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tonic::{Code, Response, Status};

use crate::ControlChannel;

/// Chooses the control plane replica to send requests to. Switches to the next replica when the current one is
/// unavailable. Clones share the choice.
#[derive(Debug, Clone)]
pub struct ReplicaSelector<S> {
    sources: Arc<[S]>,
    next: Arc<AtomicUsize>,
}

impl<S: ControlChannel> ReplicaSelector<S> {
    /// Creates a selector that starts with the first of `sources`.
    ///
    /// # Panics
    /// Panics if `sources` is empty.
    #[must_use]
    pub fn new(sources: Vec<S>) -> Self {
        assert!(!sources.is_empty(), "there is a control plane somewhere");
        Self {
            sources: sources.into(),
            next: Arc::default(),
        }
    }

    /// Returns the replica to use for the next request.
    #[must_use]
    pub fn current(&self) -> S {
        let at = self.next.load(Ordering::Relaxed) % self.sources.len();
        self.sources[at].clone()
    }

    /// Returns the current replica, and switches to the next one.
    #[must_use]
    pub fn take_turn(&self) -> S {
        let at = self.next.fetch_add(1, Ordering::Relaxed) % self.sources.len();
        self.sources[at].clone()
    }

    /// Returns the message of a response, and switches to the next replica if the status is `Unavailable`.
    ///
    /// # Errors
    /// Returns the request's error unchanged.
    pub fn fail_over_if_unavailable<T>(
        &self,
        response: Result<Response<T>, Status>,
    ) -> Result<T, Status> {
        if let Err(status) = &response
            && status.code() == Code::Unavailable
        {
            self.next.fetch_add(1, Ordering::Relaxed);
        }
        response.map(Response::into_inner)
    }
}
