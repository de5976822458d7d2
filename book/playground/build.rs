//! Gives the module the 8 MiB stack of a native main thread, instead of 1 MiB.

fn main() {
    println!("cargo::rustc-link-arg-cdylib=-zstack-size={}", 8 << 20);
}
