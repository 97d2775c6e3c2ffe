//! Stops a build for Windows with one sentence, instead of an error for each Unix interface.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_UNIX").is_none() {
        println!(
            "cargo::error=gossip nodes run only on Unix, so use WSL 2 on Windows, or list this crate \
             under [target.'cfg(unix)'.dependencies]"
        );
    }
}
