//! A handle for inspecting the response to a request.

use std::fmt::Debug;
use std::sync::{Arc, OnceLock};

use dmq_replica::{Reply, RequestError};

#[derive(Clone, Debug)]
pub struct PendingResponse<T>(Arc<OnceLock<Result<T, RequestError>>>);

impl<T: Debug + Send + Sync + 'static> PendingResponse<T> {
    /// Creates a handle and the reply callback that completes it.
    pub fn new() -> (Self, Reply<T>) {
        let response = Arc::new(OnceLock::new());
        let taken = Arc::clone(&response);
        let reply = Reply::new(move |result| taken.set(result).unwrap());
        (Self(response), reply)
    }

    pub fn has_response(&self) -> bool {
        self.0.get().is_some()
    }

    /// Whether the request has completed successfully.
    pub fn is_done(&self) -> bool {
        matches!(self.0.get(), Some(Ok(_)))
    }

    #[track_caller]
    pub fn done(&self) -> &T {
        match self.0.get() {
            Some(Ok(response)) => response,
            other => panic!("{other:?}"),
        }
    }

    #[track_caller]
    pub fn error(&self) -> &RequestError {
        match self.0.get() {
            Some(Err(error)) => error,
            other => panic!("{other:?}"),
        }
    }
}
