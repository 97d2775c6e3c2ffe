//! The `gossip` executable.

fn main() -> std::process::ExitCode {
    gossip::main_with([])
}
