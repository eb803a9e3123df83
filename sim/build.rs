//! Compiles the C shim that replaces the system's randomness with a seeded generator.

fn main() {
    println!("cargo:rerun-if-changed=src/determinism.c");
    cc::Build::new()
        .file("src/determinism.c")
        .warnings_into_errors(true)
        .compile("levada_sim_determinism");
    // Force the shim's `getrandom` to be linked, or the linker would pick the C library's first. Also export it, for
    // code that resolves the symbol by name at run time.
    println!("cargo:rustc-link-arg-bins=-Wl,--undefined=getrandom");
    println!("cargo:rustc-link-arg-bins=-Wl,--export-dynamic-symbol=getrandom");
}
