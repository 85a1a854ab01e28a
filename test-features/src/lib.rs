//! Lets `cargo test -p CRATE` use what `cargo test` has built.
//!
//! Cargo gives a library the features that the selected packages ask for, and compiles it again for
//! each other set. The manifest of this empty crate asks for all that any crate does. It is only a
//! dev-dependency, so it changes nothing in the program. The step `features` of `.ci/steps` fails
//! if a library or a feature is missing here.
