"""Scales, kills, disconnects and restarts the nodes of compose.yaml under a stream."""

import json
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from .harness import (
    DEPLOY,
    PATIENCE_S,
    CheckError,
    Lab,
    attempt,
    check,
    check_members,
    conda_install,
    eventually,
    for_each,
    gossip,
    run,
    show_logs,
    step,
)

INTERVAL_S = 0.1
MESSAGES_MAX = 10_000
# Together, the most that a cluster retains.
VALUES, VALUE_BYTES = 4, 4 << 20
# Keeps all traffic, including DNS, inside the project's network. A health check costs a
# `docker exec`, and 30 of them every few seconds would occupy a small machine.
OVERRIDE = {
    "services": {
        "node": {"dns": ["127.0.0.1"], "dns_search": ["."], "healthcheck": {"interval": "30s"}}
    },
    "networks": {"default": {"internal": True}},
}


class Project:
    """A Compose project with a name of its own."""

    def __init__(self, lab: Lab) -> None:
        override = lab.directory / "compose.override.json"
        override.write_text(json.dumps(OVERRIDE))
        self.command = ["docker", "compose"]
        if attempt(*self.command, "version").returncode != 0:
            # Debian 12 has only Compose 1, which scales by other rules.
            self.command = [str(conda_install("compose", "docker-compose>=2") / "docker-compose")]
        self.command += ["-p", lab.name, f"--file={DEPLOY}/docker/compose.yaml"]
        self.command += [f"--file={override}"]
        self.lab = lab
        self.app_image = f"{lab.name}:empty"
        self.network = f"{lab.name}_default"
        # Compose leaves the volumes of the containers that it removes when scaling down.
        self.volumes: set[str] = set()

    def compose(self, *words: str) -> str:
        return run(*self.command, *words, env={"IMAGE": self.lab.image}, timeout_s=3 * PATIENCE_S)

    def drop_data_directories(self) -> None:
        """Makes the next `scale` create containers that keep nothing on disk."""
        override = self.lab.directory / "compose.diskless.json"
        node = {"environment": {"GOSSIP_DATA_DIR": ""}}
        override.write_text(json.dumps({"services": {"node": node}}))
        self.command += [f"--file={override}"]
        run("docker", "rm", "--force", *self.nodes())

    def add_application(self) -> None:
        """Makes the next `scale` start the example, with this host's Python in an empty image."""
        empty = self.lab.directory / "empty.tar"
        empty.write_bytes(bytes(1024))
        run("docker", "import", empty, self.app_image)
        python = Path(sys.executable).resolve()
        paths = (Path(sys.base_prefix, "lib"), Path("/lib"), Path("/lib64"), python)
        app = {
            "image": self.app_image,
            "command": [str(python), "/cache.py"],
            "volumes": [f"{path}:{path}:ro" for path in paths if path.exists()],
            "dns": ["127.0.0.1"],
            "dns_search": ["."],
        }
        override = self.lab.directory / "compose.app.json"
        override.write_text(json.dumps({"services": {"app": app}}))
        self.command += [f"--file={DEPLOY}/docker/compose.api.yaml", f"--file={override}"]
        self.create_secret("new-token")

    def create_secret(self, service: str) -> None:
        words = ("run", "--rm", "-T", service)
        self.compose(*words)
        again = attempt(*self.command, *words, env={"IMAGE": self.lab.image})
        check(again.returncode != 0 and "exists" in again.stderr, f"it was replaced: {again}")

    def nodes(self, service: str = "node") -> list[str]:
        """The running containers, in Compose's order."""
        labels = (f"project={self.lab.name}", f"service={service}")
        filters = (f"--filter=label=com.docker.compose.{label}" for label in labels)
        names = run("docker", "ps", *filters, "--format={{.Names}}").split()
        return sorted(names, key=lambda name: (len(name), name))

    def check_leaves_nodes_alone(self, *words: str) -> None:
        def starts() -> list[str]:
            return [node["State"]["StartedAt"] for node in inspect(*self.nodes())]

        before = starts()
        self.compose(*words)
        check(starts() == before, f"{words} removed or restarted nodes")

    def scale(self, count: int) -> list[str]:
        up = ("up", "--detach", "--scale", f"node={count}")
        self.compose(*up)
        self.check_leaves_nodes_alone(*up)
        nodes = self.nodes()
        check(len(nodes) == count, f"expected {count} containers: {nodes}")
        self.volumes.update(mount["Name"] for node in inspect(*nodes) for mount in node["Mounts"])
        return nodes


class Stream:
    """Sends numbered messages at a steady rate, and checks that nodes have them."""

    def __init__(self) -> None:
        self.sent = 0

    @contextmanager
    def through(self, node: str) -> Iterator[None]:
        command = ["docker", "exec", "-i", node, "gossip", "send-message", "local", "-"]
        sender = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        stop = threading.Event()

        def feed() -> None:
            assert sender.stdin
            while self.sent < MESSAGES_MAX and sender.poll() is None and not stop.wait(INTERVAL_S):
                sender.stdin.write(f"{self.sent}\n".encode())
                sender.stdin.flush()
                self.sent += 1

        feeder = threading.Thread(target=feed)
        feeder.start()
        try:
            yield
            check(feeder.is_alive(), "the stream ended early")
        finally:
            stop.set()
            feeder.join()
            try:
                sender.communicate(timeout=PATIENCE_S)
            except subprocess.TimeoutExpired:
                sender.kill()
        check(sender.returncode == 0, f"send-message ended with {sender.returncode}")

    def check_delivered(self, nodes: Iterable[str], count: int) -> None:
        """Waits until each node has each of the first `count` messages exactly once."""

        def probe(node: str) -> None:
            messages = gossip(node, "get-messages", "local", "all")["messages"]
            copies = Counter(int(message["text"]) for message in messages)
            wrong = {number: copies[number] for number in range(count) if copies[number] != 1}
            check(not wrong, f"{node} has these messages other than once: {wrong}")

        for_each(nodes, lambda node: eventually(lambda: probe(node)))

    def check_flowing(self, nodes: Iterable[str]) -> None:
        """Waits until each node has every message so far, and some that are sent from now on."""
        self.check_delivered(nodes, self.sent + 3)


def inspect(*nodes: str) -> Any:
    return json.loads(run("docker", "inspect", *nodes))


def await_cluster(nodes: list[str]) -> None:
    names = [container["Config"]["Hostname"] for container in inspect(*nodes)]
    eventually(lambda: check_members(gossip(nodes[-1], "list-members"), names))


def check_hardened(node: str) -> None:
    [container] = inspect(node)
    check(container["HostConfig"]["ReadonlyRootfs"], "the root is writable")
    check(container["Config"]["User"] == "65532:65532", "the node does not run as its own user")
    [volume] = (mount for mount in container["Mounts"] if mount["Destination"] == "/keys")
    key = run("stat", "--format=%a %u", f"{volume['Source']}/cluster.key")
    check(key == "600 65532", f"the key has mode and owner {key}")


def check_healthy(nodes: list[str]) -> None:
    health = [container["State"]["Health"] for container in inspect(*nodes)]
    check(all(entry["Status"] == "healthy" for entry in health), f"not healthy: {health}")


def check_not_ready(node: str) -> None:
    run("docker", "exec", node, "gossip", "check-node", "--live")
    ready = attempt("docker", "exec", node, "gossip", "check-node")
    check(ready.returncode == 1, f"check-node exits with {ready.returncode} on an isolated node")


def restart(node: str, stream: Stream) -> None:
    run("docker", "stop", node)
    code = inspect(node)[0]["State"]["ExitCode"]
    check(code == 0, f"{node} exited with {code} when asked to stop")
    run("docker", "start", node)
    stream.check_flowing([node])


def exercise(project: Project) -> None:
    step("five nodes find each other by the service's name")
    project.create_secret("new-key")
    nodes = project.scale(5)
    await_cluster(nodes)
    check_hardened(nodes[0])

    stream = Stream()
    with stream.through(nodes[0]):
        stream.check_flowing(nodes)

        step("scale to 30")
        many = project.scale(30)
        await_cluster(many)
        eventually(lambda: gossip(nodes[0], "wait-message", "last"))
        stream.check_flowing(many[-3:])

        step("scale to 5")
        check(project.scale(5) == nodes, "other containers survived than the first five")
        stream.check_flowing(nodes)
        await_cluster(nodes)
        eventually(lambda: check_healthy(nodes))

        step("kill a node")
        run("docker", "kill", nodes[1])
        stream.check_flowing(node for node in nodes if node != nodes[1])
        run("docker", "start", nodes[1])
        stream.check_flowing(nodes)

        step("disconnect and reconnect a node")
        run("docker", "network", "disconnect", project.network, nodes[2])
        eventually(lambda: check_not_ready(nodes[2]))
        stream.check_flowing(node for node in nodes if node != nodes[2])
        run("docker", "network", "connect", "--alias=node", project.network, nodes[2])
        stream.check_flowing(nodes)

        step("restart every node in turn")
        for node in nodes[1:]:
            restart(node, stream)
    with stream.through(nodes[1]):
        restart(nodes[0], stream)
    stream.check_delivered(nodes, stream.sent)
    await_cluster(nodes)
    restarts = [container["RestartCount"] for container in inspect(*nodes)]
    check(not any(restarts), f"nodes exited by themselves: {restarts}")
    step(f"all {stream.sent} messages are on all five nodes")

    step("the messages survive a kill of the whole cluster")
    run("docker", "kill", *nodes)
    run("docker", "start", *nodes)
    stream.check_delivered(nodes, stream.sent)

    step("a cluster scaled down to one is ready")
    project.scale(1)
    eventually(lambda: run("docker", "exec", nodes[0], "gossip", "check-node"))


def roll_without_disks(project: Project) -> None:
    step("a rolling restart without data directories keeps 16 MiB of values")
    project.drop_data_directories()
    project.add_application()
    nodes = project.scale(3)
    values = {str(number): str(number) * VALUE_BYTES for number in range(VALUES)}
    for topic, value in values.items():
        send = f"gossip send-message local --retain --topic {topic} --file - --replicas 2"
        run("docker", "exec", "-i", nodes[0], *send.split(), "--timeout=100s", stdin=value)
    # The procedure of docs/operate/deployment.md, twice.
    for node in nodes * 2:
        run("docker", "restart", node)
        gossip(node, "check-node", "--caught-up", "--timeout=100s")
    for node in nodes:
        listed = gossip(node, "get-retained", "local")["retained_values"]
        found = {value["topic"]: value["text"] for value in listed}
        check(found == values, f"{node} has other values, on the topics {list(found)}")


def check_application(project: Project) -> None:
    step("the example in its own container gets a message from each host")
    nodes, [app] = project.nodes(), project.nodes("app")

    def check_state(expected: dict[str, Any]) -> None:
        log = attempt("docker", "logs", "--tail=1", app)
        state = json.loads(log.stdout or "{}")
        has_members = len(state.pop("members", [])) == len(nodes)
        check(
            has_members and state == {**expected, "caught_up": True},
            f"the example shows {log.stdout}{log.stderr}",
        )

    # The values of the rolling restart have left no room for a setting.
    gossip(nodes[0], "send-message", "local", "--retain", "--clear", "--topic=0")
    gossip(nodes[0], "send-message", "local", "--retain", "--topic=config/colour", "blue")
    cache, config = {"user:42": "stale", "user:43": "fresh"}, {"config/colour": "blue"}
    eventually(lambda: check_state({"cache": cache, "config": config}))
    for node in nodes[1:]:
        gossip(node, "send-message", "local", "--topic=cache", cache.popitem()[0])
        eventually(lambda: check_state({"cache": cache, "config": config}))
    check(not run("docker", "logs", nodes[0]), "the node prints events")

    step("redeploying the application leaves five nodes alone")
    nodes = project.scale(5)
    python = str(Path(sys.executable).resolve())
    for _ in range(2):
        project.check_leaves_nodes_alone("up", "--detach", "app")
        project.check_leaves_nodes_alone("up", "--detach", "--force-recreate", "app")
        project.check_leaves_nodes_alone("run", "--rm", "-T", "app", python, "--version")

    step("the application stops before its nodes")
    project.check_leaves_nodes_alone("stop", "app")
    project.compose("stop")
    states = [container["State"] for container in inspect(app, *nodes)]
    ends = [state["FinishedAt"].removesuffix("Z") for state in states]
    check(ends[0] == min(ends), f"the application and the nodes ended at {ends}")


def test(lab: Lab) -> None:
    project = Project(lab)
    try:
        exercise(project)
        roll_without_disks(project)
        check_application(project)
    except CheckError:
        show_logs(project.nodes()[:5])
        raise
    finally:
        project.compose("down", "--volumes", "--timeout", "1")
        attempt("docker", "volume", "rm", *project.volumes)
        attempt("docker", "rmi", project.app_image)
