//! Installs, uses and removes the packages that `scripts/package` builds.

use std::fs;
use std::path::{Path, PathBuf};

use crate::harness::{Lab, finish};

/// All files below a directory.
fn files(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(directory) else { return Vec::new() };
    let paths = entries.map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Checks that the systemd units below `directory` start `program`.
fn assert_units_start(directory: &Path, program: &str) {
    for (unit, command) in [
        ("share/systemd/user/gossip-node@.service", "run-node"),
        ("lib/systemd/system/gossip.service", "run-node"),
        ("lib/systemd/system/gossip-worker@.service", "follow-messages"),
    ] {
        let text = fs::read_to_string(directory.join(unit)).unwrap();
        assert!(text.contains(&format!("\nExecStart={program} {command}")), "{unit}: {text}");
    }
}

/// Checks that the manual below `directory` has its search, and no broken link or picture.
fn assert_manual_is_complete(lab: &Lab, directory: &Path) {
    let mut script = lab.tool(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/manual"));
    script.arg("--check").arg(directory.join("share/doc/gossip-network/manual"));
    finish(script.spawn().unwrap()).ok("scripts/manual --check");
}

#[test]
#[ignore = "needs Linux, dpkg, Python, and mdbook or micromamba"]
fn packages_install_run_and_uninstall() {
    let lab = Lab::new();
    let run = |words: &str| {
        let (program, rest) = words.split_once(' ').unwrap();
        finish(lab.tool(program).args(rest.split(' ')).spawn().unwrap()).ok(words)
    };
    let mut script = lab.tool(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/package"));
    // mdBook is installed once, in the user's cache and with the user's settings for micromamba.
    script.envs(std::env::vars_os());
    let packages = lab.directory().join("made");
    let playground = lab.directory().join("page.html");
    fs::write(&playground, "<!doctype html>").unwrap();
    script.arg(&packages).arg(env!("CARGO_BIN_EXE_gossip")).arg(playground);
    // At the default level, compressing the debug build takes most of this test's time.
    finish(script.env("DPKG_DEB_COMPRESSOR_LEVEL", "0").spawn().unwrap()).ok("scripts/package");
    let package = |suffix: &str| {
        let has_suffix = |path: &PathBuf| path.to_string_lossy().ends_with(suffix);
        files(&packages).into_iter().find(has_suffix).unwrap()
    };

    // Install the Debian package into an empty root, run it, and remove it again. That root has no
    // C library, so dependencies are not checked.
    let root = lab.directory().join("root");
    fs::create_dir_all(root.join("var/lib/dpkg/info")).unwrap();
    fs::create_dir_all(root.join("var/lib/dpkg/updates")).unwrap();
    fs::write(root.join("var/lib/dpkg/status"), "").unwrap();
    let dpkg = format!("dpkg --root={} --force-not-root --force-depends", root.display());
    run(&format!("{dpkg} --install {}", package(".deb").display()));
    let installed = files(&root.join("usr"));
    for file in [
        "bin/gossip",
        "man1/gossip.1.gz",
        "completions/gossip",
        "_gossip",
        "gossip.lua",
        "playground.html",
        "sysusers.d/gossip.conf",
    ] {
        assert!(installed.iter().any(|path| path.ends_with(file)), "{file}: {installed:?}");
    }
    assert_units_start(&root.join("usr"), "/usr/bin/gossip");
    assert_manual_is_complete(&lab, &root.join("usr"));
    let program = format!("{}/usr/bin/gossip", root.display());
    run(&format!("{program} start-network -n 3 --ports-origin {}", lab.ports_origin()));
    run(&format!("{program} stop-network"));
    run(&format!("{dpkg} --purge gossip-network"));
    assert_eq!(files(&root.join("usr")), Vec::<PathBuf>::new());

    // Do the same with the archive.
    let unpacked = lab.directory().join("unpacked");
    fs::create_dir(&unpacked).unwrap();
    run(&format!("tar -C {} -xzf {}", unpacked.display(), package(".tar.gz").display()));
    assert_units_start(&unpacked, "/usr/local/bin/gossip");
    assert_manual_is_complete(&lab, &unpacked);
    assert!(unpacked.join("share/gossip-network/playground.html").exists());
    let program = unpacked.join("bin/gossip");
    assert!(run(&format!("{} simulate -n 100", program.display())).contains("coverage"));
    for file in run(&format!("tar -tzf {}", package(".tar.gz").display())).lines() {
        fs::remove_file(unpacked.join(file)).unwrap();
    }
    assert_eq!(files(&unpacked), Vec::<PathBuf>::new());
}

#[test]
fn binstall_offers_the_tarball_only_to_linux_with_glibc() {
    let manifest: toml::Table = include_str!("../../Cargo.toml").parse().unwrap();
    let binstall = &manifest["package"]["metadata"]["binstall"];
    assert!(binstall.get("pkg-url").is_none(), "this URL would apply to every target");
    for (target, settings) in binstall["overrides"].as_table().unwrap() {
        let is_tarball = settings["pkg-url"].as_str().unwrap().contains("-linux-");
        assert_eq!(is_tarball, target.ends_with("-linux-gnu"), "{target}");
    }
}
