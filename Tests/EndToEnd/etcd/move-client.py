"""The clients of Kubernetes in check-move.sh. They print a ConfigMap as its name, its version and a hash of all of it.

usage: move-client.py ready | fill COUNT | change NAME | list | watch | write NAME
"""
import concurrent.futures, contextlib, hashlib, http.client, itertools, json, os, ssl, sys, threading, time

MAPS = "/api/v1/namespaces/default/configmaps"
FAILURES = (OSError, http.client.HTTPException)
local = threading.local()


def send(method, path, body=None):
    if not hasattr(local, "connection"):
        local.connection = http.client.HTTPSConnection("127.0.0.1:6443", context=ssl._create_unverified_context())
    headers = {"Authorization": "Bearer " + os.environ["TOKEN"], "Content-Type": "application/json"}
    try:
        local.connection.request(method, path, body and json.dumps(body).encode(), headers)
        response = local.connection.getresponse()
        if response.status >= 300:
            raise OSError(f"{method} {path}: {response.read().decode()}")
        return response
    except FAILURES:
        local.connection.close()
        raise


def call(*request): return json.load(send(*request))
def new(**metadata): return {"metadata": metadata, "data": {"text": os.urandom(500).hex()}}


def line(item):
    digest = hashlib.sha256(json.dumps([item["metadata"], item["data"]], sort_keys=True).encode()).hexdigest()
    return f"{item['metadata']['name']} {item['metadata']['resourceVersion']} {digest[:16]}"


def everything():
    """The API server refuses lists while it fills its cache again."""
    end = time.monotonic() + 120
    while time.monotonic() < end:
        with contextlib.suppress(*FAILURES):
            return call("GET", MAPS)
        time.sleep(0.5)
    return call("GET", MAPS)


def fill(count):
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda number: call("POST", MAPS, new(name=f"object-{number}")), range(int(count))))


def change(prefix):
    """Changes a tenth of the objects on the standard input."""
    for number, (name, version, _) in enumerate(map(str.split, sys.stdin.readlines()[::10])):
        if number % 2:
            call("PUT", f"{MAPS}/{name}", new(name=name, resourceVersion=version))
        else:
            call("DELETE", f"{MAPS}/{name}")
            call("POST", MAPS, new(name=f"{prefix}-{number}"))
    print("changed")


def watch():
    """Lists again only when the server ends the watch with an error, so that no list hides a lost event."""
    version = None
    while True:
        if not version:
            found = everything()
            version = found["metadata"]["resourceVersion"]
            print("\n".join(["LIST"] + ["ADDED " + line(item) for item in found["items"]]))
        with contextlib.suppress(*FAILURES):
            for event in map(json.loads, send("GET", f"{MAPS}?watch=1&resourceVersion={version}")):
                if event["type"] != "ERROR":
                    version = event["object"]["metadata"]["resourceVersion"]
                    print(event["type"], line(event["object"]))
                elif event["object"]["code"] == 410:
                    version = None
        time.sleep(0.5)


def write(prefix):
    """Prints each acknowledged write, after its time."""
    for number in itertools.count():
        with contextlib.suppress(*FAILURES):
            item = call("POST", MAPS + "?timeout=2s", new(name=f"{prefix}-{number}"))
            sys.stdout.write(f"{time.monotonic():.2f} {line(item)}\n")
        time.sleep(0.02)


commands = {"ready": lambda: print(send("GET", "/readyz").read().decode()), "fill": fill, "change": change, "watch": watch,
            "list": lambda: print("\n".join(sorted(map(line, everything()["items"])))), "write": write}
commands[sys.argv[1]](*sys.argv[2:])
