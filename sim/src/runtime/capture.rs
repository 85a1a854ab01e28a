//! Captures the panics and logs of simulated processes. A failed assertion in the server is a
//! finding even if the panic is caught.

use std::cell::{Cell, RefCell};
use std::fmt::{self, Write};
use std::sync::{Arc, Once};

use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Registry;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use super::node::{JOURNAL, Node};
use super::trace::Trace;

thread_local! {
    static NODE: Cell<Node> = const { Cell::new(JOURNAL) };
    static FAILURES: RefCell<Arc<Mutex<Vec<String>>>> = RefCell::default();
    static IS_CAPTURING: Cell<bool> = const { Cell::new(false) };
}

/// Sets the node that the following panics and logs belong to.
pub(crate) fn set_node(node: Node) {
    NODE.set(node);
}

/// The node that was set last.
pub(crate) fn node() -> Node {
    NODE.get()
}

/// Reports a violation that a task has seen.
pub(crate) fn fail(finding: String) {
    FAILURES.with_borrow(|failures| failures.lock().push(finding));
}

/// Takes the panics and violations captured since the last call.
pub(crate) fn take_failures() -> Vec<String> {
    FAILURES.with_borrow(|failures| std::mem::take(&mut *failures.lock()))
}

/// What a thread takes over from the one that starts it, so that its panics are findings too.
pub(crate) struct Inheritance {
    node: Node,
    failures: Arc<Mutex<Vec<String>>>,
    is_capturing: bool,
}

impl Inheritance {
    pub(crate) fn of_this_thread() -> Self {
        let failures = FAILURES.with_borrow(Arc::clone);
        Self { node: NODE.get(), failures, is_capturing: IS_CAPTURING.get() }
    }

    pub(crate) fn enter(self) {
        NODE.set(self.node);
        FAILURES.set(self.failures);
        IS_CAPTURING.set(self.is_capturing);
    }
}

/// Installs a panic hook that captures panics on simulation threads only.
pub(crate) fn install_panic_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if IS_CAPTURING.get() {
                fail(format!("{} panicked: {panic}", NODE.get()));
            } else {
                before(panic);
            }
        }));
    });
}

/// Runs a closure and captures its logs and panics.
pub(crate) fn with_trace<T>(trace: &Trace, run: impl FnOnce() -> T) -> T {
    IS_CAPTURING.set(true);
    let subscriber =
        Registry::default().with(CaptureLayer { trace: trace.clone(), verbose: trace.readable() });
    let ran = tracing::subscriber::with_default(subscriber, run);
    IS_CAPTURING.set(false);
    ran
}

struct CaptureLayer {
    trace: Trace,
    verbose: bool,
}

impl<S: Subscriber> Layer<S> for CaptureLayer {
    fn enabled(&self, metadata: &tracing::Metadata<'_>, _: Context<'_, S>) -> bool {
        let max_level = if self.verbose { Level::DEBUG } else { Level::ERROR };
        *metadata.level() <= max_level
            && observe::logs::OWN_CRATES.iter().any(|name| metadata.target().starts_with(name))
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut text = Text(String::new());
        event.record(&mut text);
        let level = event.metadata().level();
        let text = text.0;
        if text.starts_with("CORRUPT") {
            fail(format!("{} says {text}", NODE.get()));
        }
        if self.verbose {
            self.trace.log(NODE.get(), &format!("{level} {text}"));
        }
    }
}

struct Text(String);

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let text = &mut self.0;
        let written = match field.name() {
            "message" => write!(text, "{value:?}"),
            name => write!(text, " {name}={value:?}"),
        };
        // Writing to a `String` cannot fail.
        written.unwrap_or_default();
    }
}
