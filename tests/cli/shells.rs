//! Shell completion in real shells, and man pages.

use std::fs;
use std::io::Write;
use std::process::Stdio;

use crate::harness::{Lab, finish, path_to_program};
use crate::help::commands;

/// Types into an interactive shell with completions loaded, and returns the terminal's output.
fn type_into_shell(lab: &Lab, shell: &str, keys: &str) -> String {
    let mut terminal = lab.tool("script");
    terminal.args(["-qec", shell, "/dev/null"]).env("PATH", path_to_program()).env("TERM", "xterm");
    terminal.env("ZDOTDIR", lab.directory()).env("LANG", "C.UTF-8").stdin(Stdio::piped());
    let mut child = terminal.spawn().unwrap();
    child.stdin.take().unwrap().write_all(format!("{keys}\rexit\r").as_bytes()).unwrap();
    finish(child).stdout
}

#[test]
#[ignore = "needs Linux and zsh and fish"]
fn completion_works_in_real_shells() {
    let lab = Lab::new();
    for shell in ["bash", "fish", "powershell", "zsh"] {
        let script = lab.ok(&format!("completions {shell}"));
        fs::write(lab.directory().join(shell), script).unwrap();
    }
    let zshrc = "autoload -U compinit; compinit -u -D; source ./zsh\n";
    fs::write(lab.directory().join(".zshrc"), zshrc).unwrap();
    lab.start("circular -n 12 --network ring");
    lab.ok("send-message 3 apple");
    lab.ok("wait-message last");
    for shell in ["bash --rcfile ./bash -i", "zsh -i", "fish -N -i -C 'source ./fish'"] {
        // The tabs must complete this to `trace-message 3.1 --network ring --expect-coverage 10%`.
        let seen = type_into_shell(&lab, shell, "gossip trace-m\t3\t --netw\tr\t --expect-c\t10%");
        assert!(seen.contains("infection tree"), "{shell}: {seen}");
        // Of the nodes whose number starts with 1, only node 11 is down, so `1` completes to `11`.
        lab.ok("kill-node 11");
        let seen = type_into_shell(&lab, shell, "gossip start-nod\t1\t");
        assert_eq!(lab.json("show-network")["nodes"][10]["state"], "up", "{shell}: {seen}");
    }
}

#[test]
fn each_command_has_a_man_page() {
    let lab = Lab::new();
    let commands = commands(&lab);
    // The program itself and `help` have a page too.
    let pages = commands.len() + 2;
    assert_eq!(lab.json("man here/man1")["page_count"], pages);
    for command in commands {
        let page =
            fs::read_to_string(lab.directory().join(format!("here/man1/gossip-{command}.1")));
        // Remove the backslashes with which roff escapes hyphens.
        let page = page.unwrap().replace('\\', "");
        assert!(page.contains(&format!("\n  gossip {command}")), "{page}");
    }
    // The output directory cannot be created if a file has its name.
    fs::write(lab.directory().join("file"), "").unwrap();
    assert!(lab.fails("man file").contains("create file"));
}
