//! Encryption, cluster labels and key files in networks from `start-network`.
//!
//! In `list-members`, each member has a `security` object, whose `fingerprints` identify the keys
//! in the member's key file, in order.

use std::fs;

use serde_json::Value;

use crate::harness::{Lab, wait_for};

/// Waits until there are `count` members, and each one's `security` object satisfies `condition`.
fn until_all_members(lab: &Lab, count: usize, condition: impl Fn(&Value) -> bool) {
    wait_for("all members to agree", || {
        let reply: Value =
            serde_json::from_str(&lab.run("list-members --json").stdout).unwrap_or_default();
        let members = reply["members"].as_array();
        members.is_some_and(|all| {
            all.len() == count && all.iter().all(|it| condition(&it["security"]))
        })
    });
}

#[test]
fn later_nodes_inherit_encryption() {
    let lab = Lab::new();
    lab.start("circular -n 3 --encrypt --cluster blue");
    lab.ok("add-node");
    lab.ok("kill-node 2");
    lab.ok("start-node 2");
    lab.ok("send-message 2 banana");
    lab.ok("wait-message last");
    until_all_members(&lab, 4, |it| {
        it["encryption"] == "required" && it["key_exchanges"].as_u64() > Some(0)
    });
}

#[test]
#[ignore = "needs namespaces"]
fn reloads_key_file() {
    // Nodes started with `--join` listen on all addresses, so the test needs its own namespace.
    crate::harness::namespace::inside(|| {
        let lab = Lab::new();
        let [old, new] = [(); 2].map(|()| lab.ok("new-key -"));
        let path = lab.directory().join("my.key");
        fs::write(&path, &old).unwrap();
        let seed = lab.ports_origin() + 1;
        lab.start(&format!("circular -n 3 --encrypt --join 127.0.0.1:{seed} --key-file my.key"));
        let old_fingerprint = lab.record().key.fingerprint();

        // Rotate in two steps: put the new key first, then remove the old one.
        fs::write(&path, format!("{new}{old}")).unwrap();
        until_all_members(&lab, 3, |it| it["fingerprints"][1] == old_fingerprint);
        fs::write(&path, &new).unwrap();
        until_all_members(&lab, 3, |it| {
            it["fingerprints"][0] != old_fingerprint && it["fingerprints"][1].is_null()
        });
        lab.ok("add-node");
        // The added node must use the new key, not the one with which the network started.
        until_all_members(&lab, 4, |it| it["fingerprints"][0] != old_fingerprint);
        // A node that starts while the file is missing watches it too.
        fs::remove_file(&path).unwrap();
        lab.ok("add-node");
        fs::write(&path, format!("{new}{old}")).unwrap();
        until_all_members(&lab, 5, |it| it["fingerprints"][1] == old_fingerprint);
    });
}

#[test]
fn errors_never_show_keys() {
    let lab = Lab::new();
    lab.run("start-network --encrypt=perhaps").fails_usage("an unknown mode");
    lab.run_words(["start-network", "--cluster", "a\nb"]).fails_usage("a label with a line break");
    let key = lab.ok("new-key -");
    let too_many: String = (0..17).map(|number| format!("{number:064}\n")).collect();
    // The files have a truncated second key, too many keys, and no key.
    for text in [format!("{key}{}", &key[1..]), too_many, "# nothing\n".into()] {
        fs::write(lab.directory().join("my.key"), text).unwrap();
        let error = lab
            .run("run-node --listen 127.0.0.1:0 --key-file my.key")
            .fails_usage("a bad key file");
        assert!(!error.contains(&key[1..20]), "{error}");
    }
}
