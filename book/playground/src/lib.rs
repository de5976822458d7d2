//! Exports `splitbrain::playground::respond` from a WebAssembly module. `module.js` is the caller.
//!
//! ```text
//!   respond(length) ──▶ read_request ──▶ progress, progress, … ──▶ write_response
//!                                                      a panic ──▶ write_panic, then a trap
//! ```
//!
//! The module owns every buffer and lends it for the duration of one call, so JavaScript frees
//! nothing. Five functions do not need `wasm-bindgen` and its command-line tool.

use splitbrain::{playground, prelude::Registry};

#[link(wasm_import_module = "host")]
unsafe extern "C" {
    fn read_request(buffer: *mut u8);
    fn write_response(text: *const u8, length: usize);
    fn write_panic(text: *const u8, length: usize);
    safe fn progress(done: f64, total: f64);
}

/// Answers the pending request, which has `length` bytes of UTF-8.
#[unsafe(no_mangle)]
pub extern "C" fn respond(length: usize) {
    std::panic::set_hook(Box::new(|panic| {
        let message = panic.to_string();
        // SAFETY: the host copies these bytes before it returns.
        unsafe { write_panic(message.as_ptr(), message.len()) };
    }));
    let mut request = vec![0; length];
    // SAFETY: the host writes exactly the `length` bytes that it announced.
    unsafe { read_request(request.as_mut_ptr()) };
    let request = String::from_utf8_lossy(&request);
    let on_progress = |done, total| progress(done as f64, total as f64);
    let response = playground::respond(&Registry::built_in(), &request, on_progress);
    // SAFETY: the host copies these bytes before it returns.
    unsafe { write_response(response.as_ptr(), response.len()) };
}
