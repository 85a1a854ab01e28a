//! Tests of whole connections, in memory and with a paused clock.

mod fairness;
mod floods;
mod hyper_client;
mod lifecycle;
mod probes;
mod streams;
mod support;
mod unread;
