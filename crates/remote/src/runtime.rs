//! The runtime on which a command makes its requests.

/// The system has refused what a runtime needs.
#[derive(Debug, thiserror::Error)]
#[error("cannot start the runtime: {0}")]
pub struct NoRuntime(std::io::Error);

impl From<NoRuntime> for String {
    fn from(error: NoRuntime) -> Self {
        error.to_string()
    }
}

/// Runs the requests of a command on this thread.
pub fn block_on<T, E: From<NoRuntime>>(work: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(NoRuntime)?;
    let result = runtime.block_on(work);

    // Do not wait for blocked threads, such as a DNS lookup.
    runtime.shutdown_background();
    result
}
