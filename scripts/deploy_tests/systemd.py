"""Runs the units under systemd, on one host with the Debian package and one with the tarball.

A host is a container that boots this machine's systemd from a minimal root file system.
"""

import json
import re
import shutil
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

from .harness import (
    CHECKOUT,
    HANDLER,
    CheckError,
    Lab,
    apt_install,
    attempt,
    await_active,
    check,
    check_members,
    eventually,
    for_each,
    run,
    step,
)

ABSENT = "192.0.2.1:7003"
WORKER = "gossip-worker@billing"
# Patterns below /usr. The libraries that these files need are added.
FILES = (
    "bin/cat",
    "bin/install",
    "bin/journalctl",
    "bin/sh",
    "bin/sleep",
    "bin/sudo",
    "bin/systemctl",
    "bin/systemd-analyze",
    "bin/systemd-sysusers",
    "bin/tee",
    "lib/*/security/pam_permit.so",
    "libexec/sudo/sudoers.so",
    "lib/systemd/systemd",
    "lib/systemd/systemd-executor",
    "lib/systemd/systemd-journald",
    "lib/systemd/system/*.target",
    "lib/systemd/system/systemd-journald.s*",
    "lib/systemd/user/*.target",
)
CONFIGURATION = {
    "etc/passwd": "root:x:0:0::/root:/bin/sh\nalice:x:1000:1000::/home/alice:/bin/sh\n",
    "etc/group": "root:x:0:\nalice:x:1000:\n",
    "etc/machine-id": "",
    "etc/os-release": "ID=test\n",
    "etc/pam.d/other": "".join(
        f"{kind} required pam_permit.so\n" for kind in ("auth", "account", "session")
    ),
    "etc/sudoers": "alice ALL=(gossip) NOPASSWD: /usr/bin/gossip, /usr/local/bin/gossip\n",
    # Stands in for user@.service, which needs a login manager.
    "etc/systemd/system/alice.service": """\
[Service]
Type=notify
User=alice
Delegate=yes
RuntimeDirectory=user/1000
Environment=XDG_RUNTIME_DIR=/run/user/1000
ExecStart=/usr/lib/systemd/systemd --user
""",
}
# An application that sends while it stops, ordered as in docs/operate/deployment.md.
APPLICATION = """\
[Unit]
Requires=gossip.service
After=gossip.service
[Service]
Type=oneshot
RemainAfterExit=yes
User=gossip
ExecStop=/usr/local/bin/gossip send-message local farewell --replicas 1 --timeout 60s
"""
# systemd mounts the container's own cgroups, and sets up the mount namespaces of services.
BOOT = (
    "--cap-add=SYS_ADMIN",
    "--security-opt=apparmor=unconfined",
    "--cgroupns=private",
    "--tmpfs=/sys/fs/cgroup",
    "--tmpfs=/run",
    "--tmpfs=/tmp",
    "--env=container=docker",
)


def build_root(program: Path, root: Path) -> None:
    """Makes a root file system that has the libraries of `program`, but not the program."""
    for directory in ("usr/bin", "usr/lib", "usr/lib64", "usr/local", "var/tmp"):
        (root / directory).mkdir(parents=True)
    for directory in ("bin", "lib", "lib64"):
        (root / directory).symlink_to(f"usr/{directory}")
    files = {file for pattern in FILES for file in Path("/usr").glob(pattern)}
    libraries = re.findall(r"(/\S+) \(0x", attempt("ldd", program, *files).stdout)
    for file in files.union(map(Path, libraries)):
        copy = root / file.relative_to("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, copy)
    for name, text in CONFIGURATION.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    run("install", "-d", "-o", "1000", "-g", "1000", root / "home/alice")


class Host:
    """A booted container. `alice` is an ordinary user on it."""

    def __init__(self, lab: Lab, stack: ExitStack, network: str, root: Path) -> None:
        self.name = root.name
        image, archive = f"{lab.name}-{self.name}:local", root.with_suffix(".tar")
        run("tar", "-C", root, "-cf", archive, ".")
        stack.callback(attempt, "docker", "rmi", image)
        run("docker", "import", archive, image)
        options = [f"--network={network}", "--network-alias=seeds", f"--hostname={self.name}"]
        boot = ["/usr/lib/systemd/systemd", "--unit=multi-user.target"]
        self.container = lab.container(stack, self.name, *options, *BOOT, image, *boot)
        eventually(lambda: self.run("root", "systemctl start systemd-journald alice"))

    def command(self, user: str, line: str) -> list[str]:
        session = ["--env=XDG_RUNTIME_DIR=/run/user/1000"] if user == "alice" else []
        return ["docker", "exec", "-i", f"--user={user}", *session, self.container, *line.split()]

    def run(self, user: str, line: str, stdin: str = "") -> str:
        return run(*self.command(user, line), stdin=stdin)

    def write(self, user: str, path: str, text: str) -> None:
        self.run(user, f"install -D -m 600 /dev/null {path}")
        self.run(user, f"tee {path}", text)

    def await_state(self, user: str, unit: str, **expected: object) -> None:
        scope = "--system" if user == "root" else "--user"

        def probe() -> None:
            lines = self.run(user, f"systemctl {scope} show {unit}").splitlines()
            state = dict(line.split("=", 1) for line in lines)
            found = {name: state[name] for name in expected}
            is_expected = all(found[name] == str(value) for name, value in expected.items())
            check(is_expected, f"{unit} on {self.name}: expected {expected}, found {found}")

        eventually(probe)


def start_service(host: Host, key: str) -> None:
    """The commands of docs/operate/deployment.md."""
    host.write("root", "/tmp/cluster.key", key)
    host.run("root", "systemd-sysusers")
    host.run("root", "install -D -o gossip -m 400 /tmp/cluster.key /etc/gossip/cluster.key")
    host.write("root", "/etc/gossip/node.env", "GOSSIP_JOIN=seeds\n")
    host.run("root", "systemctl enable --now gossip")
    host.run("alice", "sudo -u gossip gossip check-node --caught-up")
    verify = "systemd-analyze verify --man=no --recursive-errors=no gossip.service"
    host.run("root", verify)


def start_user_service(host: Host, node: int, options: str) -> None:
    path = f"/home/alice/.config/gossip/node-{node}.env"
    host.write("alice", path, f"GOSSIP_OPTIONS={options}\n")
    host.run("alice", f"systemctl --user enable --now --no-block gossip-node@{node}")


def await_members(host: Host, names: list[str]) -> None:
    line = "sudo -u gossip gossip list-members --json"
    eventually(lambda: check_members(json.loads(host.run("alice", line)), names))


def start_worker(host: Host) -> None:
    """The commands of deploy/README.md."""
    host.write("root", "/tmp/charge", HANDLER.format(directory="/var/lib/billing"))
    host.run("root", "install -D /tmp/charge /usr/local/bin/charge")
    settings = "GOSSIP_TOPIC=orders\nGOSSIP_EXEC=/usr/local/bin/charge --with arguments\n"
    host.write("root", "/etc/gossip/worker-billing.env", settings)
    drop_in = "[Service]\nStateDirectory=billing\n"
    host.write("root", f"/etc/systemd/system/{WORKER}.service.d/override.conf", drop_in)
    host.run("root", f"systemctl enable --now {WORKER}")
    host.run("root", f"systemd-analyze verify --man=no --recursive-errors=no {WORKER}.service")


def await_log(host: Host, *expected: str) -> None:
    def probe() -> None:
        lines = host.run("root", "cat /var/lib/billing/log").splitlines()
        check(lines == list(expected), f"the handler on {host.name} has logged {lines}")

    eventually(probe)


def check_grace_period(host: Host) -> None:
    show = f"systemctl show {WORKER} --value --property"
    limit = host.run("root", f"{show} Environment").removeprefix("GOSSIP_EXEC_TIMEOUT=")
    spans = [limit, host.run("root", f"{show} TimeoutStopUSec")]
    handler_us, stop_us = map(
        int, re.findall(r"s: (\d+)\n", run("systemd-analyze", "timespan", *spans))
    )
    check(stop_us >= handler_us + 5_000_000, f"a stop would kill the handler: {spans}")


def exercise_workers(hosts: list[Host]) -> None:
    def gossip(line: str) -> Any:
        return json.loads(hosts[0].run("gossip", f"gossip --json {line}"))

    step("a stop lets the active worker's handler finish, and the other worker continues after it")
    for _ in range(2):
        for_each(hosts, start_worker)
    check_grace_period(hosts[0])
    active = await_active(lambda: gossip("list-consumers"), [host.name for host in hosts])
    first, second = sorted(hosts, key=lambda host: host.name != active)
    for order in ("slow", "next"):
        gossip(f"send-message local {order} --topic orders")
    await_log(first, "began slow")
    first.run("root", f"systemctl stop --no-block {WORKER}")
    first.await_state("root", WORKER, SubState="stop-sigterm")
    first.write("root", "/var/lib/billing/release", "")
    first.await_state("root", WORKER, ActiveState="inactive", Result="success")
    await_log(first, "began slow", "charged slow")
    log = ["began next", "charged next"]
    await_log(second, *log)

    step("a worker outlasts a restart of its node, and is restarted after a kill")
    for number, line in enumerate(["restart gossip", f"kill --signal=KILL {WORKER}"]):
        # A kill before the acknowledgement would repeat the last order.
        eventually(
            lambda: check(gossip("list-consumers")["consumers"][0]["lag_messages"] == 0, "it lags")
        )
        second.run("root", f"systemctl {line}")
        gossip(f"send-message local {number} --topic orders")
        log += [f"began {number}", f"charged {number}"]
        await_log(second, *log)
        second.await_state("root", WORKER, ActiveState="active", NRestarts=number)
    second.run("root", f"systemctl stop {WORKER}")

    step("a worker without a handler, or with other topics, ends in `failed`")
    for settings in ("GOSSIP_TOPIC=orders\n", "GOSSIP_TOPIC=other\nGOSSIP_EXEC=true\n"):
        first.write("root", "/etc/gossip/worker-billing.env", settings)
        first.run("root", f"systemctl start {WORKER}")
        first.await_state("root", WORKER, ActiveState="failed", ExecMainStatus=2, NRestarts=0)


def exercise(deb: Host, tarball: Host, key: str) -> None:
    hosts = [deb, tarball]
    step("the system service joins a cluster, and other users reach it only through sudo")
    for _ in range(2):
        for_each(hosts, lambda host: start_service(host, key))
    for host in hosts:
        await_members(host, ["deb", "tarball"])
    message = deb.run("alice", "sudo -u gossip gossip send-message local apple")
    tarball.run("alice", f"sudo -u gossip gossip wait-message {message} --timeout 60s")
    command = deb.command("alice", "gossip list-members")
    command.insert(2, "--env=HOME=/run/gossip")
    check(attempt(*command).returncode == 1, "another user reached the node without sudo")

    exercise_workers(hosts)

    step("the user service joins it too")
    for node, host in enumerate(hosts, 1):
        host.write("alice", "/home/alice/cluster.key", key)
        options = f"--join seeds --listen 0.0.0.0:7001 --name user-{node}"
        for _ in range(2):
            start_user_service(host, node, f"{options} --key-file /home/alice/cluster.key")
    await_members(deb, ["deb", "tarball", "user-1", "user-2"])
    for host in hosts:
        eventually(partial(host.run, "alice", "gossip check-node"))

    step("an application stops before its node")
    tarball.write("root", "/etc/systemd/system/app.service", APPLICATION)
    tarball.run("root", "systemctl start app")
    tarball.run("root", "systemctl stop gossip")
    tarball.await_state("root", "gossip", ActiveState="inactive", ExecMainStatus=0)
    tarball.await_state("root", "app", ActiveState="inactive", Result="success")

    step("a killed node is restarted, and a bad configuration ends in `failed`")
    deb.run("root", "systemctl kill --signal=KILL gossip")
    # An address that the host lacks may appear later, so these two are retried a few times.
    tarball.write("root", "/etc/gossip/node.env", f"GOSSIP_LISTEN={ABSENT}\n")
    tarball.run("root", "systemctl start --no-block gossip")
    start_user_service(deb, 3, f"--listen {ABSENT} --key-file /home/alice/cluster.key")
    start_user_service(deb, 4, "--links many")
    deb.await_state("alice", "gossip-node@4", ActiveState="failed", NRestarts=0)
    deb.await_state("root", "gossip", ActiveState="active", NRestarts=1)
    await_members(deb, ["deb", "user-1", "user-2"])
    deb.run("root", "install /var/lib/gossip/gossip.redb /tmp/backup")
    deb.write("root", "/etc/gossip/node.env", "GOSSIP_JOIN=seeds\nGOSSIP_KEY_FILE=/missing\n")
    deb.run("root", "systemctl restart --no-block gossip")
    deb.await_state("root", "gossip", ActiveState="failed", ExecMainStatus=2, NRestarts=0)
    tarball.await_state("root", "gossip", ActiveState="failed", ExecMainStatus=1)
    deb.await_state("alice", "gossip-node@3", ActiveState="failed", ExecMainStatus=1)
    check("/missing" in deb.run("root", "journalctl -u gossip"), "the journal lacks the cause")


def test(lab: Lab) -> None:
    apt_install({"systemctl": "systemd", "sudo": "sudo", "objdump": "binutils"})
    directory = lab.directory / "systemd"
    if "NEEDED" in run("objdump", "-p", lab.static_program):
        step("SKIPPED, as GOSSIP_STATIC_BIN is dynamic: a static program is not packaged")
    else:
        refusal = attempt(CHECKOUT / "scripts/package", directory, lab.static_program)
        check(refusal.returncode == 1 and not directory.exists(), "a static program was packaged")
    uncompressed = {"DPKG_DEB_COMPRESSOR_TYPE": "none"}
    run(CHECKOUT / "scripts/package", directory, lab.program, env=uncompressed)
    [package], [archive] = directory.glob("*.deb"), directory.glob("*.tar.gz")
    roots = [directory / "deb", directory / "tarball"]
    for_each(roots, partial(build_root, lab.program))
    run("dpkg-deb", "--extract", package, roots[0])
    run("tar", "-C", roots[1] / "usr/local", "-xzf", archive)
    with ExitStack() as stack:
        network = lab.network(stack, "hosts")
        deb, tarball = (Host(lab, stack, network, root) for root in roots)
        try:
            exercise(deb, tarball, run(lab.program, "new-key", "-"))
        except CheckError:
            for host in (deb, tarball):
                journal = attempt(*host.command("root", "journalctl --lines=30")).stdout
                print(f"-- {host.name}\n{journal}", file=sys.stderr)
            raise
