//! Reloading the key file.

use std::fs;
use std::process::Command;

use gossip_node::Key;

use crate::harness::{TempDir, builder, wait_until};

/// The key file is missing at first, and is later replaced by a named pipe, on which a read would
/// block. Each time, the node must report an error and then load the next valid file.
#[test]
#[ignore = "slow"]
fn reloads_key_after_file_was_missing_or_a_pipe() {
    let directory = TempDir::new();
    fs::create_dir(directory.path()).unwrap();
    let [path, next] = ["my.key", "next"].map(|name| directory.path().join(name));
    let node = builder().watch_key_file(&path).spawn().unwrap();
    let status = || node.security_status().unwrap();
    // Atomically installs a key that repeats `byte`, and waits until the node uses it.
    let replace_with_key = |byte: u8| {
        fs::write(&next, format!("{byte:02x}").repeat(32)).unwrap();
        fs::rename(&next, &path).unwrap();
        let expected = [Key([byte; 32]).fingerprint()];
        wait_until("the key is loaded", || status().fingerprints == expected);
        assert_eq!(status().key_error, None);
    };
    wait_until("the missing file is reported", || status().key_error.is_some());
    replace_with_key(2);

    assert!(Command::new("mkfifo").arg(&next).status().unwrap().success());
    fs::rename(&next, &path).unwrap();
    wait_until("the pipe is reported", || status().key_error.is_some());
    replace_with_key(3);
}
