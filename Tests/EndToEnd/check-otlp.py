#!/usr/bin/env python3
"""Sends the spans of three real nodes to a receiver that parses them with OpenTelemetry's own definitions.

usage: check-otlp.py [PART...]    by default, all parts

  trace     with the guide's settings, one put through a follower is one connected trace from three nodes
  redirect  a follower's redirect is no span with the status ERROR
  tls       with the guide's variables: mutual TLS and a token, which no output shows; a flush at shutdown; other protocols
  unusable  an unusable variable is a warning, and one for the destination turns the exporter off
  sampler   OTEL_TRACES_SAMPLER decides which requests are traced, unless tracing.sampleOneIn is set
  partial   a partial success is logged and counted
  outage    spans arrive after a collector has returned, and not before its Retry-After
  dead      a collector that refuses connections delays neither writes nor a shutdown, and the drops are counted
  hung      nor does one that accepts connections and never reads

BINARIES is the directory of raftd and raftctl, with the traits TLS and Etcd. opentelemetry-proto is installed from PyPI into
CLIENTS, by default .build/otlp-receiver.
"""
import collections, contextlib, http.client, http.server, os, pathlib, re, socket, ssl, statistics, subprocess, sys, time

sys.dont_write_bytecode = True
from lib.checks import check, expect
from lib.client import Connection, get, put
from lib.cluster import ROOT, Cluster, background, binaries, free_addresses, split, wait_until

REQUIREMENT = "opentelemetry-proto==1.45.2 googleapis-common-protos==1.76.0"
VENV = pathlib.Path(os.environ.get("CLIENTS") or ROOT / ".build/otlp-receiver").resolve() / "venv"
GUIDE = (ROOT / "Plugins/OTLP/Documentation.docc/OpenTelemetry.md").read_text()
ADDRESSES = free_addresses(24300)
FLUSH_SECONDS = 3


def install():
    installed = VENV / "requirement.txt"
    if installed.exists() and installed.read_text() == REQUIREMENT:
        return
    print(f"installing {REQUIREMENT} into {VENV} (only needed once)", flush=True)
    if subprocess.run([sys.executable, "-c", "import ensurepip"], capture_output=True).returncode:
        subprocess.run([ROOT / "scripts/install-packages.sh", "python3-venv"], check=True)
    subprocess.run([sys.executable, "-m", "venv", "--clear", VENV], check=True)
    subprocess.run([VENV / "bin/python", "-m", "pip", "--quiet", "--disable-pip-version-check", "install", *REQUIREMENT.split()], check=True)
    installed.write_text(REQUIREMENT)


if pathlib.Path(sys.prefix) != VENV:
    install()
    os.execv(VENV / "bin/python", [VENV / "bin/python", *sys.argv])

from google.rpc.status_pb2 import Status
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest, ExportTraceServiceResponse

# The nodes must get only the variables that a part gives them.
for name in [name for name in os.environ if name.startswith("OTEL_") or name == "TRACEPARENT"]:
    del os.environ[name]


def block(beginning):
    """Returns the guide's first block of code that begins with this text."""
    return next(code for code in re.findall(r"(?s)```\w+\n(.*?)```", GUIDE) if code.startswith(beginning))


# MARK: The receiver

Span = collections.namedtuple("Span", "resource span")


def parse(body):
    """Returns a request, if OpenTelemetry's definitions know all its fields, and encode it to the same bytes."""
    request = ExportTraceServiceRequest.FromString(body)
    # A field with a wrong type counts as unknown.
    request.DiscardUnknownFields()
    assert request.SerializeToString() == body, request
    return request


def validate(span):
    ids = [(each.trace_id, 16) for each in [span, *span.links]] + [(each.span_id, 8) for each in [span, *span.links]]
    assert all(len(identifier) == size and any(identifier) for identifier, size in ids), span
    assert len(span.parent_span_id) in (0, 8) and span.flags == 1, span
    assert span.name and span.kind and 0 < span.start_time_unix_nano <= span.end_time_unix_nano, span
    assert all(attribute.key and attribute.value.WhichOneof("value") for attribute in span.attributes), span


class Receiver(http.server.ThreadingHTTPServer):
    """An OTLP/HTTP receiver. A request with an unknown field or a wrong type fails the check."""

    def __init__(self, address, tls=None):
        super().__init__(split(address), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.spans, self.errors = [], []
        # Returns the status, headers and message with which to reject a request, or None.
        self.reject = lambda headers, resource: None

    def __enter__(self):
        background(self.serve_forever)
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
        check("every request was valid OTLP", not self.errors, self.errors)

    def handle_error(self, *_):
        if not isinstance(error := sys.exc_info()[1], OSError):
            self.errors.append(repr(error))

    def trace(self, identifier):
        return [each for each in list(self.spans) if each.span.trace_id.hex() == identifier]


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        assert (self.path, self.headers["Content-Type"]) == ("/v1/traces", "application/x-protobuf"), self.path
        [group] = parse(body).resource_spans
        resource = {attribute.key: attribute.value.string_value for attribute in group.resource.attributes}
        spans = [span for scope in group.scope_spans for span in scope.spans]
        assert spans
        for span in spans:
            validate(span)
        if not (answer := self.server.reject(self.headers, resource)):
            self.server.spans += [Span(resource, span) for span in spans]
            answer = 200, {}, ExportTraceServiceResponse()
        status, headers, message = answer
        self.send_response(status)
        for name, value in {"Content-Type": "application/x-protobuf", "Content-Length": message.ByteSize(), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(message.SerializeToString())

    def log_message(self, *_):
        pass


# MARK: The cluster

class Traced(Cluster):
    def __init__(self, text="", variables={}, nodes=(1, 2, 3)):
        super().__init__("otlp", nodes, programs=binaries())
        self.text, self.variables = text, variables

    def settings(self, node):
        settings = {
            "members": [f"{other}=unix:{self.directory}/{other}.peer" for other in self.nodes], "bootstrap": True,
            "raft.bootstrapDelay": "0s", "raft.heartbeat": "100ms", "raft.election": "2s..4s", "raft.diskStall": "30s",
            "metrics.listen": [f"unix:{self.directory}/{node}.http"],
            "gateways.etcd.listen": [f"unix:{self.directory}/{node}.etcd"],
        }
        file = self.write_settings(node, settings)
        # The guide's text has a section `tracing` of its own.
        file.write_text(re.sub(r"(?m)^tracing: .*", "tracing.sink: [stderr]", file.read_text()) + self.text)
        return file

    def start(self, node):
        self.launch_raftd(node, self.settings(node), self.variables)

    def page(self, node, path):
        return get(f"{self.directory}/{node}.http", path) or ""

    def metric(self, node, name):
        found = re.search(rf"(?m)^{re.escape(name)} (\S+)$", self.page(node, "/metrics"))
        return found and float(found[1])

    def with_role(self, role):
        wait_until("all nodes are ready", lambda: all(self.page(node, "/readyz") for node in self.nodes))
        return wait_until(f"there is a {role}", lambda: next(
            (node for node in self.nodes if self.metric(node, f'raft_role{{role="{role}"}}')), None))

    def traced_put(self, node):
        """Runs the guide's command, and returns the ids of its trace and of the caller's span."""
        command = block("TRACEPARENT=")
        variables = {"PATH": f"{self.programs}:{os.environ['PATH']}", "RAFTCTL_ENDPOINTS": f"unix:{self.client_socket(node)}"}
        subprocess.run(command, shell=True, check=True, env={**os.environ, **variables}, stdout=subprocess.DEVNULL)
        return re.search(r"00-(\w{32})-(\w{16})-01", command).groups()

    def forwarded_put(self, node):
        """Puts a key through a node's gateway, and returns the same ids. raftctl would go to the leader instead."""
        identifier, caller = os.urandom(16).hex(), os.urandom(8).hex()
        with contextlib.closing(http.client.HTTPConnection("localhost")) as client:
            client.sock = socket.socket(socket.AF_UNIX)
            client.sock.connect(f"{self.directory}/{node}.etcd")
            client.request("POST", "/v3/kv/put", '{"key":"YQ==","value":"Yg=="}', {"traceparent": f"00-{identifier}-{caller}-01"})
            check("a put through a follower succeeds", client.getresponse().status == 200)
        return identifier, caller

    def log(self, node):
        return (self.directory / f"{node}.log").read_text()


def instances(spans, name):
    return {each.resource["service.instance.id"] for each in spans if each.span.name == name}


# MARK: The parts

def trace():
    address = next(ADDRESSES)
    text = block("tracing:").replace("localhost:4318", f"localhost:{split(address)[1]}")
    with Receiver(address) as receiver, Traced(text) as cluster:
        leader, follower = cluster.with_role("leader"), cluster.with_role("follower")
        of_guide, _ = cluster.traced_put(follower)
        wait_until("the guide's trace arrives", lambda: len(instances(receiver.trace(of_guide), "raft.apply")) == 3)
        identifier, caller = cluster.forwarded_put(follower)
        wait_until("all nodes have applied the put", lambda: len(instances(receiver.trace(identifier), "raft.apply")) == 3)
        for node in cluster.nodes:
            check(f"node {node} has dropped no span", cluster.metric(node, "raft_spans_dropped_total") == 0)
        # A shutdown flushes the spans that ended last.
        for node in cluster.nodes:
            check(f"node {node} stops with status 0", cluster.stop(node) == 0)
        spans = receiver.trace(identifier)
        reached = []

        def show(parent, depth):
            for each in sorted(spans, key=lambda each: each.span.start_time_unix_nano):
                if each.span.parent_span_id.hex() == parent:
                    print(f"    node {each.resource['service.instance.id']}  {'  ' * depth}{each.span.name}")
                    reached.append(each)
                    show(each.span.span_id.hex(), depth + 1)

        show(caller, 0)
        check("every span descends from the caller's", len(reached) == len(spans), spans)
        check("no span arrived twice", len({each.span.span_id for each in spans}) == len(spans))
        check("the follower forwarded the put", instances(spans, "raft.forward") == {str(follower)})
        check("the leader committed it", instances(spans, "raft.commit") == {str(leader)})
        check("all nodes stored it", instances(spans, "raft.persist") == {"1", "2", "3"})
        services = {(each.resource["service.name"], each.resource["service.namespace"]) for each in spans}
        check("the service is raftd, in the namespace of the cluster", services == {("raftd", "check")}, services)
        check("elections are traced too", instances(receiver.spans, "raft.election"))


def redirect():
    address = next(ADDRESSES)
    with Receiver(address) as receiver, Traced(f"tracing.spans: otlp\ntracing.otlp.endpoint: http://{address}") as cluster:
        follower = cluster.with_role("follower")
        # Each command has the span in which the follower redirects it, and those that fail on the leader.
        for command, redirected, failing in [("put key value", "raft.serve", set()), ("get key", "raft.confirm", set()),
                                             ("member remove 9", "raft.change", {"raft.serve", "raft.change"})]:
            identifier = os.urandom(16).hex()
            subprocess.run([cluster.programs / "raftctl", f"--endpoint=unix:{cluster.client_socket(follower)}", *command.split()],
                           env={**os.environ, "TRACEPARENT": f"00-{identifier}-{'1' * 16}-01"}, capture_output=True, check=not failing)
            wait_until("both nodes have served the call", lambda: len(instances(receiver.trace(identifier), "raft.serve")) >= 2)
            spans = receiver.trace(identifier)
            failed = [each.span.name for each in spans if each.span.status.code == each.span.status.STATUS_CODE_ERROR]
            expect(f"{command}: only a failure on the leader is an error", sorted(failed), sorted(failing))
            check(f"{command}: {redirected} shows the redirect", any(
                attribute.value.string_value == "redirected" for each in spans if each.span.name == redirected
                for attribute in each.span.attributes), spans)


def tls():
    address = next(ADDRESSES)
    variables = dict(line.split("=", 1) for line in block("RAFTD_TRACING_SPANS").splitlines())
    with Traced(nodes=[]) as cluster:
        files = cluster.directory / "certificates"
        subprocess.run([ROOT / "scripts/make-certificates.sh", "--members", "1", "--hosts", "localhost", "--directory", files],
                       check=True, stdout=subprocess.DEVNULL)
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=files / "authorities.pem")
        context.load_cert_chain(files / "member-1.pem", files / "member-1.key")
        context.verify_mode = ssl.CERT_REQUIRED
        cluster.nodes = [1]
        cluster.variables = {
            **variables, "OTEL_EXPORTER_OTLP_ENDPOINT": f"https://localhost:{split(address)[1]}", "OTEL_SERVICE_NAME": "orders",
            "OTEL_EXPORTER_OTLP_CERTIFICATE": f"{files}/authorities.pem", "OTEL_EXPORTER_OTLP_CLIENT_KEY": f"{files}/client-write.key",
            "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE": f"{files}/client-write.pem", "RAFTD_TRACING_LEVEL": "trace",
        }

        def run_check(**more):
            return subprocess.run([cluster.programs / "raftd", "check", "--config", cluster.settings(1)], text=True,
                                  env={**os.environ, **cluster.variables, **more}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

        ran = run_check(OTEL_EXPORTER_OTLP_PROTOCOL="grpc")
        check("raftd check warns of gRPC", ran.returncode == 0 and "only http/protobuf" in ran.stdout, ran)
        ran = run_check()
        check("raftd check accepts the variables, and prints no token", ran.returncode == 0 and "s3cr3t" not in ran.stdout, ran)

        with Receiver(address, context) as receiver:
            receiver.reject = lambda headers, _: (401, {}, Status(code=16, message=f"{headers['Authorization']} has expired"))
            cluster.start(1)
            cluster.traced_put(cluster.with_role("leader"))
            wait_until("rejected spans are counted", lambda: cluster.metric(1, "raft_spans_dropped_total"))
            wait_until("the log has the collector's reason", lambda: "HTTP status 401: *** *** has expired" in cluster.log(1))
            shown = [cluster.page(1, path) for path in ["/", "/cluster.json", "/metrics"]]
            shown += [cluster.log(1), cluster.must("trace", "--dump"), cluster.raftctl("status", "--output=json").stdout]
            check("the page, the metrics, the log, the recorder and the status have no token",
                  all(text and "s3cr3t" not in text for text in shown), [len(text) for text in shown])
            cluster.stop(1)

            # Now only a flush can send the spans.
            receiver.reject = lambda headers, _: headers["Authorization"] != "Bearer s3cr3t" and (401, {}, Status())
            cluster.variables.update(OTEL_BSP_SCHEDULE_DELAY="60000", RAFTD_TRACING_OTLP_FLUSH_TIMEOUT="10s")
            cluster.start(1)
            identifier, _ = cluster.traced_put(cluster.with_role("leader"))
            check("the spans wait for their batch", not receiver.trace(identifier))
            cluster.stop(1)
            check("a shutdown flushes them, with the token and the client certificate", spans := receiver.trace(identifier))
            resource = spans[0].resource
            check("the resource has the variables' attributes",
                  (resource["service.name"], resource["deployment.environment.name"]) == ("orders", "staging"), resource)


@contextlib.contextmanager
def one_node(**variables):
    """Runs a node that is set up by variables. Yields it, and the spans, which are complete once it has stopped."""
    address = next(ADDRESSES)
    variables = {"RAFTD_TRACING_SPANS": "otlp", "RAFTD_TRACING_OTLP_FLUSH_TIMEOUT": "10s",
                 "OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{address}", **variables}
    with Receiver(address) as receiver, Traced(variables=variables, nodes=[1]) as cluster:
        cluster.with_role("leader")
        yield cluster, receiver.spans


def unusable():
    prefix = "OTEL_EXPORTER_OTLP_"
    ignored = {f"{prefix}PROTOCOL": "grpc", f"{prefix}TIMEOUT": "10s", "OTEL_RESOURCE_ATTRIBUTES": "a=b,c", "OTEL_BSP_MAX_QUEUE_SIZE": "0"}
    for wrong, others, exports in [
        ({}, {f"{prefix}PROTOCOL": "http/protobuf"}, True), (ignored, {}, True),
        ({f"{prefix}TRACES_ENDPOINT": "collector:4318"}, {}, False), ({f"{prefix}HEADERS": "s3cr3t"}, {}, False),
        ({f"{prefix}CERTIFICATE": "/none"}, {f"{prefix}ENDPOINT": "https://localhost:1"}, False),
    ]:
        print(f"with {wrong or others}")
        with one_node(**wrong, **others) as (cluster, spans):
            cluster.traced_put(1)
            expect("the node has served, and stops with status 0", cluster.stop(1), 0)
            log = cluster.log(1)
            named = [re.search(r"variable (OTEL_\w+)", line)[1] for line in log.splitlines() if "variable OTEL_" in line]
            expect("each unusable variable has one warning", sorted(named), sorted(wrong))
            expect("spans arrive only if the destination is usable", bool(spans), exports)
            expect("otherwise the log says so", "no spans are exported" in log, not exports)
            check("the log has no token", "s3cr3t" not in log)


def sampler():
    name, argument, setting = "OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG", "RAFTD_TRACING_SAMPLE_ONE_IN"
    # By chance, fewer than one run in a billion traces none or all of 80 writes at a ratio of 0.75.
    for variables, expected in [
        ({}, [0]), ({name: "always_on"}, [80]), ({name: "parentbased_traceidratio", argument: "0.75"}, range(1, 80)),
        ({name: "always_off"}, [0]), ({name: "always_off", setting: "1"}, [80]), ({name: "always_on", setting: "0"}, [0]),
    ]:
        print(f"with {variables}")
        with one_node(**variables) as (cluster, spans):
            connection = Connection(cluster.client_socket(1))
            for number in range(80):
                connection.propose(put(b"%d" % number, b"value"))
            cluster.stop(1)
            traced = sum(each.span.name == "raft.serve" for each in spans)
            check(f"{traced} of 80 writes are traced", traced in expected)
            expect("only always_off also omits the election", not spans, variables == {name: "always_off"})
            expect("the log has a hint only if nothing chooses a rate", "tracing.sampleOneIn" in cluster.log(1), not variables)


def partial():
    address = next(ADDRESSES)
    with Receiver(address) as receiver:
        answers = iter([(200, {}, ExportTraceServiceResponse(partial_success={"rejected_spans": 1, "error_message": "too old"}))])
        receiver.reject = lambda *_: next(answers, None)
        with Traced(f"tracing.spans: otlp\ntracing.otlp.endpoint: http://{address}", nodes=[1]) as cluster:
            cluster.with_role("leader")
            wait_until("the log has the collector's reason", lambda: re.search(r"rejected 1 of \d+ spans: too old", cluster.log(1)))
            identifier, _ = cluster.traced_put(1)
            wait_until("later spans arrive", lambda: receiver.trace(identifier))
            check("only the rejected span counts as dropped", cluster.metric(1, "raft_spans_dropped_total") == 1)


def outage():
    address = next(ADDRESSES)
    with Traced(f"tracing.spans: otlp\ntracing.otlp.endpoint: http://{address}", nodes=[1]) as cluster:
        identifier, _ = cluster.traced_put(cluster.with_role("leader"))
        wait_until("the node reports the outage", lambda: "otlp.export.failed" in cluster.log(1))
        times = []

        def throttle(*_):
            times.append(time.monotonic())
            return len(times) == 1 and (429, {"Retry-After": "8"}, Status())

        receiver = Receiver(address)
        receiver.reject = throttle
        with receiver:
            wait_until("the trace arrives", lambda: instances(receiver.trace(identifier), "raft.apply"))
            check("the node waited for Retry-After", times[1] - times[0] >= 8, times)
            check("it dropped no span", cluster.metric(1, "raft_spans_dropped_total") == 0)


def failing(address, flush_seconds):
    """Checks writes and a shutdown, while every write is traced and no span can be delivered.

    A request may take an hour. So a write or a shutdown that waited for one would not complete, however fast the host is.
    """
    text = f"""tracing.spans: otlp\ntracing.sampleOneIn: 1
tracing.otlp: {{ endpoint: "http://{address}", timeout: 1h, queueSpans: 600, flushTimeout: {FLUSH_SECONDS}s }}"""
    with Traced(text) as cluster:
        follower = cluster.with_role("follower")
        connection, durations = Connection(cluster.client_socket(follower)), []
        for number in range(500):
            began = time.monotonic()
            connection.propose(put(b"%d" % number, b"value"))
            durations.append(time.monotonic() - began)
        print(f"500 writes were acknowledged, in {statistics.median(durations) * 1000:.1f} ms at the median")
        for node in cluster.nodes:
            wait_until(f"node {node} counts dropped spans", lambda: cluster.metric(node, "raft_spans_dropped_total"))
        began = time.monotonic()
        status = cluster.stop(follower)
        seconds = time.monotonic() - began
        # The node flushes twice. The allowance for the rest of the shutdown is less than a second flush would take.
        check(f"a node stops in {seconds:.2f} s, with a flush limit of {FLUSH_SECONDS} s",
              status == 0 and seconds < flush_seconds + FLUSH_SECONDS * 0.9)
        log = cluster.log(follower)
        check("its log has the failure, and the dropped spans", "otlp.export.failed" in log and "otlp.spans.dropped" in log)


def dead():
    failing(next(ADDRESSES), flush_seconds=0)


def hung():
    with contextlib.closing(socket.create_server(split(address := next(ADDRESSES)))):
        failing(address, flush_seconds=FLUSH_SECONDS)


PARTS = {part.__name__: part for part in [trace, redirect, tls, unusable, sampler, partial, outage, dead, hung]}
if unknown := set(sys.argv[1:]) - set(PARTS):
    sys.exit(f"unknown part {', '.join(sorted(unknown))}; accepted: {', '.join(PARTS)}")
for name in sys.argv[1:] or PARTS:
    print(f"-- {name}", flush=True)
    PARTS[name]()
