//! The way of a subcommand to running members: etcdctl's flags and variables, a gRPC client, and
//! the reason why an endpoint does not answer.

mod arguments;
mod client;
mod dial;
mod failure;
mod identify;
mod page;

pub(crate) use self::arguments::RemoteFlags;
pub(super) use self::arguments::{Remote, duration, endpoint};
pub(super) use self::client::{Channel, Client, Responses};
pub(super) use self::dial::{Dialer, Limits, Protocol, authority};
pub(super) use self::failure::{Failure, Port, Refusal};
pub(super) use self::identify::identify;
pub(super) use self::page::Page;

/// Runs the requests of a subcommand on this thread.
pub(super) fn block_on<T>(work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the runtime: {error}"))?;
    let result = runtime.block_on(work);

    // Do not wait for blocked threads, such as a DNS lookup.
    runtime.shutdown_background();
    result
}
