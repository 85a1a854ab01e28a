//! The switch of the planted faults: deliberate mistakes that show that the simulator finds them.
//!
//! `sim/planted.txt` lists them. Only a call of `plant` turns one on, and that function exists only
//! with the feature `planted`. So no flag, file or variable can turn one on in a server.

#[cfg(feature = "planted")]
static PLANTED: std::sync::OnceLock<&str> = std::sync::OnceLock::new();

/// True if the simulator has turned on the fault of this name. In this build it is always false, so
/// the mistake that depends on it is type-checked and then optimised away.
#[cfg(not(feature = "planted"))]
#[inline(always)]
#[must_use]
pub fn planted(_name: &str) -> bool {
    false
}

/// True if the simulator has turned on the fault of this name.
#[cfg(feature = "planted")]
#[must_use]
pub fn planted(name: &str) -> bool {
    PLANTED.get() == Some(&name)
}

/// Turns a fault on for the rest of this process.
///
/// # Panics
/// If one is on already.
#[cfg(feature = "planted")]
pub fn plant(name: &'static str) {
    PLANTED.set(name).expect("a process has one planted fault");
}
