//! What the program asks of jemalloc while it runs. `main.rs` installs it.

use std::ffi::c_int;
use std::ptr::null_mut;

/// Returns all freed memory to the system now, instead of within half a second.
pub(crate) fn release_freed_memory() {
    let error = purge_all_arenas();
    if error != 0 {
        tracing::debug!(error, "the allocator has not released its freed memory");
    }
}

/// Returns 0, or the number of an error.
#[allow(unsafe_code, reason = "jemalloc is controlled through a C function")]
fn purge_all_arenas() -> c_int {
    // 4096 is `MALLCTL_ARENAS_ALL`.
    let name = c"arena.4096.purge";

    // SAFETY: the name is a C string, and this command neither reads nor writes a value.
    unsafe { tikv_jemalloc_sys::mallctl(name.as_ptr(), null_mut(), null_mut(), null_mut(), 0) }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_linked_allocator_knows_the_command() {
        assert_eq!(super::purge_all_arenas(), 0);
    }
}
