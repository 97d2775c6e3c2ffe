"""Tests the alert GossipConsumerBehind in a real Prometheus, which scrapes three nodes on loopback.

The consumer `billing` has a `follow-messages` on each host, and `shipping` has examples/worker.py.
"""

import json
import re
import secrets
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.parse import urlencode
from urllib.request import ProxyHandler, Request, build_opener

from .harness import (
    CHECKOUT,
    DEPLOY,
    PATIENCE_S,
    CheckError,
    Lab,
    Word,
    check,
    conda_install,
    eventually,
    free_ports,
    run,
    step,
)

ALERT = "GossipConsumerBehind"
# A twentieth of the shipped times.
THRESHOLD_S, FOR_S = 15, 3
CONSUMERS = ("billing", "shipping")
INTERVAL_S = 0.1
ORDERS_MAX = 10_000
TOKEN = secrets.token_hex(16)


def request(port: int, path: str, body: bytes | None = None) -> Any:
    headers = {"Authorization": f"Bearer {TOKEN}"}
    asked = Request(f"http://127.0.0.1:{port}{path}", body, headers)
    try:
        with build_opener(ProxyHandler({})).open(asked, timeout=PATIENCE_S) as response:
            return json.load(response)
    except (OSError, HTTPException) as error:
        raise CheckError(f"{path}: {error}") from error


class Service:
    """A process that can be started again. Its output goes to the files `.out` and `.log`."""

    def __init__(self, stack: ExitStack, path: Path, *command: Word, **env: str) -> None:
        self.path, self.command, self.env = path, command, env
        self.process: subprocess.Popen[bytes] | None = None
        stack.callback(self.kill)

    def start(self) -> None:
        with open(f"{self.path}.out", "a") as out, open(f"{self.path}.log", "a") as log:
            self.process = subprocess.Popen(self.command, stdout=out, stderr=log, env=self.env)

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def stop(self) -> None:
        assert self.process
        self.process.terminate()
        eventually(lambda: check(not self.is_running(), f"{self.path.name} ignores SIGTERM"))
        code = self.process.returncode
        check(code == 0, f"{self.path.name} exited with {code} when asked to stop")

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()


class Host:
    """A node with a data directory, and a worker of each consumer."""

    def __init__(self, lab: Lab, stack: ExitStack, path: Path, port: int, seeds: str) -> None:
        self.program, self.env = lab.program, {"XDG_STATE_HOME": f"{path}-state"}
        self.api_port, self.metrics_port = free_ports(2)
        token = path.with_name("token")

        def service(name: str, *command: Word, **env: str) -> Service:
            return Service(stack, Path(f"{path}-{name}"), *command, **self.env, **env)

        options = [f"--name={path.name}", f"--listen=127.0.0.1:{port}", f"--join={seeds}"]
        options += [f"--key-file={path.with_name('key')}", f"--data-dir={path}-data"]
        options += [f"--api={self.api_port}", f"--api-token-file={token}"]
        options += [f"--metrics=127.0.0.1:{self.metrics_port}", "--events=off"]
        self.node = service("node", lab.program, "run-node", *options)

        follow = ["follow-messages", "local", "--topic=orders", "--consumer=billing"]
        self.billing = service("billing", lab.program, *follow, '--exec=read -r it; echo "$it"')
        self.shipping = service(
            "shipping",
            sys.executable,
            CHECKOUT / "examples/worker.py",
            API_URL=f"http://127.0.0.1:{self.api_port}",
            API_TOKEN_FILE=str(token),
            CONSUMER="shipping",
            LEASE="5s",
        )

    def gossip(self, *words: str) -> str:
        return run(self.program, *words, env=self.env)

    def await_node(self) -> None:
        eventually(lambda: self.gossip("check-node", "--caught-up"))

    def start_workers(self) -> None:
        self.billing.start()
        self.shipping.start()

    def restart(self) -> None:
        for service in (self.billing, self.shipping, self.node):
            service.stop()
        self.node.start()
        self.await_node()
        self.start_workers()


class Orders:
    """Offers numbered orders to the hosts in turn, and checks that the workers have them."""

    def __init__(self, hosts: list[Host], directory: Path) -> None:
        self.hosts, self.directory = hosts, directory
        self.accepted: list[int] = []

    @contextmanager
    def flowing(self) -> Iterator[None]:
        stop = threading.Event()

        def feed() -> None:
            for number in range(ORDERS_MAX):
                if stop.wait(INTERVAL_S):
                    return
                port = self.hosts[number % len(self.hosts)].api_port
                with suppress(CheckError):  # Its node is restarting.
                    request(port, "/v1/messages?topic=orders", b'{"order": %d}' % number)
                    self.accepted.append(number)

        feeder = threading.Thread(target=feed)
        feeder.start()
        try:
            yield
        finally:
            stop.set()
            feeder.join()

    def handled(self, consumer: str) -> list[int]:
        outputs = (file.read_text() for file in self.directory.glob(f"*-{consumer}.out"))
        return [int(number) for output in outputs for number in re.findall(r"\d+", output)]

    def await_handled(self) -> None:
        """Waits until both consumers have each order so far, and some that are sent from now on."""
        count = len(self.accepted) + 10

        def probe(consumer: str) -> None:
            check(len(self.accepted) >= count, "the stream has stalled")
            missing = set(self.accepted[:count]).difference(self.handled(consumer))
            check(not missing, f"{consumer} lacks the orders {sorted(missing)[:20]}")

        for consumer in CONSUMERS:
            eventually(partial(probe, consumer))


def scaled_rules() -> str:
    """Returns the shipped rules, with shorter times in the one under test."""
    pattern = rf"(- alert: {ALERT}\n +expr: .* > )300(\n +for: )1m\n"
    shipped = (DEPLOY / "prometheus/alerts.yaml").read_text()
    rules, count = re.subn(pattern, rf"\g<1>{THRESHOLD_S}\g<2>{FOR_S}s\n", shipped)
    check(count == 1, f"{ALERT} does not match {pattern}")
    return rules


class Prometheus:
    def __init__(self, stack: ExitStack, directory: Path, hosts: list[Host]) -> None:
        program = conda_install("prometheus", "prometheus") / "prometheus"
        targets = [f"127.0.0.1:{host.metrics_port}" for host in hosts]
        config = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["alerts.yaml"],
            "scrape_configs": [{"job_name": "gossip", "static_configs": [{"targets": targets}]}],
        }
        (directory / "prometheus.yml").write_text(json.dumps(config))
        (directory / "alerts.yaml").write_text(scaled_rules())

        [self.port] = free_ports(1)
        options = [f"--config.file={directory}/prometheus.yml"]
        options += [f"--storage.tsdb.path={directory}/series"]
        options += [f"--web.listen-address=127.0.0.1:{self.port}"]
        Service(stack, directory / "prometheus", program, *options).start()

    def query(self, expression: str) -> Any:
        path = f"/api/v1/query?{urlencode({'query': expression})}"
        return request(self.port, path)["data"]["result"]

    def check_all_lags_are_known(self) -> None:
        series = self.query("gossip_consumer_lag_seconds")
        check(len(series) == 3 * len(CONSUMERS), f"not every node exports every lag: {series}")

    def check_firing(self, *consumers: str) -> None:
        """Checks that there is exactly one alert for each of these consumers, and no other."""
        alerts = self.query(f'ALERTS{{alertname="{ALERT}",alertstate="firing"}}')
        found = sorted((alert["metric"]["job"], alert["metric"]["consumer"]) for alert in alerts)
        check(found == [("gossip", name) for name in consumers], f"the alert fires for {found}")


def roll(hosts: list[Host], orders: Orders, prometheus: Prometheus) -> None:
    step("no alert fires through rolling restarts of the nodes and their workers")
    # A position that had stopped moving at the first restart would raise the alert in this time.
    end = time.monotonic() + 2 * (THRESHOLD_S + FOR_S)
    while time.monotonic() < end:
        for host in hosts:
            host.restart()
            orders.await_handled()

    eventually(prometheus.check_all_lags_are_known)
    fired = prometheus.query('count_over_time(ALERTS{alertstate="firing"}[1h])')
    check(not fired, f"these alerts fired: {fired}")
    for consumer in CONSUMERS:
        handled = orders.handled(consumer)
        repeats = len(handled) - len(set(handled))
        check(not repeats, f"{consumer} has handled {repeats} orders again after a clean stop")
    [highest] = prometheus.query("max(max_over_time(gossip_consumer_lag_seconds[1h]))")
    step(f"the highest lag was {float(highest['value'][1]):.1f} s")


def kill_workers(hosts: list[Host], orders: Orders, prometheus: Prometheus) -> None:
    step("the alert fires for a consumer whose workers are killed, until one returns")
    for host in hosts:
        host.billing.kill()
    eventually(lambda: prometheus.check_firing("billing"))

    hosts[0].billing.start()
    orders.await_handled()
    eventually(prometheus.check_firing)


def crash_workers(hosts: list[Host], orders: Orders, prometheus: Prometheus) -> None:
    step("the alert fires for HTTP workers that crash on an order, until it is skipped")
    poison = request(hosts[0].api_port, "/v1/messages?topic=orders", b"not JSON")["id"]
    crashes = 0

    def supervise() -> None:
        nonlocal crashes
        for host in hosts:
            if not host.shipping.is_running():
                crashes += 1
                host.shipping.start()

    def check_firing(*consumers: str) -> None:
        supervise()
        check(crashes > len(hosts), f"the workers have crashed only {crashes} times")
        prometheus.check_firing(*consumers)

    eventually(lambda: check_firing("shipping"))

    hosts[1].gossip("skip-message", poison, "--consumer=shipping")
    eventually(check_firing)
    orders.await_handled()


def test(lab: Lab) -> None:
    directory = lab.directory / "prometheus"
    directory.mkdir()
    run(lab.program, "new-key", directory / "key")
    (directory / "token").write_text(TOKEN)
    ports = free_ports(3)
    seeds = ",".join(f"127.0.0.1:{port}" for port in ports)

    with ExitStack() as stack:
        try:
            hosts = [Host(lab, stack, directory / f"host-{port}", port, seeds) for port in ports]
            for host in hosts:
                host.node.start()
            prometheus = Prometheus(stack, directory, hosts)
            for host in hosts:
                host.await_node()
                host.start_workers()

            orders = Orders(hosts, directory)
            with orders.flowing():
                orders.await_handled()
                eventually(prometheus.check_all_lags_are_known)
                for scenario in (roll, kill_workers, crash_workers):
                    scenario(hosts, orders, prometheus)
        except CheckError:
            for log in sorted(directory.glob("*.log")):
                lines = log.read_text().splitlines()[-8:]
                print(f"-- {log.name}", *lines, sep="\n", file=sys.stderr)
            raise
