//! Linker options: the 8 MiB stack of a native main thread, and indices without padding.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-link-arg-cdylib=-zstack-size={}", 8 << 20);
    println!("cargo::rustc-link-arg-cdylib=--compress-relocations");
}
