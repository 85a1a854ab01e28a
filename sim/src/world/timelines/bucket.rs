//! A simulated object store. It serves as the archive, and as the database of the journal.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engine::{Database, Incarnation};
use futures::FutureExt;
use journal::{Continuation, Evidence, Object};
use object_journal::service::{ErrorResponse, Response, Service};
use object_journal::{Blob, Condition};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::context::Context;
use super::network::Line;
use crate::machine::geography::Region;
use crate::machine::objects::{Objects, UNAVAILABLE};

const TIMED_OUT: ErrorResponse = ErrorResponse { status: 504, code: "GatewayTimeout" };

/// The time after which a request on a cut line fails.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The time for which a database does not answer when its incarnation changes.
const DOWNTIME: Duration = Duration::from_millis(500);

/// A handle to a bucket.
#[derive(Clone, Default)]
pub(super) struct Bucket(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    objects: Objects,
    /// As a database, the bucket tells this like PostgreSQL.
    incarnation: Incarnation,
    down_until: Option<Instant>,
    /// The answer to every write.
    refusal: Option<ErrorResponse>,
    /// `None` is near to everything.
    region: Option<Region>,
}

impl Bucket {
    /// Another bucket with the objects that this one has now.
    pub(super) fn copy(&self) -> Self {
        let objects = self.0.lock().objects.clone();
        Self(Arc::new(Mutex::new(State { objects, ..State::default() })))
    }

    /// Goes back to the objects of `copy`.
    pub(super) fn go_back_to(&self, copy: &Self) {
        let objects = copy.0.lock().objects.clone();
        self.0.lock().objects = objects;
    }

    /// Ends all connections, and comes back with a changed incarnation.
    pub(super) fn restart(&self, change: impl FnOnce(&mut Incarnation)) {
        let mut state = self.0.lock();
        state.incarnation.run += 1;
        change(&mut state.incarnation);
        state.down_until = Some(Instant::now() + DOWNTIME);
    }

    pub(super) fn move_to(&self, region: Region) {
        self.0.lock().region = Some(region);
    }

    pub(super) fn refuse_writes(&self, refusal: Option<ErrorResponse>) {
        self.0.lock().refusal = refusal;
    }

    /// A client in the process that has this line.
    pub(super) fn client(&self, context: &Arc<Context>, line: &Line) -> Arc<Client> {
        let context = Arc::clone(context);
        let line = line.clone();
        Arc::new(Client {
            bucket: self.clone(),
            context,
            line,
            found: Mutex::default(),
            admitted: Mutex::default(),
        })
    }
}

/// The way of one process to a bucket.
pub(super) struct Client {
    bucket: Bucket,
    context: Arc<Context>,
    line: Line,
    /// The incarnation that has answered last.
    found: Mutex<Option<Incarnation>>,
    /// The incarnation whose place and branch appends may reach.
    admitted: Mutex<Option<Incarnation>>,
}

impl Client {
    /// Another client of the same process.
    pub(super) fn another(&self) -> Arc<Self> {
        self.bucket.client(&self.context, &self.line)
    }

    pub(super) fn context(&self) -> &Context {
        &self.context
    }

    /// Looks at the objects in one request.
    pub(super) async fn read<T>(
        &self,
        look: impl FnOnce(&Objects) -> T,
    ) -> Result<T, ErrorResponse> {
        self.send(|state| Ok(look(&state.objects))).await
    }

    /// Changes the objects with these keys in one request. `change` gets a new version for them.
    pub(super) async fn write<T>(
        &self,
        keys: &[String],
        change: impl FnOnce(&mut Objects, String) -> Result<T, ErrorResponse>,
    ) -> Result<T, ErrorResponse> {
        let response = self.send(|state| {
            if let Some(refusal) = state.refusal {
                return Err(refusal);
            }
            if keys.iter().any(|key| is_slot(key)) && !self.may_append_to(state.incarnation) {
                return Err(UNAVAILABLE);
            }
            change(&mut state.objects, self.context.unique().to_string())
        });
        let response = response.await;

        // Others can read an object before its writer knows of it. Each timer costs, so reads are
        // answered at once.
        sleep(self.context.millis(1, 4)).await;
        self.travel().await.and(response)
    }

    /// Carries out a request. One that fails may have had its effect.
    async fn send<T>(
        &self,
        request: impl FnOnce(&mut State) -> Result<T, ErrorResponse>,
    ) -> Result<T, ErrorResponse> {
        sleep(self.context.millis(4, 8)).await;
        self.cross().await;
        self.travel().await?;
        let response = {
            let mut state = self.bucket.0.lock();
            if state.down_until.is_some_and(|until| Instant::now() < until) {
                return Err(UNAVAILABLE);
            }
            *self.found.lock() = Some(state.incarnation);
            request(&mut state)
        };
        self.cross().await;
        self.travel().await?;
        response
    }

    fn may_append_to(&self, present: Incarnation) -> bool {
        let admitted = self.admitted.lock();
        admitted.is_none_or(|it| it.place == present.place && it.branch == present.branch)
    }

    /// Takes a request or a response over the distance.
    async fn cross(&self) {
        let region = self.bucket.0.lock().region;
        if let Some(delay) = self.line.delay_to(region) {
            sleep(delay).await;
        }
    }

    /// Decides whether a request or a response arrives.
    async fn travel(&self) -> Result<(), ErrorResponse> {
        if !self.line.is_up() {
            sleep(TIMEOUT).await;
            return Err(TIMED_OUT);
        }
        if self.context.chance(self.context.settings.failing_requests) {
            return Err(UNAVAILABLE);
        }
        Ok(())
    }
}

/// True for the object of a journal's slot, whose name is a number of twenty digits.
fn is_slot(key: &str) -> bool {
    let name = key.rsplit('/').next().unwrap_or_default();
    name.len() == 20 && name.bytes().all(|byte| byte.is_ascii_digit())
}

impl Service for Client {
    fn put(&self, key: String, bytes: Bytes, condition: Condition) -> Response<'_, ()> {
        async move {
            let write = |objects: &mut Objects, version| {
                objects.check(&key, condition)?;
                objects.0.insert(key.clone(), Blob { bytes, version });
                Ok(())
            };
            self.write(std::slice::from_ref(&key), write).await
        }
        .boxed()
    }

    fn get(&self, key: String) -> Response<'_, Blob> {
        self.send(move |state| state.objects.get(&key)).boxed()
    }

    fn list(&self, prefix: String) -> Response<'_, Vec<Object>> {
        self.send(move |state| Ok(state.objects.list(&prefix))).boxed()
    }

    fn list_deep(&self, prefix: String) -> Response<'_, Vec<Object>> {
        self.send(move |state| Ok(state.objects.list_deep(&prefix))).boxed()
    }

    fn delete(&self, key: String) -> Response<'_, ()> {
        self.send(move |state| {
            state.objects.0.remove(&key);
            Ok(())
        })
        .boxed()
    }
}

impl Database for Client {
    fn incarnation(&self) -> Option<Incarnation> {
        *self.found.lock()
    }

    fn append_only_to(&self, incarnation: Incarnation) {
        *self.admitted.lock() = Some(incarnation);
    }

    /// The bucket keeps no registry of processes, so it can only tell a restart.
    fn continuation(
        &self,
        earlier: Incarnation,
        present: Incarnation,
        evidence: Evidence,
    ) -> Continuation {
        let is_restart = (earlier.place, earlier.branch) == (present.place, present.branch);
        if is_restart && evidence.remembers_entry {
            Continuation::Lossless
        } else {
            Continuation::Unproven
        }
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a simulated database")
    }
}
