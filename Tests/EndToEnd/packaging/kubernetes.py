#!/usr/bin/env python3
"""Gives the files in packaging/kubernetes to a real API server with the real controllers for StatefulSets, jobs and disruption
budgets, with the commands of the guide "Containers". check.sh starts this.

This script does the work of the scheduler, the kubelet and cert-manager: it runs each pod as its specification says, reports its
probes, and issues the certificates.
"""
import base64
import json
import os
import re
import secrets
import shutil
import subprocess
import time
import urllib.error
import urllib.request

from lib.checks import check
from lib.containers import (BINARIES, ROOT, WORK, Container, attempt, eventually, issue, make_network, output, project, run,
                            running, unverified)

NAMESPACE = "demo"
PODS = ["raft-1", "raft-2", "raft-3"]
GUIDE = (ROOT / "Documentation.docc/Containers.md").read_text()
token = secrets.token_hex(16)


def start(*command):
    with (WORK / f"{command[0]}.log").open("w") as log:
        subprocess.Popen(command, stdout=log, stderr=log)


def start_kubernetes():
    run("openssl", "genrsa", "-out", "key", "2048")
    (WORK / "tokens").write_text(f"{token},admin,1,system:masters\n")
    (WORK / "kubeconfig").write_text(json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": True}}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
    os.environ.update(KUBECONFIG=str(WORK / "kubeconfig"), KUBECACHEDIR=str(WORK / "cache"))
    start("etcd", "--data-dir", "etcd", "--unsafe-no-fsync", "--listen-peer-urls", "http://127.0.0.1:2380",
          "--listen-client-urls", "http://127.0.0.1:2379", "--advertise-client-urls", "http://127.0.0.1:2379")
    start("kube-apiserver", "--etcd-servers", "http://127.0.0.1:2379", "--bind-address", "127.0.0.1",
          "--advertise-address", "127.0.0.1", "--endpoint-reconciler-type", "none", "--cert-dir", "server",
          "--token-auth-file", "tokens", "--authorization-mode", "RBAC", "--service-cluster-ip-range", "10.96.0.0/24",
          "--service-account-issuer", "https://127.0.0.1", "--service-account-key-file", "key",
          "--service-account-signing-key-file", "key")
    eventually(run("kube-apiserver", "--version").strip() + " runs", lambda: attempt("kubectl", "get", "--raw", "/readyz").stdout == "ok")
    start("kube-controller-manager", "--kubeconfig", "kubeconfig", "--leader-elect=false", "--secure-port", "0",
          "--controllers", "statefulset,job,disruption,serviceaccount,pvc-protection")


def api(path, body=None, method=None, group="api/v1"):
    kind = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
    request = urllib.request.Request(
        f"https://127.0.0.1:6443/{group}/namespaces/{NAMESPACE}/{path}", body and json.dumps(body).encode(),
        {"Authorization": f"Bearer {token}", "Content-Type": kind}, method=method)
    with unverified.open(request) as answer:
        return json.load(answer)


def guide_block(text):
    return next(block for block in re.findall(r"(?s)```sh\n(.*?)```", GUIDE) if text in block)


def follow_guide(text):
    """Runs the commands in the guide's block that contains `text`."""
    run("bash", "-e", "-o", "pipefail", "-c", guide_block(text))


def define_certificates():
    """Defines the resources of cert-manager, without their schema."""
    for kind in "Issuer", "Certificate":
        run("kubectl", "create", "--filename", "-", input=json.dumps({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{kind.lower()}s.cert-manager.io"},
            "spec": {"group": "cert-manager.io", "scope": "Namespaced", "names": {"kind": kind, "plural": f"{kind.lower()}s"},
                     "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
                         "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}}))
    run("kubectl", "wait", "crd", "--all", "--for", "condition=established")


def read_secret(name):
    return {file: base64.b64decode(text) for file, text in api(f"secrets/{name}")["data"].items()}


def issue_certificate(name, **changes):
    """Writes the Secret of a Certificate, and returns its files."""
    spec = api(f"certificates/{name}", group="apis/cert-manager.io/v1")["spec"] | changes
    issuer = api(f"issuers/{spec['issuerRef']['name']}", group="apis/cert-manager.io/v1")["spec"]
    if spec.get("isCA") and "selfSigned" in issuer:
        files = issue([spec["commonName"]])
    else:
        names = [f"DNS:{name}" for name in spec.get("dnsNames", [])] + [f"URI:{uri}" for uri in spec.get("uris", [])]
        usages = ", ".join(f"{end}Auth" for end in ["server", "client"] if f"{end} auth" in spec["usages"])
        files = issue(names, read_secret(issuer["ca"]["secretName"]), usages)
    run("kubectl", "apply", "--filename", "-", input=json.dumps({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": spec["secretName"]},
        "data": {file: base64.b64encode(content).decode() for file, content in files.items()}}))
    return files


def volume_of(claim):
    return WORK / api(f"persistentvolumeclaims/{claim}")["metadata"]["uid"]


def fill_volume(pod, volume):
    """Returns the folder of a volume, with the owners and modes that the kubelet gives it."""
    group = pod["spec"]["securityContext"]["fsGroup"]
    if claim := volume.get("persistentVolumeClaim"):
        folder = volume_of(claim["claimName"])
        (folder / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
        os.chown(folder, 0, group)
        folder.chmod(0o2775)
        return folder
    if "emptyDir" in volume:
        folder = WORK / pod["metadata"]["uid"] / volume["name"]
        folder.mkdir(parents=True, exist_ok=True)
        folder.chmod(0o777)
        return folder
    if source := volume.get("secret"):
        files = read_secret(source["secretName"])
    else:
        source = volume["configMap"]
        files = {name: text.encode() for name, text in api(f"configmaps/{source['name']}")["data"].items()}
    folder = WORK / pod["metadata"]["uid"] / volume["name"]
    project(folder, files, group, source["defaultMode"])
    return folder


def start_pod(pod):
    name = pod["metadata"]["name"]
    api(f"pods/{name}/binding", {"metadata": {"name": name}, "target": {"name": "host"}})
    start_container(pod, pod["spec"]["containers"][0], name)


def start_container(pod, container, title, programs=()):
    """Starts a container as `running[title]`. `programs` are those of this host that its image would have."""
    metadata, spec = pod["metadata"], pod["spec"]
    fields = {"metadata.name": metadata["name"], "metadata.namespace": metadata["namespace"],
              **{f"metadata.labels['{name}']": value for name, value in metadata["labels"].items()}}
    # All pods share this host with Kubernetes itself.
    environment = {"RAFTD_RAFT_HEARTBEAT": "400ms", "RAFTD_RAFT_ELECTION": "3s..5s"}

    def expand(text):
        return re.sub(r"\$\((\w+)\)", lambda match: environment[match[1]], text)

    for source in container.get("envFrom", []):
        secret = api(f"secrets/{source['secretRef']['name']}")
        environment |= {name: base64.b64decode(text).decode() for name, text in secret["data"].items()}
    for variable in container["env"]:
        source = variable.get("valueFrom")
        environment[variable["name"]] = fields[source["fieldRef"]["fieldPath"]] if source else expand(variable["value"])
    folders = {volume["name"]: fill_volume(pod, volume) for volume in spec["volumes"]}
    mounts = [(folders[m["name"]], m["mountPath"], m.get("readOnly", False)) for m in container["volumeMounts"]]
    mounts += [(shutil.which(program), f"/usr/local/bin/{program}", True) for program in programs]
    names = [title]
    if "subdomain" in spec:
        service = api(f"services/{spec['subdomain']}")["spec"]
        assert service["clusterIP"] == "None" and service["publishNotReadyAddresses"], "pods that are not ready have no names"
        if service["selector"].items() <= metadata["labels"].items():
            name = f"{spec['hostname']}.{spec['subdomain']}"
            names += [name, f"{name}.{NAMESPACE}.svc", spec["subdomain"]]
    Container(names, environment, mounts, container.get("command")).pod = pod


def passes(name, kind):
    """Runs the probe of this kind, such as "liveness"."""
    running[name].require_running()
    container = running[name].pod["spec"]["containers"][0]
    probe = container[kind + "Probe"]
    request = probe["httpGet"]
    port = next(port["containerPort"] for port in container["ports"] if port["name"] == request["port"])
    try:
        url = f"{request['scheme'].lower()}://{running[name].address}:{port}{request['path']}"
        with unverified.open(url, timeout=probe["timeoutSeconds"]):
            return True
    except OSError:
        return False


stopped = []
last_success = {}


def ready_pods(held=()):
    """Does one round of the kubelet's work, and returns the names of the ready pods. Pods in `held` are not started."""
    ready = []
    for pod in api("pods?labelSelector=app.kubernetes.io/name=raft")["items"]:
        name = pod["metadata"]["name"]
        if "deletionTimestamp" in pod["metadata"]:
            if name in running:
                stopped.append(running[name])
                running[name].stop(grace=pod["spec"]["terminationGracePeriodSeconds"])
            api(f"pods/{name}", {"gracePeriodSeconds": 0}, "DELETE")
        elif name in running:
            was_ready = any(c["type"] == "Ready" and c["status"] == "True" for c in pod["status"].get("conditions", []))
            probe = pod["spec"]["containers"][0]["readinessProbe"]
            if is_ready := passes(name, "readiness"):
                last_success[name] = time.monotonic()
            elif was_ready:
                is_ready = time.monotonic() - last_success[name] < probe["failureThreshold"] * probe["periodSeconds"]
            if is_ready != was_ready:
                condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": run("date", "-u", "+%FT%TZ").strip()}
                api(f"pods/{name}/status", {"status": {"phase": "Running", "conditions": [condition]}}, "PATCH")
            ready += [name] * is_ready
        elif name not in held:
            start_pod(pod)
    return ready


def evicts(name, query=""):
    try:
        return bool(api(f"pods/{name}/eviction{query}", {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}))
    except urllib.error.HTTPError as error:
        if error.code != 429:
            raise
        return False


def is_updated():
    found = api("statefulsets/raft", group="apis/apps/v1")
    status = found["status"]
    return (status["observedGeneration"] == found["metadata"]["generation"]
            and status.get("updatedReplicas") == status.get("readyReplicas") == 3)


def call_etcd(name, url, body, has_certificate=True):
    """Sends a call of etcd's API to a pod, whose certificate must name the host of the URL. Returns the reply, if any."""
    files = ["--cert", "reader/tls.crt", "--key", "reader/tls.key"] if has_certificate else []
    return json.loads(attempt("curl", "--noproxy", "*", "--connect-to", f"::{running[name].address}:", *files,
                              "--cacert", "reader/ca.crt", url, "--data", json.dumps(body)).stdout or "{}")


def reads_by_etcd(name, url, has_certificate=True):
    return call_etcd(name, url + "/v3/kv/range", {"key": base64.b64encode(b"first").decode()}, has_certificate).get("count") == "1"


def commit_index():
    return int(re.search(r"(?m)^raft_commit_index (.*)", running["raft-1"].raftctl("metrics"))[1])


def is_archived(commit):
    result = running["raft-archive-0"].execute("raftctl", "archive", "/data/archive", "--verify", "--output", "json")
    return result.returncode == 0 and json.loads(result.stdout)["restorable"][-1]["through"] >= commit


def members():
    return json.loads(running["raft-1"].raftctl("status", "--output", "json"))["health"]["members"]


def voters():
    return [f"raft-{member['id']}" for member in members() if member["votes"]]


def run_jobs():
    """Does one round of the kubelet's work for the pods of jobs."""
    for pod in api("pods?labelSelector=job-name")["items"]:
        name = pod["metadata"]["name"]
        if pod["status"]["phase"] == "Pending":
            start_pod(pod)
            if running[name].process.wait(120) != 0:
                running[name].require_running()
            running[name].remove()
            api(f"pods/{name}/status", {"status": {"phase": "Succeeded"}}, "PATCH")


os.umask(0o022)
os.chdir(WORK)
for folder in ["scripts", "packaging"]:
    (WORK / folder).symlink_to(ROOT / folder)
make_network()
start_kubernetes()

define_certificates()
follow_guide("create namespace")
eventually("the pods are created", lambda: len(api("pods")["items"]) == 4)
# This warns of each existing pod that does not meet the standard.
run("kubectl", "label", "namespace", NAMESPACE, "--warnings-as-errors", "pod-security.kubernetes.io/enforce=restricted")
check("the commands of the guide work, and the pods meet the security standard 'restricted'", True)
for name in "raft-authority", "raft-members", "raft-archive":
    issue_certificate(name)
project(WORK / "reader", issue_certificate("raft-archive", secretName="reader", uris=["raft://demo/clients/read"]))

eventually("a node alone is alive, but not ready", lambda: not ready_pods(held=PODS[1:]) and "raft-1" in running
           and [passes("raft-1", kind) for kind in ["liveness", "readiness"]] == [True, False])
eventually("three pods run, and wait for the bootstrap", lambda: not ready_pods()
           and all(name in running and passes(name, "liveness") for name in PODS))
# kubectl exec needs a kubelet.
pod, command = re.search(r"(?m)^kubectl exec (\S+) -- (raftctl bootstrap.*)", GUIDE).groups()
output(running[pod].execute(*command.split()))
eventually("three pods are ready", lambda: ready_pods() == PODS)
running["raft-1"].raftctl("put", "first", "one")
check("raftctl works in each pod", all(running[name].raftctl("get", "first").strip() == "one" for name in PODS))
client = [f"{BINARIES}/raftctl", "--endpoint", f"tcp:{running['raft-3'].address}:7200", "get", "first"]
check("a client needs a certificate", attempt(*client).returncode != 0 and run(
    *client, "--timeout", "60s", "--certificate", "reader/tls.crt", "--key", "reader/tls.key", "--authorities", "reader/ca.crt",
    "--tls-members", "raft.demo.svc").strip() == "one")
port = next(port["targetPort"] for port in api("services/raft-clients")["spec"]["ports"] if port["name"] == "etcd")
gateway = f"https://raft-clients:{port}"
check("each pod serves etcd's API under the name of the Service, and only with a certificate",
      all(reads_by_etcd(name, gateway) and not reads_by_etcd(name, gateway, has_certificate=False) for name in PODS))
urls = [f"https://{name}.raft.{NAMESPACE}.svc:{port}" for name in PODS]
eventually("its list of members has names for all namespaces", lambda: urls == [
    url for member in call_etcd("raft-1", gateway + "/v3/cluster/member/list", {})["members"] for url in member.get("clientURLs", [])])
check("the certificates have these names", all(map(reads_by_etcd, PODS, urls)))

committed = commit_index()
start_pod(api("pods/raft-archive-0"))
archive = volume_of("data-raft-archive-0") / "archive"
eventually("the archiver takes a backup", lambda: is_archived(committed))

run("kubectl", "rollout", "restart", "statefulset/raft")
update = subprocess.Popen(["bash", "-e", "-c", guide_block("eviction")], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
fewest = 3


def update_has_ended():
    global fewest
    ready = ready_pods()
    fewest = min(fewest, len(ready))
    if ready:
        running[ready[0]].raftctl("put", "during", "update")
    return ready == PODS and is_updated() and update.poll() == 0


eventually("an update replaces the pods, and no write fails", update_has_ended)
check("it replaced one at a time", len(stopped) == 3 and fewest == 2)
check("leaders transferred leadership", any(container.has_transferred_leadership() for container in stopped))

renewed = issue_certificate("raft-members")
for name in PODS:
    for volume in running[name].pod["spec"]["volumes"]:
        fill_volume(running[name].pod, volume)

follow_guide("--replicas 5")
eventually("five pods are ready and vote", lambda: ready_pods() == PODS + ["raft-4", "raft-5"] == voters())
run("kubectl", "scale", "statefulset/raft", "--replicas", 3)
eventually("after a scale-down, three voters remain", lambda: ready_pods() == PODS == voters())

eventually("the nodes load a renewed certificate and key by themselves", lambda: all(running[name].serves(renewed) for name in PODS))
check("it still names the hosts", reads_by_etcd("raft-1", gateway))

eventually("a pod can be evicted", lambda: ready_pods() == PODS and evicts("raft-3"))
eventually("it stops", lambda: ready_pods(held=["raft-3"]) == PODS[:2] and "raft-3" not in running)
check("the budget rejects a second eviction", not evicts("raft-2"))
run("kubectl", "rollout", "restart", "statefulset/raft")
with (WORK / "update.log").open("w") as log:
    update = subprocess.Popen(["bash", "-e", "-c", guide_block("eviction")], stdout=log, stderr=log)
eventually("an update waits too", lambda: (WORK / "update.log").read_text().count("disruption budget") >= 2)
update.kill()
check("it has stopped no second voter", ready_pods(held=["raft-3"]) == PODS[:2])
running["raft-1"].raftctl("put", "last", "write")

shutil.rmtree(volume_of("data-raft-3"))
eventually("a node whose volume was lost gets ready without a command", lambda: ready_pods() == PODS)
check("it votes by then", 'raft_role{role="learner"} 0' in running["raft-3"].raftctl("metrics"))
eventually("another pod can be evicted", lambda: ready_pods() == PODS and evicts("raft-2", "?dryRun=All"))
eventually("the pods of the scale-down are removed", lambda: len(members()) == 3)
# The log may end with pulses, which are archived with the entry of the comparison.
committed = commit_index()
check("all states are equal", running["raft-1"].raftctl("verify").count("equal") >= 3)
eventually("the archive has all entries since its backup", lambda: is_archived(committed))

for name in PODS:
    api(f"pods/{name}", method="DELETE")
eventually("all pods stop", lambda: not ready_pods(held=PODS) and not running.keys() & PODS)
for name in PODS:
    shutil.rmtree(volume_of(f"data-{name}"))
eventually("without their volumes, no pod is ready, and the status says why", lambda: not ready_pods() and running.keys() >= {*PODS}
           and "no node has data" in running["raft-1"].execute("raftctl", "status").stdout)
commands = guide_block("restore.yaml")
check("the restore takes at most five commands", len(commands.splitlines()) <= 5)
restore = subprocess.Popen(["bash", "-e", "-c", commands], stdout=subprocess.DEVNULL)
eventually("they end", lambda: (ready_pods(), run_jobs()) and restore.poll() is not None)
check("they succeed", restore.returncode == 0)
eventually("three pods are ready and vote without another command", lambda: ready_pods() == PODS == voters())
check("they have the data", [running["raft-3"].raftctl("get", key).strip() for key in ["first", "last"]] == ["one", "write"])
eventually("the archiver continues with the new cluster", lambda: len(list(archive.glob("*/"))) == 2)
running["raft-archive-0"].stop(grace=10)

settings = re.search(r"(?s)```\n(REMOTE=.*?)```", (ROOT / "Documentation.docc/Backups.md").read_text())[1]
(WORK / "offsite.env").write_text(settings := re.sub(r"https://\S+", "http://10.77.0.254:9000", settings))
os.environ.update(line.split("=", 1) for line in settings.splitlines())
os.environ.update(MINIO_ROOT_USER=os.environ["RCLONE_S3_ACCESS_KEY_ID"], MINIO_BROWSER="off", HOME=str(WORK), no_proxy="*", NO_PROXY="*",
                  MINIO_ROOT_PASSWORD=os.environ["RCLONE_S3_SECRET_ACCESS_KEY"])
start("minio", "server", "--address", "10.77.0.254:9000", "minio")
eventually("a bucket is created", lambda: attempt("rclone", "mkdir", os.environ["REMOTE"]).returncode == 0)
follow_guide("raft-offsite")
run("kubectl", "apply", "--filename", "packaging/kubernetes/raft.yaml")
run("kubectl", "set", "env", "statefulset/raft-archive", "--containers", "offsite", "INTERVAL=1")
run("kubectl", "delete", "pod", "raft-archive-0", "--force")


def find_sidecar():
    for pod in api("pods?labelSelector=app.kubernetes.io/name=raft-archive")["items"]:
        containers = {container["name"]: container for container in pod["spec"]["containers"]}
        if containers.keys() == {"archiver", "offsite"}:
            return pod, containers["offsite"]


eventually("the archiver's pod gets the sidecar, also if raft.yaml is applied again", find_sidecar)
start_container(*find_sidecar(), "offsite", programs=["rclone", "awk"])
eventually("the sidecar uploads repeatedly",
           lambda: running["offsite"].require_running() or running["offsite"].log.read_text().count("is up to date") > 1)
running["offsite"].stop(grace=10)
run("rclone", "copy", os.environ["REMOTE"], "bucket")
check("the bucket can be restored", [
    "through entry" in run(f"{BINARIES}/raftctl", "archive", folder, "--verify") for folder in WORK.glob("bucket/*/*")] == [True, True])
shutil.rmtree(archive)
start_container(*find_sidecar(), "offsite", programs=["rclone", "awk"])
check("the sidecar exits after an error", running["offsite"].process.wait(60) == 1)
