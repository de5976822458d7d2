//! An allocator that counts allocations, live bytes and peak bytes for each thread.
//!
//! ```text
//!   alloc, realloc ──▶ allocations + 1, live + size ──▶ peak       dealloc ──▶ live − size
//! ```
//!
//! Tests run in parallel, one per thread, so no test sees another's allocations. Tests only need a
//! number to compare, so there is no heap profile.
//!
//! Limits: the counts are inaccurate for memory that one thread allocates and another frees.

use std::{
    alloc::{GlobalAlloc, Layout, System},
    cell::Cell,
};

// These need no lazy initialization or destructor, so accessing them does not allocate.
thread_local! {
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
    static LIVE: Cell<i64> = const { Cell::new(0) };
    static PEAK: Cell<i64> = const { Cell::new(0) };
}

/// The system allocator, with counters.
pub(crate) struct Counting;

fn record_allocation(bytes: usize) {
    ALLOCATIONS.set(ALLOCATIONS.get() + 1);
    LIVE.set(LIVE.get() + bytes as i64);
    PEAK.set(PEAK.get().max(LIVE.get()));
}

fn record_deallocation(bytes: usize) {
    LIVE.set(LIVE.get() - bytes as i64);
}

#[expect(unsafe_code, reason = "`GlobalAlloc` is an unsafe trait")]
// SAFETY: every call goes to the system's allocator unchanged.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        record_allocation(layout.size());
        // SAFETY: the caller upholds the same contract.
        unsafe { System.alloc(layout) }
    }
    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        record_deallocation(layout.size());
        // SAFETY: the caller upholds the same contract.
        unsafe { System.dealloc(pointer, layout) }
    }
    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // Both blocks are live while the bytes are copied.
        record_allocation(size);
        record_deallocation(layout.size());
        // SAFETY: the caller upholds the same contract.
        unsafe { System.realloc(pointer, layout, size) }
    }
}

/// Returns the number of allocations that this thread has made.
pub(crate) fn allocations() -> u64 {
    ALLOCATIONS.get()
}

/// Runs `work`, and returns this thread's peak heap use in bytes above the level at the start.
pub(crate) fn peak_of<T>(work: impl FnOnce() -> T) -> (u64, T) {
    let before = LIVE.get();
    PEAK.set(before);
    let result = work();
    ((PEAK.get() - before) as u64, result)
}
