//! Records the warnings of all threads, and so of all tests that run at the same time.

use std::fmt::Debug;
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::{Layer, Registry};

#[derive(Clone, Default)]
pub(crate) struct Warnings(Arc<Mutex<Vec<String>>>);

impl Warnings {
    /// Begins to record, unless another test has.
    pub(crate) fn record() -> Self {
        static ALL: LazyLock<Warnings> = LazyLock::new(|| {
            let all = Warnings::default();
            let subscriber = Registry::default().with(all.clone()).with(LevelFilter::WARN);
            tracing::subscriber::set_global_default(subscriber).unwrap();
            all
        });
        ALL.clone()
    }

    /// True if one warning has all these texts in its message and fields.
    pub(crate) fn include(&self, texts: &[&str]) -> bool {
        self.0.lock().iter().any(|line| texts.iter().all(|text| line.contains(text)))
    }
}

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut fields = Vec::new();
        event.record(&mut |_: &Field, value: &dyn Debug| fields.push(format!("{value:?}")));
        self.0.lock().push(fields.join(" "));
    }
}
