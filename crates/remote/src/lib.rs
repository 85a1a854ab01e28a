//! The way of a command to running members: a gRPC client that connects as etcdctl does, the one
//! HTTP/1 client, and the reason why an endpoint does not answer.

mod client;
pub mod dashboard;
mod dial;
mod exchange;
mod failure;
mod identify;
mod page;
mod settings;

pub use self::client::{Channel, Client, Responses};
pub use self::dial::{Dialer, Limits, Protocol, authority};
pub use self::exchange::{ExchangeError, exchange};
pub use self::failure::{Failure, Port, Refusal};
pub use self::identify::identify;
pub use self::page::{FailedCheck, Page};
pub use self::settings::{DEFAULT_ENDPOINT, Login, Remote, tls_flags};

/// Runs the requests of a command on this thread.
pub fn block_on<T>(work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the runtime: {error}"))?;
    let result = runtime.block_on(work);

    // Do not wait for blocked threads, such as a DNS lookup.
    runtime.shutdown_background();
    result
}
