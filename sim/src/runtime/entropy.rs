//! Overrides the C library's sources of nondeterminism: random bytes and time. On a simulation
//! thread they come from the seed and the simulated clock; other threads call the kernel. Syncs and
//! writes of real files can be intercepted in the same way.
#![allow(unsafe_code)]

use std::cell::{Cell, RefCell};

use libc::{c_int, c_long, c_uint, c_void, clockid_t, size_t, ssize_t, timespec};

/// The wall clock at the start of every run, in nanoseconds since the Unix epoch.
const START_TIME: u64 = 1_800_000_000_000_000_000;
/// The monotonic clock at the start of every run. The machine booted some time before its first
/// process.
pub(crate) const UPTIME: u64 = 1_000_000_000_000;

#[derive(Clone, Copy)]
struct Simulated {
    /// The state of the random number generator.
    random: u64,
    /// Nanoseconds since the world began.
    now: u64,
    /// The offset of the wall clock, in nanoseconds.
    skew: i64,
}

/// Replaces the sync of a file descriptor. The error is an `errno`.
type OnSync = Box<dyn Fn(c_int) -> Result<(), c_int>>;

/// Decides whether a write to a descriptor, at a position and of a length, finds room.
type OnWrite = Box<dyn Fn(c_int, u64, u64) -> bool>;

thread_local! {
    static WRITES: RefCell<Option<OnWrite>> = const { RefCell::new(None) };
    static SYNCS: RefCell<Option<OnSync>> = const { RefCell::new(None) };
    static SIMULATED: Cell<Option<Simulated>> = const { Cell::new(None) };
}

/// Makes this thread a simulation thread.
pub(crate) fn enter(seed: u64) {
    SIMULATED.set(Some(Simulated { random: seed, now: 0, skew: 0 }));
}

/// Reverses [`enter`].
pub(crate) fn leave() {
    SIMULATED.set(None);
}

/// Sets the handler for syncs of real files on this thread.
pub(crate) fn on_sync(handler: Option<OnSync>) {
    SYNCS.set(handler);
}

/// Sets the handler for writes to real files on this thread.
pub(crate) fn on_write(handler: Option<OnWrite>) {
    WRITES.set(handler);
}

/// Sets the simulated time of this thread.
pub(crate) fn set_time(now: u64, skew: i64) {
    if let Some(simulated) = SIMULATED.get() {
        SIMULATED.set(Some(Simulated { now, skew, ..simulated }));
    }
}

/// The wall clock in nanoseconds since the Unix epoch.
pub(crate) fn wall(now: u64, skew: i64) -> u64 {
    (START_TIME + now).saturating_add_signed(skew)
}

/// splitmix64
pub(crate) fn mix(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut z = *state;
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// # Safety
/// `buffer` must be valid for writes of `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: size_t, flags: c_uint) -> ssize_t {
    let Some(mut simulated) = SIMULATED.try_with(Cell::get).ok().flatten() else {
        // SAFETY: the system call has the same contract as this function.
        return unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) } as ssize_t;
    };
    if length == 0 {
        return 0;
    }
    // SAFETY: the caller guarantees that `buffer` has `length` bytes.
    let bytes = unsafe { std::slice::from_raw_parts_mut(buffer.cast::<u8>(), length) };
    for chunk in bytes.chunks_mut(8) {
        let random = mix(&mut simulated.random).to_le_bytes();
        chunk.copy_from_slice(&random[..chunk.len()]);
    }
    SIMULATED.set(Some(simulated));
    length as ssize_t
}

/// # Safety
/// `time` must be valid for writes.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let Some(simulated) = SIMULATED.try_with(Cell::get).ok().flatten() else {
        // SAFETY: the system call has the same contract as this function.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock as c_long, time) } as c_int;
    };
    let nanoseconds = match clock {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => wall(simulated.now, simulated.skew),
        _ => simulated.now + UPTIME,
    };
    let now = timespec {
        tv_sec: (nanoseconds / 1_000_000_000) as i64,
        tv_nsec: (nanoseconds % 1_000_000_000) as c_long,
    };
    // SAFETY: the caller guarantees that `time` is valid for writes.
    unsafe { time.write(now) };
    0
}

fn sync(call: c_long, file: c_int) -> c_int {
    let handled = SYNCS
        .try_with(|handler| handler.try_borrow().ok()?.as_ref().map(|handler| handler(file)))
        .ok()
        .flatten();
    match handled {
        // SAFETY: the call takes no pointer and rejects an invalid descriptor.
        None => unsafe { libc::syscall(call, file) as c_int },
        Some(Ok(())) => 0,
        Some(Err(error)) => {
            // SAFETY: `errno` is thread-local.
            unsafe { libc::__errno_location().write(error) };
            -1
        }
    }
}

#[unsafe(no_mangle)]
extern "C" fn fsync(file: c_int) -> c_int {
    sync(libc::SYS_fsync, file)
}

#[unsafe(no_mangle)]
extern "C" fn fdatasync(file: c_int) -> c_int {
    sync(libc::SYS_fdatasync, file)
}

/// # Safety
/// `buffer` must be valid for reads of `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn write(file: c_int, buffer: *const c_void, length: size_t) -> ssize_t {
    let ask = |handler: &OnWrite| {
        // SAFETY: the call takes no pointer and rejects an invalid descriptor.
        let position = unsafe { libc::lseek(file, 0, libc::SEEK_CUR) };
        // A pipe or a socket has no position.
        u64::try_from(position).map_or(true, |position| handler(file, position, length as u64))
    };
    let fits = WRITES.try_with(|handler| handler.try_borrow().ok()?.as_ref().map(ask));
    if fits == Ok(Some(false)) {
        // SAFETY: `errno` is thread-local.
        unsafe { libc::__errno_location().write(libc::ENOSPC) };
        return -1;
    }
    // SAFETY: the system call has the same contract as this function.
    unsafe { libc::syscall(libc::SYS_write, file, buffer, length) as ssize_t }
}

#[cfg(test)]
mod tests {
    use std::collections::hash_map::RandomState;
    use std::hash::BuildHasher;
    use std::time::{Instant, SystemTime};

    use super::*;

    fn drawn() -> (u64, u64, u64) {
        let drawing = std::thread::spawn(|| {
            enter(7);
            let drawn = (RandomState::new().hash_one(1), rand::random(), rand::random());
            leave();
            drawn
        });
        drawing.join().unwrap()
    }

    #[test]
    fn file_syncs_are_intercepted() {
        let file = tempfile::tempfile().unwrap();
        assert!(file.sync_all().is_ok());
        on_sync(Some(Box::new(|_| Err(libc::EIO))));
        assert_eq!(file.sync_all().unwrap_err().raw_os_error(), Some(libc::EIO));
        assert_eq!(file.sync_data().unwrap_err().raw_os_error(), Some(libc::EIO));
        on_sync(None);
        assert!(file.sync_data().is_ok());
    }

    #[test]
    fn file_writes_are_intercepted() {
        use std::io::Write;

        let mut file = tempfile::tempfile().unwrap();
        on_write(Some(Box::new(|_, position, length| position + length <= 4)));
        assert!(file.write_all(b"abc").is_ok());
        assert_eq!(file.write_all(b"de").unwrap_err().raw_os_error(), Some(libc::ENOSPC));
        on_write(None);
        assert!(file.write_all(b"de").is_ok());
    }

    #[test]
    fn random_bytes_and_time_are_simulated() {
        assert_eq!(drawn(), drawn());
        enter(1);
        let instant = Instant::now();
        let time = SystemTime::now();
        assert_eq!(instant, Instant::now());
        set_time(5_000_000_000, -1_000_000_000);
        assert_eq!(instant.elapsed().as_nanos(), 5_000_000_000);
        assert_eq!(time.elapsed().unwrap().as_nanos(), 4_000_000_000);
        leave();
        let instant = Instant::now();
        while instant.elapsed().is_zero() {}
    }
}
