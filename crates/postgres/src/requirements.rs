//! Checks what a session needs of the server besides its tables: the version, and the right to
//! write the read barrier.

use std::sync::Once;

use tokio_postgres::Client;

use crate::failure::{Failure, FailureKind};
use crate::query::{SqlResult, column};

/// `server_version_num` of the first version with all storage settings of the tables.
const LOWEST_VERSION: u32 = 120_000;

/// The statement that grants the barrier's function, if the role may not call it. The function's
/// signature differs between versions.
const MISSING_GRANT: &str = "SELECT format('GRANT EXECUTE ON FUNCTION %s TO %I', \
    CAST(oid AS regprocedure), current_user) FROM pg_proc \
    WHERE proname = 'pg_logical_emit_message' AND proargtypes[2] = CAST('text' AS regtype) \
    AND pg_function_is_visible(oid) AND NOT has_function_privilege(oid, 'EXECUTE')";

/// Warns of a server that is too old.
pub(crate) fn check_version(version: u32) {
    if version < LOWEST_VERSION {
        static WARNED: Once = Once::new();
        WARNED.call_once(|| {
            tracing::warn!(
                version,
                "PostgreSQL before 12 is not supported, because its vacuum can block appends: \
                 upgrade the server"
            );
        });
    }
}

/// Refuses a role that could not read. PostgreSQL checks the right to a function only when it is
/// called, so preparing the barrier does not find that out.
pub(crate) async fn check_grant(client: &Client) -> SqlResult<()> {
    let missing = client.query_typed(MISSING_GRANT, &[]).await?;
    let Some(row) = missing.first() else { return Ok(()) };
    let grant: &str = column(row, 0)?;
    let why = format!(
        "the role may not call pg_logical_emit_message, which every read needs: as an \
         administrator of this database, run {grant}"
    );
    Err(Failure::new(FailureKind::Rights, why))
}
