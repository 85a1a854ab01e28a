//! A boxed function keeps and drops its arguments as a plain one does.

use std::cell::RefCell;
use std::pin::pin;
use std::task::{Context, Waker};

use boxed::boxed;

type Events = RefCell<Vec<&'static str>>;

struct Guard<'a>(&'static str, &'a Events);

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        self.1.borrow_mut().push(self.0);
    }
}

struct Owner<'a> {
    events: &'a Events,
    _lock: Guard<'a>,
}

impl Owner<'_> {
    async fn plain(self, _first: Guard<'_>, _second: Guard<'_>) {
        self.events.borrow_mut().push("body");
    }

    #[boxed(local)]
    async fn boxed(self, _first: Guard<'_>, _second: Guard<'_>) {
        self.events.borrow_mut().push("body");
    }
}

fn finish(future: impl Future) {
    assert!(pin!(future).poll(&mut Context::from_waker(Waker::noop())).is_ready());
}

#[test]
fn unused_arguments_and_fields_outlive_the_body() {
    let events = &Events::default();
    let owner = || Owner { events, _lock: Guard("lock", events) };

    finish(owner().plain(Guard("first", events), Guard("second", events)));
    assert_eq!(events.take(), ["body", "second", "first", "lock"]);

    finish(owner().boxed(Guard("first", events), Guard("second", events)));
    assert_eq!(events.take(), ["body", "second", "first", "lock"]);
}
