"""Compares who gets in before and after a move, for each combination of etcd's TLS flags, with authentication on and off.

The gateway's settings come from the commands of the guide "Moving from etcd". `check.sh access` calls this.
"""
import contextlib, itertools, os, re, subprocess, sys
import grpc
from api import GRPCClient, Refused
from cluster import ROOT, Cluster, binaries, free_addresses, wait_until

GUIDE = (ROOT / "Plugins/Etcd/Documentation.docc/MovingFromEtcd.md").read_text()
TLS = "--cert-file server.crt --key-file server.key"
TRUSTED = f"{TLS} --trusted-ca-file ca.crt"
# The flags of etcd, and the sections of the guide that they lead to.
SETUPS = {
    "": ["Without TLS"],
    TLS: ["TLS without client certificates"],
    TRUSTED: ["Client certificates"],
    f"{TRUSTED} --client-cert-auth": ["Certificates that name users"],
    **{f"{TRUSTED} {users} {restriction}": [section, "Certificates that etcd shuts out"]
       for users, section in [("", "Client certificates"), ("--client-cert-auth", "Certificates that name users")]
       for restriction in ["--client-crl-file crl.pem", "--client-cert-allowed-hostname client.example"]},
}
# The file, the common name and the issuer of each certificate. The last one is revoked, and is for another host.
CERTIFICATES = [("root", "root", "ca"), ("shop", "shop", "ca"), ("host", "host7", "ca"), ("foreign", "root", "other"),
                ("stolen", "root", "ca")]
CALLS = [("Range", {"key": b"shop/a"}), ("Put", {"key": b"shop/a"}), ("Put", {"key": b"other"}), ("UserList", {})]


def shell(command):
    subprocess.run(["bash", "-ec", command], check=True, capture_output=True)


def make_certificates():
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    for name in "ca", "other":
        shell(f"{new} -subj /CN={name} -keyout {name}.key -out {name}.crt")
    for file, name, issuer in [("server", "server", "ca"), *CERTIFICATES]:
        host = "old" if file == "stolen" else "client"
        shell(f"{new} -subj /CN={name} -CA {issuer}.crt -CAkey {issuer}.key -addext basicConstraints=CA:FALSE "
              f"-addext subjectAltName=IP:127.0.0.1,DNS:{host}.example -keyout {file}.key -out {file}.crt")
    shell("""mkdir rejected; cp stolen.crt rejected; touch index
        printf '[ca]\\ndefault_ca=own\\n[own]\\ndatabase=index\\ndefault_md=sha256\\ndefault_crl_days=1\\n' >ca.conf
        ca='openssl ca -config ca.conf -cert ca.crt -keyfile ca.key'; $ca -revoke stolen.crt; $ca -gencrl -out crl.pem""")


def read(file):
    with open(file, "rb") as opened:
        return opened.read()


@contextlib.contextmanager
def connected(has_tls, certificate):
    client = GRPCClient(address, 10)
    if has_tls:
        own = [read(f"{certificate}.key"), read(f"{certificate}.crt")] if certificate else []
        options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
        client.channel = grpc.secure_channel(address, grpc.ssl_channel_credentials(read("ca.crt"), *own), options)
    with client.channel:
        yield client


def passes(client, method, request):
    with contextlib.suppress(Refused):
        return client.call(method, request)


def log_in(client, user):
    token = (passes(client, "Authenticate", {"name": user, "password": "secret"}) or {}).get("token")
    client.metadata = [("token", token)] if token else []


def wait_for_server(has_tls):
    def serves():
        with connected(has_tls, "root") as client:
            log_in(client, "root")
            return passes(client, *CALLS[0])
    wait_until("the server is ready", serves)


def survey():
    """Returns the calls that pass, for each way to connect and each login."""
    found = set()
    ways = [(False, None), (True, None), *((True, file) for file, _, _ in CERTIFICATES)]
    for way, user in itertools.product(ways, [None, "root", "shop"]):
        with connected(*way) as client:
            if user:
                log_in(client, user)
            found |= {(*way, user, str(call)) for call in CALLS if passes(client, *call)}
    return found


def add_users(has_tls, is_enabled):
    with connected(has_tls, "root") as client:
        for name in "root", "shop":
            client.call("UserAdd", {"name": name, "password": "secret"})
            client.call("RoleAdd", {"name": name})
            client.call("UserGrantRole", {"user": name, "role": name})
        permission = {"permType": "READWRITE", "key": b"shop/", "range_end": b"shop0"}
        client.call("RoleGrantPermission", {"name": "shop", "perm": permission})
        if is_enabled:
            client.call("AuthEnable", {})


def move(cluster, flags, sections, is_enabled):
    url = f"{'https' if flags else 'http'}://{address}"
    shell("rm -rf etcd.data data data.mark*")
    cluster.launch("etcd", [
        "etcd", "--data-dir", "etcd.data", "--bcrypt-cost", "4", "--listen-client-urls", url, "--advertise-client-urls", url,
        "--listen-peer-urls", f"http://{peer}", *flags.split()])
    wait_for_server(bool(flags))
    add_users(bool(flags), is_enabled)
    before = survey()
    tls = "--cacert ca.crt --cert root.crt --key root.key" if flags else ""
    shell(f"etcdctl --endpoints {url} {tls} {'--user root:secret' if is_enabled else ''} snapshot save etcd.db")
    cluster.kill("etcd")

    for section in sections:
        shell(re.search(rf"^#+ {section}\n.*?```sh\n(.*?)```", GUIDE, re.M | re.S)[1])
    gateway = read("gateway.yaml").decode().replace("0.0.0.0:2379", address)
    settings = cluster.write_settings(1, {"node": {"id": 1, "data": "data"}, "members": ["1=unix:peer"]}, gateway)
    shell(f"{binaries()}/raftd restore --config {settings} etcd.db")
    cluster.launch_raftd(1, settings)
    wait_for_server(bool(flags))
    after = survey()
    cluster.kill(1)
    what = f"{flags.removeprefix(TLS).strip() or ('TLS' if flags else 'no TLS')}, authentication {'on' if is_enabled else 'off'}"
    if before != after:
        sys.exit(f"FAILED: {what}\n  now get in: {after - before or 'none'}\n  are locked out: {before - after or 'none'}")
    print(f"ok: {what}: the same {len(after)} calls pass", flush=True)


address, peer = itertools.islice(free_addresses(25500), 2)
with Cluster("access", [], binaries()) as processes:
    os.chdir(processes.directory)
    make_certificates()
    for (etcd_flags, guide_sections), has_authentication in itertools.product(SETUPS.items(), [False, True]):
        move(processes, etcd_flags, guide_sections, has_authentication)
