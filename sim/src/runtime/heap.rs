//! The allocator of the simulator, which knows how much memory a simulated process holds.
//!
//! Members and clients share one thread, and a block may be freed by another party than the one
//! that allocated it. So each block carries the account that it was charged to.
#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// The memory of one simulated process, in bytes.
#[derive(Default)]
pub(crate) struct Account {
    held: AtomicUsize,
    peak: AtomicUsize,
}

/// The account that allocations are charged to; `None` for those of the simulator itself.
pub(crate) type Payer = Option<&'static Account>;

thread_local! {
    static PAYER: Cell<Payer> = const { Cell::new(None) };
}

impl Account {
    /// A new account. It is never freed, because its blocks can outlive the run.
    pub(crate) fn open() -> &'static Self {
        Box::leak(Box::default())
    }

    /// The most that it has held at any moment.
    pub(crate) fn peak(&self) -> u64 {
        self.peak.load(Relaxed) as u64
    }

    /// What it holds now.
    pub(crate) fn held(&self) -> u64 {
        self.held.load(Relaxed) as u64
    }

    fn add(&self, bytes: usize) {
        let held = self.held.fetch_add(bytes, Relaxed) + bytes;
        self.peak.fetch_max(held, Relaxed);
    }

    fn remove(&self, bytes: usize) {
        self.held.fetch_sub(bytes, Relaxed);
    }
}

/// Restores the previous payer when it is dropped.
pub(crate) struct Charging(Payer);

impl Drop for Charging {
    fn drop(&mut self) {
        PAYER.set(self.0);
    }
}

/// Charges the allocations of this thread to `payer`, until the result is dropped. Do not keep it
/// across an `await`.
pub(crate) fn charge(payer: Payer) -> Charging {
    Charging(PAYER.replace(payer))
}

/// The present payer of this thread.
pub(crate) fn payer() -> Payer {
    PAYER.get()
}

/// Runs the simulator's own work inside a step of a process, without charging that process.
pub(crate) fn uncharged<T>(work: impl FnOnce() -> T) -> T {
    let _charging = charge(None);
    work()
}

/// The system's allocator, with a [`Payer`] behind the end of each block.
struct Accounting;

#[global_allocator]
static ALLOCATOR: Accounting = Accounting;

/// A payer at any address.
#[repr(C, packed)]
struct Tag(Payer);

fn with_tag(size: usize, align: usize) -> Option<Layout> {
    Layout::from_size_align(size + size_of::<Tag>(), align).ok()
}

/// Charges a block to `payer`, unless it is null.
///
/// # Safety
/// `block` must be null, or have room for a tag behind `size` bytes.
unsafe fn tag(block: *mut u8, size: usize, payer: Payer) -> *mut u8 {
    if !block.is_null() {
        // SAFETY: the caller guarantees the room, and a tag needs no alignment.
        unsafe { *block.add(size).cast() = Tag(payer) };
        if let Some(account) = payer {
            account.add(size);
        }
    }
    block
}

/// # Safety
/// `block` must come from [`tag`] with this `size`.
unsafe fn payer_of(block: *mut u8, size: usize) -> Payer {
    // SAFETY: the caller guarantees that there is a tag.
    unsafe { (*block.add(size).cast::<Tag>()).0 }
}

// SAFETY: every call goes to `System` with the same alignment, and a size that is larger by one
// tag.
unsafe impl GlobalAlloc for Accounting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let Some(whole) = with_tag(layout.size(), layout.align()) else {
            return std::ptr::null_mut();
        };
        // SAFETY: `whole` is not empty and has room for the tag.
        unsafe { tag(System.alloc(whole), layout.size(), payer()) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let Some(whole) = with_tag(layout.size(), layout.align()) else {
            return std::ptr::null_mut();
        };
        // SAFETY: as in `alloc`.
        unsafe { tag(System.alloc_zeroed(whole), layout.size(), payer()) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let Some(whole) = with_tag(layout.size(), layout.align()) else { return };
        // SAFETY: the caller guarantees that this allocator has made the block, with this layout.
        unsafe {
            if let Some(account) = payer_of(block, layout.size()) {
                account.remove(layout.size());
            }
            System.dealloc(block, whole);
        }
    }

    /// A block keeps its payer, so a list of the simulator may grow inside a step of a process.
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        let old = with_tag(layout.size(), layout.align());
        let Some((old, new)) = old.zip(with_tag(size, layout.align())) else {
            return std::ptr::null_mut();
        };
        // SAFETY: as in `dealloc`; the new block has room for the tag.
        unsafe {
            let payer = payer_of(block, layout.size());
            let moved = System.realloc(block, old, new.size());
            if let Some(account) = payer
                && !moved.is_null()
            {
                account.remove(layout.size());
            }
            tag(moved, size, payer)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    #[test]
    fn a_block_stays_with_the_account_that_allocated_it() {
        let account = Account::open();
        let charging = charge(Some(account));
        let mut block = black_box(vec![0_u8; 1001]);
        let own = uncharged(|| black_box(vec![1_u8; 5000]));
        drop(own);
        drop(charging);
        assert_eq!(account.held.load(Relaxed), 1001);

        block.reserve_exact(2000);
        assert_eq!(account.held.load(Relaxed), 3001);

        std::thread::spawn(move || drop(block)).join().unwrap();
        assert_eq!(account.held.load(Relaxed), 0);
        assert_eq!(account.peak(), 3001);
    }
}
