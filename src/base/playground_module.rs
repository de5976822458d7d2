//! Keeps code out of the playground's WebAssembly module, which every visitor downloads.
//!
//! The playground starts no program or server, does not run `explore`, and compares no states. The
//! linker cannot know that, because trait objects and the components of `System` refer to such code.
//! `book/playground/build.sh` sets `cfg(playground_module)`, so other builds are not affected.

/// States that no request of the playground reaches the rest of the calling function, so that the
/// module omits it with all that only it calls.
#[inline(always)]
#[track_caller]
pub(crate) fn not_in_playground() {
    if cfg!(playground_module) {
        unreachable!("no request of the playground needs this code");
    }
}
