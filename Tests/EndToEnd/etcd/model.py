#!/usr/bin/env python3
"""Keys, watches, leases and users of etcd's API as a small program: one node, in memory. It is the reference where no etcd is.

usage: model.py PORT [FAULT]     serves JSON on PORT and gRPC on PORT + 1; needs the module grpc
A FAULT breaks one rule on purpose: search this file for `fault(`.
"""
import bisect, concurrent.futures, functools, http.server, itertools, json, queue, random, sys, threading, time
import grpc
from api import METHODS, JSONClient, Refused, decode, encode, from_json, to_json

PORT, VERSION = int(sys.argv[1]), "3.6.0"
lock = threading.RLock()
revision, compacted = 1, 0
keys, versions = [], {}  # All keys in order; for each, its (revision, item or None).
log, leases, streams = [], {}, []  # The log has (revision, events).
users, roles, tokens = {}, {}, {}  # A role maps (key, range end) to the kind of right. A token maps to its user's name.
auth = {"enabled": False, "authRevision": 1}


def fault(name): return name in sys.argv[2:]
def refuse(code, text): raise Refused(code, "etcdserver: " + text)
def header(): return {"cluster_id": 7, "member_id": 1, "revision": revision, "raft_term": 1}


def covers(span, key):
    start, end = span.get("key", b"\0"), span.get("range_end")
    return key == start if not end else key >= start and (end == b"\0" or key < end)


def items(span, at=None):
    found = []
    for key in keys[bisect.bisect_left(keys, span["key"]):]:
        if not covers(span, key):
            break
        item = next((item for when, item in reversed(versions[key]) if not at or when <= at), None)
        found += [item] if item else []
    return found


def change(events, key, item):
    previous = (items({"key": key}) or [None])[0]
    if key not in versions:
        bisect.insort(keys, key)
    versions.setdefault(key, []).append((revision + 1, item))
    tombstone = {"key": key, "mod_revision": revision + 1}
    events.append({"type": "PUT" if item else "DELETE", "kv": item or tombstone, "prev_kv": previous})


def commit(events):
    global revision
    if events:
        revision += 1
        log.append((revision, sorted(events, key=lambda event: event["kv"]["key"]) if fault("event-order") else events))
        for stream in streams:
            for number in list(stream.watches):
                stream.deliver(number, log[-1:])


# MARK: Keys

def check_form(name, request, budget=128):
    if name == "txn":
        size = max(len(request.get(part, [])) for part in ("compare", "success", "failure"))
        if size > budget: refuse(3, "too many operations in txn request")
        for compare in request.get("compare", []):
            check_form("range", compare)
        for op in request.get("success", []) + request.get("failure", []):
            if not op: refuse(3, "key not found")
            for inner, body in op.items():
                check_form(inner[8:], body, budget - size)
    elif not request.get("key"): refuse(3, "key is not provided")
    elif request.get("ignore_value") and request.get("value"): refuse(3, "value is provided")
    elif request.get("ignore_lease") and request.get("lease"): refuse(3, "lease is provided")


def check_overlap(ops):
    puts, deletes = [], []
    for op in ops:
        new_puts = [op["request_put"]["key"]] if "request_put" in op else []
        new_deletes = [op["request_delete_range"]] if "request_delete_range" in op else []
        for branch in ("success", "failure"):
            inner_puts, inner_deletes = check_overlap(op["request_txn"].get(branch, [])) if "request_txn" in op else ([], [])
            new_puts, new_deletes = new_puts + inner_puts, new_deletes + inner_deletes
        pairs = [(span, key) for span in deletes for key in new_puts] + [(span, key) for span in new_deletes for key in puts]
        if set(puts) & set(new_puts) or any(covers(*pair) for pair in pairs) and not fault("overlap"):
            refuse(3, "duplicate key given in txn request")
        puts, deletes = puts + new_puts, deletes + new_deletes
    return puts, deletes


def holds(compare):
    target = compare.get("target", "VERSION")
    name = {"CREATE": "create_revision", "MOD": "mod_revision"}.get(target, target.lower())
    found, zero = items(compare), b"" if target == "VALUE" else 0
    if not found and target == "VALUE" and not fault("missing-value"):
        return False
    right, result = compare.get(name, zero), compare.get("result", "EQUAL")
    return all({"EQUAL": left == right, "NOT_EQUAL": left != right, "LESS": left < right, "GREATER": left > right}[result]
               for left in [item.get(name, zero) for item in found or [{}]])


def plan(name, request):
    """Decides all comparisons and checks the chosen operations, before anything changes."""
    if name == "txn":
        succeeded = all(map(holds, request.get("compare", [])))
        ops = request.get("success" if succeeded else "failure", [])
        return name, (succeeded, [plan(inner[8:], body) for op in ops for inner, body in op.items()])
    if name == "range" and request.get("revision", 0) > revision: refuse(11, "mvcc: required revision is a future revision")
    if name == "range" and 0 < request.get("revision", 0) < compacted + fault("compaction-edge"):
        refuse(11, "mvcc: required revision has been compacted")
    if name == "put" and request.get("lease") and request["lease"] not in leases: refuse(5, "requested lease not found")
    if name == "put" and (request.get("ignore_value") or request.get("ignore_lease")) and not items(request):
        refuse(3, "key not found")
    return name, request


def execute(name, request, events):
    if name == "txn":
        replies = [{"response_" + step[0]: execute(*step, events)} for step in request[1]]
        return {"header": {}, "succeeded": request[0], "responses": replies}
    found = items(request, request.get("revision") if request.get("revision", 0) > 0 else None)
    if name == "range":
        reply = {"count": len(found)}
        for field in ("mod_revision", "create_revision"):
            found = [item for item in found if request.get("min_" + field, 0) <= item[field] <= request.get("max_" + field, 2**63)]
        if fault("count"): reply["count"] = len(found)
        target = request.get("sort_target", "KEY")
        field = {"CREATE": "create_revision", "MOD": "mod_revision"}.get(target, target.lower())
        found = [] if request.get("count_only") else sorted(
            found, key=lambda item: item[field], reverse=request.get("sort_order") == "DESCEND")
        if 0 < request.get("limit", 0) < len(found) + fault("more"):
            found, reply["more"] = found[:request["limit"]], True
        reply["kvs"] = [{**item, "value": b""} if request.get("keys_only") else item for item in found]
    elif name == "put":
        old = found[0] if found else {"create_revision": revision + 1, "version": 0}
        keeps_lease = request.get("ignore_lease") or fault("keep-lease") and found and not request.get("lease")
        change(events, request["key"], {
            "key": request["key"], "create_revision": old["create_revision"], "mod_revision": revision + 1,
            "version": old["version"] + 1, "value": old["value"] if request.get("ignore_value") else request.get("value", b""),
            "lease": old["lease"] if keeps_lease else request.get("lease", 0)})
        reply = {"prev_kv": found[0]} if found and request.get("prev_kv") else {}
    else:
        for item in found:
            change(events, item["key"], None)
        reply = {"deleted": len(found), "prev_kvs": found if request.get("prev_kv") else []}
    return {**reply, "header": {"revision": revision + bool(events)}}


def keyed(name):
    def serve(request):
        events = []
        reply = execute(*plan(name, request), events)
        commit(events)
        return reply
    return serve


def compact(request):
    global compacted
    if request.get("revision", 0) <= compacted: refuse(11, "mvcc: required revision has been compacted")
    if request["revision"] > revision: refuse(11, "mvcc: required revision is a future revision")
    compacted = request["revision"]
    log[:] = [entry for entry in log if entry[0] >= compacted + fault("lost-at-compaction")]
    return {}


# MARK: Leases

def attached(number): return [item["key"] for item in items({"key": b"\0", "range_end": b"\0"}) if item["lease"] == number]


def grant(request):
    number, seconds = request.get("ID") or random.randrange(1, 2**63), max(2, request.get("TTL", 0))
    if seconds > 9_000_000_000: refuse(11, "too large lease TTL")
    if number in leases: refuse(9, "lease already exists")
    leases[number] = seconds, time.monotonic() + seconds - fault("early-expiry")
    return {"ID": number, "TTL": seconds}


def revoke(request):
    if not leases.pop(request.get("ID"), None): refuse(5, "requested lease not found")
    events = []
    for key in attached(request["ID"]):
        change(events, key, None)
        if fault("revoke-revisions"):
            commit(events)
            events = []
    commit(events)
    return {}


def keep_alive(request):
    seconds = leases.get(request.get("ID"), (0,))[0]
    if seconds:
        leases[request["ID"]] = seconds, time.monotonic() + seconds
    return {"ID": request.get("ID"), "TTL": seconds}


def time_to_live(request):
    if request.get("ID") not in leases:
        return {"ID": request.get("ID"), "TTL": -1}
    seconds, end = leases[request["ID"]]
    found = attached(request["ID"]) if request.get("keys") else []
    return {"ID": request["ID"], "TTL": int(end - time.monotonic()), "grantedTTL": seconds, "keys": found}


# MARK: Users

def user(name): return users.get(name) or refuse(9, "user name not found")
def role(name): return roles[name] if name in roles else refuse(9, "role name not found")


def protect_root(*names):
    if auth["enabled"] and set(names) == {"root"}: refuse(3, "invalid auth management")


def log_out(name):
    for token in [token for token in tokens if tokens[token] == name and not fault("keep-token")]:
        del tokens[token]


def authenticate(request):
    if not auth["enabled"]: refuse(9, "authentication is not enabled")
    if users.get(request.get("name"), {}).get("password") != request.get("password", ""):
        refuse(3, "authentication failed, invalid user ID or password")
    token = random.randbytes(16).hex()
    tokens[token] = request["name"]
    return {"token": token}


def change_users(method, request):
    """Returns early if the call does not raise `authRevision`."""
    name, role_name = request.get("name") or request.get("user"), request.get("role")
    if method == "AuthEnable":
        if "root" not in users: refuse(9, "root user does not exist")
        if "root" not in users["root"]["roles"]: refuse(9, "root user does not have root role")
        auth["enabled"] = True
        return {}
    elif method == "AuthDisable":
        if not auth["enabled"]: return {}
        auth["enabled"] = False
        tokens.clear()
    elif method == "UserAdd":
        if not name: refuse(3, "user name is empty")
        if name in users: refuse(9, "user name already exists")
        has_password = not request.get("options", {}).get("no_password")
        users[name] = {"password": request.get("password", "") if has_password else None, "roles": set()}
    elif method == "UserDelete":
        protect_root(name)
        user(name)
        del users[name]
        log_out(name)
    elif method == "UserChangePassword":
        if user(name)["password"] is not None: users[name]["password"] = request.get("password", "")
        log_out(name)
    elif method == "UserGrantRole":
        if role_name in user(name)["roles"]: return {}
        if role_name != "root": role(role_name)
        users[name]["roles"].add(role_name)
    elif method == "UserRevokeRole":
        protect_root(name, role_name)
        if role_name not in user(name)["roles"]: refuse(9, "role is not granted to the user")
        users[name]["roles"].remove(role_name)
    elif method == "RoleAdd":
        if not name: refuse(3, "role name is empty")
        if name in roles: refuse(9, "role name already exists")
        roles[name] = {}
    elif method == "RoleDelete":
        protect_root(role_name)
        role(role_name)
        del roles[role_name]
        for other in users.values():
            other["roles"].discard(role_name)
    elif method == "RoleGrantPermission":
        span = request["perm"] if "perm" in request else refuse(3, "permission not given")
        if "key" not in span or not covers(span, span["key"]): refuse(3, "invalid auth management")
        role(name)[span["key"], span.get("range_end", b"")] = span.get("permType", "READ")
    elif not role(role_name).pop((request.get("key"), request.get("range_end", b"")), None):
        refuse(9, "permission is not granted to the role")
    auth["authRevision"] += 1
    return {}


def permissions(grants): return [{"permType": kind, "key": key, "range_end": end} for (key, end), kind in sorted(grants.items())]


def has_right(name, kind, span):
    """The first key without the right is the start of the span, or follows a grant. So only these are tried."""
    grants = [grant for role_name in users[name]["roles"] for grant in permissions(roles[role_name]) if kind in grant["permType"]]
    ends = [grant["range_end"] or grant["key"] + b"\0" for grant in grants if not fault("first-key")]
    tried = [span.get("key", b"\0")] + [end for end in ends if covers(span, end)]
    return all(any(covers(grant, key) for grant in grants) for key in tried)


def needed_rights(name, request):
    """Returns pairs of a kind and a span, for an operation or a call; None if it is only for root."""
    def of_leases(kind, *numbers): return [(kind, {"key": key}) for number in numbers for key in attached(number)]
    if name == "txn":
        ops = request.get("success", []) + ([] if fault("one-branch") else request.get("failure", []))
        inner = [right for op in ops for kind, body in op.items() for right in needed_rights(kind[8:], body)]
        return [("READ", compare) for compare in request.get("compare", [])] + inner
    if name in ("range", "Watch"): return [("READ", request)]
    if name in ("put", "delete_range"):
        return [("WRITE", request)] + [("READ", request)] * ("prev_kv" in request) + of_leases("WRITE", request.get("lease"))
    if name in ("LeaseRevoke", "LeaseKeepAlive"): return of_leases("WRITE", request.get("ID"))
    if name == "LeaseTimeToLive": return of_leases("READ", request.get("ID")) if request.get("keys") else []
    if name == "LeaseLeases": return of_leases("READ", *leases)
    if name in ("LeaseGrant", "MemberList", "Status") or name == "Alarm" and "action" not in request: return []


def check_rights(token, method, request):
    if not auth["enabled"] or method in ("Authenticate", "AuthStatus"):
        return
    if not token: refuse(3, "user name is empty")
    name = tokens.get(token) or refuse(16, "invalid auth token")
    own_roles = user(name)["roles"]
    if "root" in own_roles or method == "UserGet" and request.get("name") == name or (
            method == "RoleGet" and request.get("role") in own_roles):
        return
    needed = needed_rights(OPERATIONS.get(method, method), request)
    if needed is None or not all(has_right(name, *right) for right in needed): refuse(7, "permission denied")


# MARK: Watches

class Stream:
    def __init__(self, token):
        self.token = token
        self.watches, self.next, self.replies = {}, 0, queue.Queue()

    def send(self, number, **reply): self.replies.put({"header": header(), "watch_id": number, **reply})

    def deliver(self, number, entries):
        watch = self.watches[number]
        events = [{**event, "prev_kv": event["prev_kv"] if watch.get("prev_kv") else None}
                  for when, events in entries if when >= watch.get("start_revision", 0) for event in events
                  if covers(watch, event["kv"]["key"]) and "NO" + event["type"] not in watch.get("filters", [])]
        if fault("lost-event") and revision % 50 == 0 and len(entries) == 1:
            return
        for part in [[event] for event in events] if fault("split-revision") else [events] if events else []:
            self.send(number, events=part)

    def take(self, request):
        if "create_request" in request:
            watch = request["create_request"]
            try:
                check_rights(self.token, "Watch", watch)
            except Refused as error:
                code = {3: "InvalidArgument", 7: "PermissionDenied", 16: "Unauthenticated"}.get(error.args[0])
                return self.send(-1, created=True, canceled=True, cancel_reason=f"rpc error: code = {code} desc = {error.args[1]}")
            if watch.get("range_end", b"\0") != b"\0" and watch["range_end"] <= watch.get("key", b"\0"):
                return self.send(-1, created=True, canceled=True, cancel_reason="mvcc: watcher range is empty")
            if watch.get("watch_id") in self.watches:
                reason = "mvcc: duplicate watch ID provided on the WatchStream"
                return self.send(-1, created=True, canceled=True, cancel_reason=reason)
            number = watch.get("watch_id")
            while not watch.get("watch_id") and (number is None or number in self.watches):
                number, self.next = self.next, self.next + 1
            self.send(number, created=True)
            if 0 < watch.get("start_revision", 0) < compacted:
                return self.send(number, canceled=True, compact_revision=compacted)
            self.watches[number] = watch
            if watch.get("start_revision"):
                self.deliver(number, log)
        elif "cancel_request" in request:
            number = request["cancel_request"].get("watch_id", 0)
            if self.watches.pop(number, None) is not None:
                self.send(number, canceled=True)
        elif self.watches and all(watch.get("start_revision", 0) <= revision + 1 for watch in self.watches.values()):
            self.replies.put({"header": {**header(), "revision": revision + fault("early-progress")}, "watch_id": -1})


def watch(requests, token, is_open):
    stream = Stream(token)

    def receive():
        try:
            for request in requests:
                with lock: stream.take(request)
        except grpc.RpcError:
            pass
    with lock: streams.append(stream)
    threading.Thread(target=receive, daemon=True).start()
    try:
        while is_open():
            try:
                yield stream.replies.get(timeout=1)
            except queue.Empty:
                pass
    finally:
        with lock: streams.remove(stream)


# MARK: Servers

URL = f"http://127.0.0.1:{PORT}"
OPERATIONS = {"Range": "range", "Put": "put", "DeleteRange": "delete_range", "Txn": "txn"}
HANDLERS = {
    **{method: keyed(name) for method, name in OPERATIONS.items()},
    **{method: functools.partial(change_users, method) for method, call in METHODS.items()
       if ".Auth/" in call.path and call.reply == "OnlyHeader"},
    "Compact": compact, "LeaseGrant": grant, "LeaseRevoke": revoke, "LeaseKeepAlive": keep_alive,
    "LeaseTimeToLive": time_to_live, "LeaseLeases": lambda _: {"leases": [{"ID": number} for number in leases]},
    "MemberList": lambda _: {"members": [{"ID": 1, "name": "1", "peerURLs": [URL], "clientURLs": [URL]}]},
    "Status": lambda _: {"version": VERSION, "dbSize": 4096, "dbSizeInUse": 4096, "leader": 1, "raftTerm": 1},
    "Alarm": lambda _: {}, "Defragment": lambda _: {}, "AuthStatus": lambda _: auth, "Authenticate": authenticate,
    "UserList": lambda _: {"users": sorted(users)}, "RoleList": lambda _: {"roles": sorted(roles)},
    "UserGet": lambda request: {"roles": sorted(user(request.get("name"))["roles"])},
    "RoleGet": lambda request: {"perm": permissions(role(request.get("role")))}}


def serve(method, requests, token, is_open):
    if method == "Watch":
        yield from watch(requests, token, is_open)
    for request in requests if method != "Watch" else []:
        with lock:
            if name := OPERATIONS.get(method):
                check_form(name, request)
                check_overlap([{"request_" + name: request}])
            check_rights(token, method, request)
            reply = {**HANDLERS[method](request), "header": header()}
            if fault("stale-read") and method == "Range" and revision > 9:
                reply = HANDLERS[method]({**request, "revision": revision - 3})
                reply["header"] = {**header(), "revision": revision - 3}
        yield reply


class GRPC(grpc.GenericRpcHandler):
    def service(self, details):
        method = details.method.split("/")[-1]

        def handle(requests, context):
            call, token = METHODS[method], dict(context.invocation_metadata()).get("token")
            try:
                for reply in serve(method, (decode(call.request, data) for data in requests), token, context.is_active):
                    yield encode(call.reply, reply)
            except Refused as error:
                context.abort(next(code for code in grpc.StatusCode if code.value[0] == error.args[0]), error.args[1])
        return grpc.stream_stream_rpc_method_handler(handle) if method in HANDLERS or method == "Watch" else None


class JSON(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def log_message(self, *_): pass

    def answer(self, status, body):
        data = json.dumps(body).encode()
        self.wfile.write(b"HTTP/1.1 %d X\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n" % (status, len(data)) + data)

    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))  # Patroni sends a body with GET.
        pages = {"/version": {"etcdserver": VERSION, "etcdcluster": VERSION}, "/health": {"health": "true", "reason": ""}}
        self.answer(200 if self.path in pages else 404, pages.get(self.path, {}))

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        path = self.path.replace("/v3beta/", "/v3/").replace("/kv/lease/", "/lease/")
        method = next((name for name, call in METHODS.items() if call.url == path), None)
        if method not in HANDLERS and method != "Watch":
            return self.answer(404, {"code": 5, "message": "Not Found"})
        call = METHODS[method]
        replies = serve(method, [from_json(call.request, body)], self.headers.get("Authorization"), lambda: True)
        try:
            if not call.gives_stream:
                return self.answer(200, to_json(call.reply, next(replies)))
            first = next(replies)  # It may be refused.
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n")
            for reply in itertools.chain([first], replies):
                line = json.dumps({"result": to_json(call.reply, reply)}).encode() + b"\n"
                self.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))
            self.wfile.write(b"0\r\n\r\n")
        except Refused as error:
            self.answer(JSONClient.STATUS[error.args[0]], {"code": error.args[0], "message": error.args[1]})
        except OSError:
            self.close_connection = True
            replies.close()


options = [("grpc.http2.max_ping_strikes", 0), ("grpc.so_reuseport", 0)]
server = grpc.server(concurrent.futures.ThreadPoolExecutor(1000), [GRPC()], options=options)
server.add_insecure_port(f"127.0.0.1:{PORT + 1}")
server.start()
threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", PORT), JSON).serve_forever, daemon=True).start()
while True:
    time.sleep(0.1)
    with lock:
        for number in [number for number, (_, end) in leases.items() if end < time.monotonic()]:
            revoke({"ID": number})
