"""What the tests of all engines share: commands, polling, the binaries and the images."""

import json
import os
import secrets
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
R = TypeVar("R")
Word = str | Path

CHECKOUT = Path(__file__).resolve().parents[2]
DEPLOY = CHECKOUT / "deploy"
PATIENCE_S = 120
BUILD_PATIENCE_S = 1800
# Unknown names are looked up on the container's own loopback, so that no query leaves it.
NO_UPSTREAM_DNS = ("--dns", "127.0.0.1", "--dns-search", ".")
# A worker's handler. It works on the order `slow` until the file `release` exists beside its log.
HANDLER = """\
#!/bin/sh
read -r order
echo "began $order" >> {directory}/log
until [ "$order" != slow ] || [ -e {directory}/release ]; do sleep 0.1; done
echo "charged $order" >> {directory}/log
"""


class CheckError(Exception):
    """A command failed, or something that must hold does not."""


def check(condition: object, message: str) -> None:
    if not condition:
        raise CheckError(message)


def step(title: str) -> None:
    print(f"   {title}", flush=True)


def attempt(
    *words: Word,
    stdin: str = "",
    env: Mapping[str, str] | None = None,
    timeout_s: float = PATIENCE_S,
) -> subprocess.CompletedProcess[str]:
    """Runs a command in the checkout, whatever its exit code."""
    try:
        return subprocess.run(
            words,
            input=stdin,
            capture_output=True,
            text=True,
            cwd=CHECKOUT,
            env={**os.environ, **(env or {})},
            timeout=timeout_s,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise CheckError(str(error)) from error


def run(
    *words: Word,
    stdin: str = "",
    env: Mapping[str, str] | None = None,
    timeout_s: float = PATIENCE_S,
) -> str:
    """Runs a command that must succeed, and returns its stdout."""
    done = attempt(*words, stdin=stdin, env=env, timeout_s=timeout_s)
    output = done.stdout[-2000:] + done.stderr[-4000:]
    line = shlex.join(map(str, words))
    check(done.returncode == 0, f"`{line}` exited with {done.returncode}:\n{output}")
    return done.stdout.strip()


def eventually(probe: Callable[[], T]) -> T:
    """Repeats a probe until it raises no CheckError, or time is up."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            return probe()
        except CheckError as error:
            if time.monotonic() > deadline:
                raise CheckError(f"still after {PATIENCE_S} s: {error}") from error
        time.sleep(0.3)


def for_each(items: Iterable[T], action: Callable[[T], R]) -> list[R]:
    with ThreadPoolExecutor(4) as pool:
        return list(pool.map(action, items))


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        servers = [
            stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)
        ]
        return [server.getsockname()[1] for server in servers]


def apt_install(packages: Mapping[str, str]) -> None:
    """Installs the package of each program that is missing."""
    missing = [package for program, package in packages.items() if not shutil.which(program)]
    if missing:
        run(CHECKOUT / "scripts/apt-install", *missing, timeout_s=BUILD_PATIENCE_S)


def conda_install(name: str, *packages: str) -> Path:
    """Installs packages of conda-forge under XDG_CACHE_HOME, and returns their programs' folder."""
    prefix = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "gossip-dev", name)
    if not (prefix / "installed").exists():
        check(shutil.which("micromamba"), f"micromamba is needed to install {name}")
        create = ["micromamba", "create", "-qy", "--override-channels", "-c", "conda-forge"]
        run(*create, "-p", prefix, *packages, timeout_s=BUILD_PATIENCE_S)
        (prefix / "installed").touch()
    return prefix / "bin"


def gossip(container: str, *words: str) -> Any:
    """Runs a gossip command in a container, and returns its JSON document."""
    return json.loads(run("docker", "exec", container, "gossip", "--json", *words))


def check_members(document: Any, names: Iterable[str]) -> None:
    """Checks that a member list is complete, and that exactly these nodes are alive."""
    alive = sorted(member["name"] for member in document["members"] if member["state"] == "alive")
    check(document["complete"] and alive == sorted(names), f"unexpected members: {document}")


def worker_states(document: Any) -> dict[str, str]:
    """Returns the state of each worker in a list of one consumer, by the name of its node."""
    consumers = document["consumers"]
    check(len(consumers) == 1, f"expected one consumer: {document}")
    return {worker["name"]: worker["state"] for worker in consumers[0]["workers"]}


def await_active(list_consumers: Callable[[], Any], names: Iterable[str]) -> str:
    """Waits until each of these nodes has a worker, and returns the one whose worker is active."""
    expected = sorted(names)

    def probe() -> str:
        states = worker_states(list_consumers())
        active = [name for name, state in states.items() if state == "active"]
        check(sorted(states) == expected and len(active) == 1, f"the workers are {states}")
        return active[0]

    return eventually(probe)


def show_logs(containers: Iterable[str]) -> None:
    for container in containers:
        log = attempt("docker", "logs", container).stderr.splitlines()
        print(f"-- {container}", *log[-12:], sep="\n", file=sys.stderr)


def build() -> list[Any]:
    """Builds the program as `cargo test` does, and returns Cargo's messages."""
    # A test target selects the same features as the tests. `cargo rustc` accepts only one target,
    # so it would rebuild the dependencies, and it would replace target/debug/gossip.
    command = "cargo build --locked --bin gossip --test compat --message-format json"
    output = run(*command.split(), timeout_s=BUILD_PATIENCE_S)
    return [json.loads(line) for line in output.splitlines()]


def copy_dynamic(program: Path) -> None:
    programs = (message for message in build() if message.get("executable"))
    built = next(message for message in programs if message["target"]["name"] == "gossip")
    run("install", "--strip", built["executable"], program)


def link_static(program: Path) -> None:
    """Links src/main.rs statically against the libraries that `cargo test` built."""
    options = ["--edition=2024", "--crate-name=gossip", "-Ctarget-feature=+crt-static"]
    for message in build():
        for file in map(Path, message.get("filenames", [])):
            # Cargo builds each crate in a directory of its own.
            options.append(f"-Ldependency={file.parent}")
            name = message["target"]["name"]
            if file.suffix in (".rlib", ".rmeta") and name in ("gossip", "clap"):
                options.append(f"--extern={name}={file}")
    run("rustc", *options, "-Cstrip=symbols", "src/main.rs", "-o", program, timeout_s=600)


def check_notices(image: str, directory: Path) -> None:
    """Copies an image's licence notices to `directory`, and checks that no kind is missing."""
    container = run("docker", "create", "--network=none", image)
    try:
        run("docker", "cp", f"{container}:/licenses", directory)
    finally:
        attempt("docker", "rm", container)

    own = (directory / "NOTICES.txt").read_bytes()
    for part in ((CHECKOUT / "LICENSE").read_bytes(), b"\nplotters ", b"Rust Standard Library"):
        check(part in own, f"the notices in {image} lack {part!r}")
    system = b"".join(path.read_bytes() for path in directory.glob("system/*/*"))
    for part in (b"GNU C Library", b"GNU LESSER GENERAL PUBLIC", b"GCC RUNTIME LIBRARY EXCEPTION"):
        check(part in system, f"the system's notices in {image} lack {part!r}")


@dataclass(frozen=True)
class Lab:
    """One run's directory, binaries and images. All its Docker objects have `name` as a prefix."""

    name: str
    directory: Path

    @property
    def program(self) -> Path:
        """Dynamically linked, as in the packages."""
        return self.directory / "gossip"

    @property
    def static_program(self) -> Path:
        return self.directory / "gossip-static"

    @property
    def image(self) -> str:
        """Holds `static_program`, like the default image."""
        return f"{self.name}:local"

    @property
    def dynamic_image(self) -> str:
        """Holds `program` and its libraries."""
        return f"{self.name}:dynamic"

    @staticmethod
    @contextmanager
    def open() -> Iterator["Lab"]:
        static, dynamic = os.environ.get("GOSSIP_STATIC_BIN"), os.environ.get("GOSSIP_DYNAMIC_BIN")
        for variable in list(os.environ):
            if variable.startswith(("GOSSIP_", "COMPOSE_")):
                del os.environ[variable]
        run("docker", "info")
        name = f"gossip-test-{secrets.token_hex(4)}"
        with ExitStack() as stack:
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix=name)))
            lab = Lab(name, directory)
            print("== the binaries and the images", flush=True)
            for prebuilt, make, program, image in (
                (static, link_static, lab.static_program, lab.image),
                (dynamic, copy_dynamic, lab.program, lab.dynamic_image),
            ):
                if prebuilt:
                    run("install", Path(prebuilt).resolve(), program)
                else:
                    make(program)
                stack.callback(attempt, "docker", "rmi", image)
                run(CHECKOUT / "scripts/image", image, program)
                check_notices(image, program.with_suffix(".notices"))
            yield lab

    def network(self, stack: ExitStack, suffix: str) -> str:
        """Creates a network without a route to the outside."""
        name = f"{self.name}-{suffix}"
        stack.callback(attempt, "docker", "network", "rm", name)
        run("docker", "network", "create", "--internal", name)
        return name

    def container(self, stack: ExitStack, suffix: str, *words: Word) -> str:
        """Starts a container with the arguments of `docker run`."""
        name = f"{self.name}-{suffix}"
        stack.callback(attempt, "docker", "rm", "--force", "--volumes", name)
        run("docker", "run", "--detach", "--name", name, *NO_UPSTREAM_DNS, *words)
        return name
