//! The way of a command to running members: a gRPC client that connects as etcdctl does, the one
//! HTTP/1 client, and the reason why an endpoint does not answer.

mod client;
pub mod dashboard;
mod dial;
mod exchange;
mod failure;
mod identify;
mod kubernetes;
mod page;
mod probe;
mod runtime;
mod settings;

pub use self::client::{Channel, Client, Responses};
pub use self::dial::{Dialer, Limits, Protocol, TlsFilesError, authority};
pub use self::exchange::{ExchangeError, exchange};
pub use self::failure::{Failure, Port, Refusal};
pub use self::identify::identify;
pub use self::kubernetes::{ApiServer, ApiServerError};
pub use self::page::{FailedCheck, Page};
pub use self::probe::{ProbeError, probe};
pub use self::runtime::{NoRuntime, block_on};
pub use self::settings::{DEFAULT_ENDPOINT, Login, Remote, tls_flags};
