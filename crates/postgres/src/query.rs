//! Sends pipelined statements without copying their parameters, and decodes result columns.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Poll, Waker};

use bytes::{BufMut, Bytes, BytesMut};
use futures::future::{BoxFuture, join};
use journal::Nonce;
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};
use tokio_postgres::{Client, Row};

use crate::failure::{Failure, FailureKind};
use crate::statement::Statement;

/// The result of a statement.
pub(crate) type SqlResult<T> = Result<T, Failure>;

/// A statement parameter. Bytes are not copied before they are encoded.
#[derive(Clone, Debug)]
pub(crate) enum Value {
    Text(Arc<str>),
    Int(i64),
    Bytes(Bytes),
    /// Values of one of the other kinds.
    Array(Vec<Value>),
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Self::Int(i64::try_from(number).unwrap_or(i64::MAX))
    }
}

impl From<Nonce> for Value {
    fn from(nonce: Nonce) -> Self {
        Self::Bytes(Bytes::copy_from_slice(&nonce.0.to_le_bytes()))
    }
}

impl ToSql for Value {
    fn to_sql(
        &self,
        ty: &Type,
        out: &mut BytesMut,
    ) -> Result<IsNull, Box<dyn std::error::Error + Sync + Send>> {
        match self {
            Self::Text(text) => text.as_ref().to_sql(ty, out),
            Self::Int(number) => number.to_sql(ty, out),
            Self::Bytes(bytes) => {
                out.put_slice(bytes);
                Ok(IsNull::No)
            }
            Self::Array(values) => values.to_sql(ty, out),
        }
    }

    fn accepts(ty: &Type) -> bool {
        matches!(*ty, Type::TEXT | Type::INT8 | Type::BYTEA)
            || matches!(*ty, Type::TEXT_ARRAY | Type::INT8_ARRAY | Type::BYTEA_ARRAY)
    }

    to_sql_checked!();
}

/// Sends a query now and returns a future of its rows.
pub(crate) fn query<const N: usize>(
    client: Arc<Client>,
    statement: &Statement,
    values: [Value; N],
) -> BoxFuture<'static, SqlResult<Vec<Row>>> {
    let statement = statement.clone();
    launch(async move {
        let values = values.each_ref().map(|value| value as &(dyn ToSql + Sync));
        if let Some(prepared) = statement.prepared() {
            return Ok(client.query(prepared, &values).await?);
        }

        // Whatever keeps the statement from being prepared fails the query too.
        let values = statement.typed(&values);
        let rows = Box::pin(client.query_typed(statement.text(), &values));
        Ok(join(Box::pin(statement.prepare(&client)), rows).await.1?)
    })
}

/// Sends a modifying statement now and returns a future of its row count.
pub(crate) fn change<const N: usize>(
    client: Arc<Client>,
    statement: &Statement,
    values: [Value; N],
) -> BoxFuture<'static, SqlResult<u64>> {
    let statement = statement.clone();
    launch(async move {
        let values = values.each_ref().map(|value| value as &(dyn ToSql + Sync));
        if let Some(prepared) = statement.prepared() {
            return Ok(client.execute(prepared, &values).await?);
        }

        let values = statement.typed(&values);
        let count = Box::pin(client.execute_typed(statement.text(), &values));
        Ok(join(Box::pin(statement.prepare(&client)), count).await.1?)
    })
}

/// Decodes a column. A type mismatch is a schema error.
pub(crate) fn column<'a, T: tokio_postgres::types::FromSql<'a>>(
    row: &'a Row,
    at: usize,
) -> SqlResult<T> {
    row.try_get(at).map_err(|error| {
        Failure::new(FailureKind::Schema, format!("a table has unexpected columns: {error}"))
    })
}

pub(crate) fn slot_of(row: &Row, at: usize) -> SqlResult<u64> {
    u64::try_from(column::<i64>(row, at)?)
        .map_err(|_| Failure::new(FailureKind::Schema, "a slot is below zero"))
}

/// Decodes a nonce. A value of the wrong length becomes 0, which no append uses.
pub(crate) fn nonce_of(row: &Row, at: usize) -> SqlResult<Nonce> {
    let bytes: &[u8] = column(row, at)?;
    Ok(Nonce(bytes.try_into().map_or(0, u128::from_le_bytes)))
}

/// Polls a future once, so that statements reach the server in the order of the calls. The library
/// queues a statement at its first poll, and the barrier and pipelined appends depend on that
/// order. The caller's own poll registers the real waker.
pub(crate) fn launch<T: Send + 'static>(
    future: impl Future<Output = T> + Send + 'static,
) -> BoxFuture<'static, T> {
    let mut future: BoxFuture<'static, T> = Box::pin(future);
    let mut context = std::task::Context::from_waker(Waker::noop());
    match Pin::new(&mut future).poll(&mut context) {
        Poll::Ready(answer) => Box::pin(std::future::ready(answer)),
        Poll::Pending => future,
    }
}
