"""Applies deploy/kubernetes to a real control plane that enforces PodSecurity `restricted`.

There is no kubelet. The controllers create the Pods, and their containers then run under Docker
with the command, variables, user and volumes of the admitted Pod.
"""

import base64
import copy
import json
import os
import secrets
import shutil
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from .harness import (
    DEPLOY,
    HANDLER,
    CheckError,
    Lab,
    Word,
    attempt,
    await_active,
    check,
    check_members,
    conda_install,
    eventually,
    free_ports,
    gossip,
    run,
    show_logs,
    step,
)

VERSION = "1.34"
EXPERIMENT = 'topology = "random 3"\nnum-nodes = 20\nseeds = 16\n'
ADDRESS = "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
# The longest that a stopping node hands over its messages.
HANDOVER_S = 8
HTTP_GET = """
import http.client, sys
connection = http.client.HTTPConnection(sys.argv[1], int(sys.argv[2]), timeout=5)
connection.request("GET", sys.argv[3])
print(connection.getresponse().status)
"""


def install() -> Path:
    """Returns a directory with etcd, the control plane and kubectl."""
    packages = [f"kubernetes-server={VERSION}", f"kubernetes-client={VERSION}", "etcd"]
    return conda_install(f"kubernetes-{VERSION}", *packages)


class ControlPlane:
    """etcd, kube-apiserver and the workload controllers, on loopback."""

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        self.stack, self.directory, self.tools = stack, directory, install()
        config = directory / "kubeconfig"
        self.command: list[Word] = [self.tools / "kubectl", f"--kubeconfig={config}"]
        self.command += [f"--cache-dir={directory}/cache", "--namespace=test"]
        client_port, peer_port, port = free_ports(3)
        etcd, peer = f"http://127.0.0.1:{client_port}", f"http://127.0.0.1:{peer_port}"
        token, key = secrets.token_hex(16), directory / "accounts.key"
        (directory / "tokens.csv").write_text(f"{token},test,test,system:masters\n")
        run("openssl", "genrsa", "-out", key, "2048")
        server = {
            "server": f"https://127.0.0.1:{port}",
            "certificate-authority": f"{directory}/apiserver.crt",
        }
        kubeconfig = {
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        config.write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **kubeconfig}))
        self.start(
            "etcd",
            f"--data-dir={directory}/etcd",
            f"--listen-client-urls={etcd}",
            f"--advertise-client-urls={etcd}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
            "--unsafe-no-fsync",
        )
        self.start(
            "kube-apiserver",
            f"--etcd-servers={etcd}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            f"--secure-port={port}",
            f"--cert-dir={directory}",
            f"--token-auth-file={directory}/tokens.csv",
            "--authorization-mode=RBAC",
            "--service-account-issuer=https://127.0.0.1",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            "--service-cluster-ip-range=192.0.2.0/24",
        )
        eventually(lambda: self.kubectl("get", "--raw=/readyz"))
        self.start(
            "kube-controller-manager",
            f"--kubeconfig={config}",
            "--secure-port=0",
            "--leader-elect=false",
            "--controllers=serviceaccount,statefulset,job,endpointslice",
        )

    def start(self, program: str, *options: str) -> None:
        with (self.directory / f"{program}.log").open("w") as log:
            command: list[Word] = [self.tools / program, *options]
            server = subprocess.Popen(command, stdout=log, stderr=log, env={})
        self.stack.callback(server.wait)
        self.stack.callback(server.kill)

    def kubectl(self, *words: Word) -> str:
        return run(*self.command, *words)

    def get(self, *words: str) -> Any:
        return json.loads(self.kubectl("get", *words, "--output=json"))

    def apply(self, file: str) -> None:
        """Applies a file, or the kustomization in ".". A second time must work too."""
        source = ("-k" if file == "." else "-f", DEPLOY / "kubernetes" / file)
        for _ in range(2):
            self.kubectl("apply", "--validate=strict", "--warnings-as-errors", *source)

    def await_pods(self, selector: str, count: int) -> Any:
        def probe() -> Any:
            pods = self.get("pods", f"--selector={selector}")["items"]
            check(len(pods) == count, f"{len(pods)} of {count} Pods with {selector}")
            return pods

        return eventually(probe)

    def set_status(self, pod: Any, status: Any) -> None:
        """Reports a Pod's status as a kubelet would."""
        name, patch = pod["metadata"]["name"], json.dumps({"status": status})
        self.kubectl("patch", "pod", name, "--subresource=status", "--type=merge", "-p", patch)

    def volume(self, volume: Any, group: int) -> Path:
        """Fills a directory with a Pod's volume, with the owners and modes that a kubelet sets."""
        claim = volume.get("persistentVolumeClaim", {}).get("claimName")
        directory: Path = self.directory / f"volume-{claim or volume['name']}"
        if directory.exists():
            return directory
        files, mode = {}, 0
        if source := volume.get("secret"):
            data = self.get("secret", source["secretName"])["data"]
            files = {name: base64.b64decode(text) for name, text in data.items()}
            mode = source["defaultMode"]
        elif source := volume.get("configMap"):
            data = self.get("configmap", source["name"])["data"]
            files = {name: text.encode() for name, text in data.items()}
            mode = source["defaultMode"]
        else:
            check("emptyDir" not in volume, f"the emptyDir {volume['name']} would block a drain")
            self.get("persistentvolumeclaim", claim)
        directory.mkdir()
        os.chown(directory, 0, group)
        directory.chmod(0o2775)
        for name, content in files.items():
            (directory / name).write_bytes(content)
            (directory / name).chmod(mode)
        return directory

    def docker_arguments(self, pod: Any, image: str, kind: str = "containers") -> list[str]:
        """Translates a Pod's only container of a kind to the arguments of `docker run`."""
        spec = pod["spec"]
        [container], context = spec[kind], spec["securityContext"]
        check(container["imagePullPolicy"] == "IfNotPresent", "a local image would not be used")
        check(container["securityContext"]["readOnlyRootFilesystem"], "the root is writable")
        words = ["--read-only", "--cap-drop=ALL", "--security-opt=no-new-privileges"]
        words += [f"--user={context['runAsUser']}:{context['runAsGroup']}", "--no-healthcheck"]
        words.append(f"--group-add={context['fsGroup']}")
        # The first container to start makes the namespaces that the other shares.
        if kind == "initContainers" or "initContainers" not in spec:
            words += [f"--hostname={spec['hostname']}", "--ipc=shareable"]
        volumes = {volume["name"]: volume for volume in spec["volumes"]}
        for mount in container["volumeMounts"]:
            source = self.volume(volumes[mount["name"]], context["fsGroup"])
            if "subPath" in mount:
                source /= mount["subPath"]
                source.mkdir(exist_ok=True)
                source.chmod(0o2775)
            access = "ro" if mount.get("readOnly") else "rw"
            words.append(f"--volume={source}:{mount['mountPath']}:{access}")
        command = container["command"]
        for variable in container["env"]:
            name, value = variable["name"], variable.get("value")
            if value is None:
                # Such as metadata.labels['batch.kubernetes.io/job-completion-index'].
                field, key, _ = variable["valueFrom"]["fieldRef"]["fieldPath"].split("'")
                value = pod["metadata"][field.removeprefix("metadata.").rstrip("[")][key]
            words.append(f"--env={name}={value}")
            command = [word.replace(f"$({name})", value) for word in command]
        return [*words, f"--entrypoint={command[0]}", image, *command[1:]]


def check_admission(plane: ControlPlane, pod: Any) -> None:
    """The control: a copy of the Pod is admitted, but not if it may run as root."""
    spec = copy.deepcopy(pod["spec"])
    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "control"}, "spec": spec}
    create = [*plane.command, "create", "--dry-run=server", "-f", "-"]
    run(*create, stdin=json.dumps(manifest))
    del spec["securityContext"]["runAsNonRoot"]
    refusal = attempt(*create, stdin=json.dumps(manifest))
    is_refused = refusal.returncode != 0 and "violates PodSecurity" in refusal.stderr
    check(is_refused, f"a violating Pod was not refused: {refusal}")


def check_probes(pod: Any, address: str, *prefix: str) -> None:
    """Sends a node's probes to `address`, from a process that the command `prefix` starts."""
    [container] = pod["spec"].get("initContainers", pod["spec"]["containers"])
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    for probe in ("livenessProbe", "readinessProbe"):
        request = container[probe]["httpGet"]
        target = [address, str(ports[request["port"]]), request["path"]]
        status = run(*prefix, sys.executable, "-c", HTTP_GET, *target)
        check(status == "200", f"{target}: status {status}")


def check_published(plane: ControlPlane, service: str, addresses: list[str]) -> None:
    slices = plane.get("endpointslices", f"--selector=kubernetes.io/service-name={service}")
    endpoints = [entry for item in slices["items"] for entry in item["endpoints"] or []]
    published = [entry["addresses"][0] for entry in endpoints if entry["conditions"]["ready"]]
    check(sorted(published) == sorted(addresses), f"the Service publishes {published}")


def test_cluster(lab: Lab, plane: ControlPlane, stack: ExitStack, network: str) -> str:
    """Returns the container of a node."""
    step("the StatefulSet's Pods are admitted, and a violating Pod is not")
    key = plane.directory / "cluster.key"
    run(lab.program, "new-key", key)
    plane.kubectl("create", "secret", "generic", "gossip", f"--from-file={key}")
    plane.apply("cluster.yaml")
    pods = plane.await_pods("app.kubernetes.io/name=gossip", 5)
    check_admission(plane, pods[0])

    step("their containers form a cluster and answer the probes over IPv4 and IPv6")
    service = pods[0]["spec"]["subdomain"]
    check(plane.get("service", service)["spec"]["clusterIP"] == "None", "no headless Service")
    options = [f"--network={network}", f"--network-alias={service}"]
    names = [pod["metadata"]["name"] for pod in pods]
    containers = []
    for index, (name, pod) in enumerate(zip(names, pods, strict=True)):
        # Only the last Pod has IPv6. The Compose test covers the static image.
        ipv6 = f"--sysctl=net.ipv6.conf.all.disable_ipv6={int(index < len(pods) - 1)}"
        arguments = plane.docker_arguments(pod, lab.dynamic_image)
        containers.append(lab.container(stack, name, *options, ipv6, *arguments))
    eventually(lambda: check_members(gossip(containers[0], "list-members"), names))
    addresses = run("docker", "inspect", ADDRESS, *containers).split()
    eventually(lambda: check_probes(pods[0], addresses[0]))
    # From inside the Pod, because an IPv6 network would make Docker change this host's forwarding.
    pid = run("docker", "inspect", "--format={{.State.Pid}}", containers[-1])
    eventually(lambda: check_probes(pods[-1], "::1", "nsenter", f"--target={pid}", "--net"))

    step("the Service publishes Pods that are not ready")
    for pod, address in zip(pods, addresses, strict=True):
        plane.set_status(pod, {"podIP": address, "podIPs": [{"ip": address}]})
    eventually(lambda: check_published(plane, service, addresses))
    return containers[0]


def build_worker_image(lab: Lab, stack: ExitStack) -> str:
    """Adds a shell and a handler to the dynamic image, which has the libraries that they need."""
    context, image = lab.directory / "worker-image", f"{lab.name}:worker"
    (context / "root/bin").mkdir(parents=True)
    for program in ("/bin/sh", "/bin/sleep"):
        shutil.copy(program, context / "root/bin")
    (context / "root/charge").write_text(HANDLER.format(directory="/spool"))
    (context / "root/charge").chmod(0o755)
    (context / "Dockerfile").write_text(f"FROM {lab.dynamic_image}\nCOPY root /\nENV PATH=/:/bin\n")
    stack.callback(attempt, "docker", "rmi", image)
    run("docker", "build", "--force-rm", "--network=none", f"--tag={image}", context)
    return image


class WorkerPod:
    """A node, and a worker that shares its namespaces as in a Pod."""

    def __init__(
        self, lab: Lab, plane: ControlPlane, stack: ExitStack, network: str, pod: Any, image: str
    ) -> None:
        self.name = pod["metadata"]["name"]
        self.files = plane.directory / f"volume-data-{self.name}/spool"
        arguments = plane.docker_arguments(pod, lab.image, "initContainers")
        self.node = lab.container(stack, self.name, f"--network={network}", *arguments)
        eventually(lambda: check_probes(pod, run("docker", "inspect", ADDRESS, self.node)))

        self.worker = f"{self.node}-worker"
        kinds = ["network", "ipc", *(["pid"] if pod["spec"].get("shareProcessNamespace") else [])]
        shared = [f"--{kind}=container:{self.node}" for kind in kinds]
        stack.callback(attempt, "docker", "rm", "--force", self.worker)
        arguments = plane.docker_arguments(pod, image)
        run("docker", "run", "--detach", f"--name={self.worker}", *shared, *arguments)

    def request_stop(self) -> None:
        """Signals the busy worker, and waits until it says that it is stopping."""
        before = attempt("docker", "logs", self.worker).stderr
        run("docker", "kill", "--signal=TERM", self.worker)

        def probe() -> None:
            log = attempt("docker", "logs", self.worker).stderr
            check(log != before, "the worker has not reacted to SIGTERM")

        eventually(probe)

    def await_log(self, *expected: str) -> None:
        def probe() -> None:
            lines = run("cat", self.files / "log").splitlines()
            check(lines == list(expected), f"the handler in {self.name} has logged {lines}")

        eventually(probe)


def check_grace_period(pod: Any) -> None:
    spec = pod["spec"]
    [worker], [node] = spec["containers"], spec["initContainers"]
    check(node["restartPolicy"] == "Always", "the node is not a native sidecar")
    [limit] = (word for word in worker["command"] if word.startswith("--exec-timeout="))
    needed_s = int(limit.removeprefix("--exec-timeout=").removesuffix("s")) + HANDOVER_S
    check(spec["terminationGracePeriodSeconds"] > needed_s, f"a stop may take {needed_s} s")


def test_workers(lab: Lab, plane: ControlPlane, stack: ExitStack, network: str, node: str) -> None:
    step("the workers' Pods are admitted, and one worker is active")
    plane.apply("worker.yaml")
    admitted = plane.await_pods("app.kubernetes.io/name=billing", 2)
    check_admission(plane, admitted[0])
    check_grace_period(admitted[0])
    image = build_worker_image(lab, stack)
    pods = [WorkerPod(lab, plane, stack, network, pod, image) for pod in admitted]
    try:
        active = await_active(lambda: gossip(node, "list-consumers"), [pod.name for pod in pods])
        first, second = sorted(pods, key=lambda pod: pod.name != active)

        step("a stop lets its handler finish, and the other worker continues after it")
        for order in ("slow", "next"):
            gossip(node, "send-message", "local", order, "--topic=orders")
        first.await_log("began slow")
        first.request_stop()
        (first.files / "release").touch()
        check(run("docker", "wait", first.worker) == "0", "the worker failed when asked to stop")
        run("docker", "stop", first.node)
        first.await_log("began slow", "charged slow")
        second.await_log("began next", "charged next")
    except CheckError:
        show_logs(container for pod in pods for container in (pod.node, pod.worker))
        raise


def test_patches(plane: ControlPlane) -> None:
    step("the patches add an application that cannot read the key, and that its node outlives")
    plane.kubectl("set", "image", "statefulset/gossip", "gossip=gossip:custom")
    patch = ["patch", "statefulset", "gossip", "--warnings-as-errors", "--patch-file"]
    for _ in range(2):
        plane.kubectl(*patch, DEPLOY / "kubernetes/api-patch.yaml")
    plane.kubectl(*patch, DEPLOY / "kubernetes/sidecar-patch.yaml", "--type=json")
    check_sidecar(plane, "gossip:custom")

    step("the kustomization does the same after the patches, after cluster.yaml, and by itself")
    for files in (["."], ["cluster.yaml", "."], ["."]):
        for file in files:
            plane.apply(file)
        check_sidecar(plane, "gossip:local")
        plane.kubectl("delete", "statefulset", "gossip")


def check_sidecar(plane: ControlPlane, image: str) -> None:
    pod_spec = plane.get("statefulset", "gossip")["spec"]["template"]["spec"]
    [sidecar] = pod_spec["initContainers"]
    check(sidecar["image"] == image, "the node has lost its image")
    check(sidecar["restartPolicy"] == "Always", "the node is not a native sidecar")
    check(sidecar["startupProbe"]["httpGet"] == sidecar["livenessProbe"]["httpGet"], "wrong probe")
    specs = [sidecar, *pod_spec["containers"]]
    mounts = [{mount["name"] for mount in spec["volumeMounts"]} for spec in specs]
    check(mounts == [{"key", "data", "token"}, {"token", "app"}], f"they mount {mounts}")


def test_job(lab: Lab, plane: ControlPlane) -> None:
    step("the Job's Pods are admitted, and their shards merge to the whole experiment")
    file = plane.directory / "links.toml"
    file.write_text(EXPERIMENT)
    plane.kubectl("create", "configmap", "experiment", f"--from-file=experiment.toml={file}")
    plane.apply("experiment-job.yaml")
    pods = plane.await_pods("job-name=experiment", 8)
    check_admission(plane, pods[0])
    for pod in pods:
        run("docker", "run", "--rm", "--network=none", *plane.docker_arguments(pod, lab.image))
    parts = (plane.directory / "volume-results").iterdir()
    merged, whole = plane.directory / "merged", plane.directory / "whole"
    run(lab.program, "merge-results", *parts, "--out", merged)
    run(lab.program, "run-experiment", file, "--out", whole)
    run("cmp", merged / "runs.csv", whole / "runs.csv")

    # Eight failures exceed the default limit of six, which all shards would share.
    step("each shard is retried after all of them failed once")
    for pod in pods:
        plane.set_status(pod, {"phase": "Failed"})
    plane.await_pods("job-name=experiment", 16)


def test(lab: Lab) -> None:
    directory = lab.directory / "kubernetes"
    directory.mkdir()
    with ExitStack() as stack:
        try:
            plane = ControlPlane(stack, directory)
            plane.kubectl("create", "namespace", "test")
            modes = (
                f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")
            )
            plane.kubectl("label", "namespace", "test", *modes)
            eventually(lambda: plane.get("serviceaccount", "default"))
            network = lab.network(stack, "pods")
            node = test_cluster(lab, plane, stack, network)
            test_workers(lab, plane, stack, network, node)
            test_patches(plane)
            test_job(lab, plane)
        except CheckError:
            for log in directory.glob("*.log"):
                lines = log.read_text().splitlines()[-8:]
                print(f"-- {log.name}", *lines, sep="\n", file=sys.stderr)
            raise
