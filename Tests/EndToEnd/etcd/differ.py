#!/usr/bin/env python3
"""Sends the same random requests to two servers of the etcd v3 API, and compares the answers.

usage: differ.py A B [--seed N] [--runs N] [--steps N] [--etcd]

An endpoint is http://HOST:PORT for JSON (needs only Python), or grpc://HOST:PORT (needs the module grpc).
Runs with an odd seed also change users, roles and rights, and send each request as a random user.
Both servers must have no keys, no users and no other clients. The exit code is 1 at the first difference.
Not compared, because the API leaves it open: ids of clusters, members and leases, terms, the first revision, the
time left of a lease, the order of leases and of their keys, and how events of several revisions are grouped.
"""
import argparse, collections, queue, random, re, sys, time
from api import Refused, connect


# MARK: One server, with revisions and lease ids that are equal for both

# If several of these apply to a request, releases of etcd disagree on which one they name.
BY_STATE = [(3, "etcdserver: key not found"), (5, "etcdserver: requested lease not found"),
            (11, "etcdserver: mvcc: required revision has been compacted"),
            (11, "etcdserver: mvcc: required revision is a future revision")]
WRONG_PASSWORD = (3, "etcdserver: authentication failed, invalid user ID or password")
NO_PASSWORD = (2, "auth: authentication failed, password was given for no password user")  # It betrays that a user exists.
FIRST = 10  # The revision with which a run begins. Everything before it is compacted.


class Side:
    def __init__(self, endpoint):
        self.endpoint, self.leases, self.watches = endpoint, {}, {}
        client = connect(endpoint)
        self.clients = {"no token": client, "bad token": connect(endpoint, token="bad.1")}  # Users get theirs by a login.
        everything = {"key": b"\0", "range_end": b"\0", "count_only": True}
        if client.call("Range", everything).get("count") or client.call("UserList", {}).get("users"):
            sys.exit("differ: a server has keys or users, which this test would delete")
        for _ in range(FIRST):
            client.call("Put", {"key": b"a"})
        revision = client.call("DeleteRange", {"key": b"a"})["header"]["revision"]
        client.call("Compact", {"revision": revision, "physical": True})
        self.offset = revision - FIRST
        self.auth_offset = client.call("AuthStatus", {})["authRevision"]
        self.version = [int(number) for number in re.findall(r"\d+", client.call("Status", {})["version"])]

    def client(self, user): return self.clients.get(user, self.clients["no token"])

    def translate(self, value, outward, name=""):
        if isinstance(value, dict):
            hidden = ("cluster_id", "member_id", "raft_term", "watch_id")
            return {key: self.translate(item, outward, key) for key, item in value.items() if key not in hidden}
        if isinstance(value, list):
            return [self.translate(item, outward, name) for item in value]
        if name.endswith("revision") and value:
            return value + self.offset if outward else value - self.offset
        if name in ("lease", "ID") and value:
            leases = self.leases if outward else {real: ours for ours, real in self.leases.items()}
            return leases.get(value, value)
        return value

    def call(self, method, request, user="root"):
        real = self.translate(request, True)
        chosen = method == "LeaseGrant" and request["ID"] >= 100  # The server chooses these ids.
        try:
            reply = self.client(user).call(method, {**real, "ID": 0} if chosen else real)
        except Refused as error:
            if error.args == NO_PASSWORD:
                return {"error": WRONG_PASSWORD}
            has_several_causes = method == "Txn" or request.get("ignore_value") and request.get("lease")
            return {"error": (0, "the state forbids it") if has_several_causes and error.args in BY_STATE else error.args}
        if chosen and reply.get("ID", 0) > 0:
            self.leases[request["ID"]] = reply["ID"]
        if method in ("Status", "MemberList", "Alarm"):  # Only the right to call them is compared.
            return {}
        if method == "Authenticate":
            if request["name"] in self.clients:
                self.clients[request["name"]].close()
            self.clients[request["name"]] = connect(self.endpoint, token=reply.pop("token"))
        if method == "AuthStatus":
            reply["authRevision"] -= self.auth_offset
        if not all(reply["header"].get(name) for name in ("cluster_id", "member_id", "raft_term")):
            reply["incomplete header"] = True
        reply = self.translate(reply, False)
        if method == "LeaseTimeToLive" and 0 < reply.get("grantedTTL", 0) - reply.get("TTL", 0) + 1 < 600:
            reply["TTL"], reply["keys"] = "plausible", sorted(reply.get("keys", []))
        if method == "LeaseLeases":
            reply["leases"] = sorted(lease["ID"] for lease in reply.get("leases", []))
        forget_leases_of_keys(request, reply)
        return reply

    def next_reply(self, number, seconds=10):
        try:
            return self.translate(self.watches[number][0].get(timeout=seconds), False)
        except queue.Empty:
            return {"canceled": True, "cancel_reason": "no reply in time"}

    def open(self, number, request, user):
        replies = queue.Queue()
        self.watches[number] = replies, self.client(user).watch(self.translate(request, True), replies)
        return self.next_reply(number)

    def events(self, number, through, compacted):
        """Returns what a watch has reported up to the event with revision `through`, and each broken rule."""
        seen, last = [], 0
        while last < through:
            reply = self.next_reply(number)
            if reply.get("canceled"):
                return seen + [{key: item for key, item in reply.items() if key != "header"}]
            events = reply.get("events", [])
            if events and events[0]["kv"]["mod_revision"] <= last:
                seen.append("a revision is split, repeated, or comes after its progress reply")
            if events and events[-1]["kv"]["mod_revision"] > reply["header"]["revision"]:
                seen.append("the header is older than an event")
            for event in events:
                if event["kv"]["mod_revision"] == compacted:
                    event.pop("prev_kv", None)  # A server may have dropped it.
            seen += events
            last = events[-1]["kv"]["mod_revision"] if events else reply["header"]["revision"]
        return seen

    def close(self, number):
        if number in self.watches:
            self.watches.pop(number)[1]()

    def clean_up(self):
        call = self.client("root").call
        call("AuthDisable", {})
        for name in call("UserList", {}).get("users", []):
            call("UserDelete", {"name": name})
        for name in call("RoleList", {}).get("roles", []):
            call("RoleDelete", {"role": name})
        for lease in call("LeaseLeases", {}).get("leases", []):
            call("LeaseRevoke", lease)
        call("DeleteRange", {"key": b"\0", "range_end": b"\0"})
        for client in self.clients.values():
            client.close()


def forget_leases_of_keys(request, reply):
    """Releases of etcd disagree on whether `keys_only` returns the lease."""
    for item in reply.get("kvs", []) if request.get("keys_only") else []:
        item.pop("lease", None)
    for op, answer in zip(request.get("success" if reply.get("succeeded") else "failure", []), reply.get("responses", [])):
        for inner, inner_reply in zip(op.values(), answer.values()):
            forget_leases_of_keys(inner, inner_reply)


# MARK: Random requests

# At most twelve: with more, etcd returns equal items of a sorted range in any order.
KEYS = [b"\0", b"a", b"a\0", b"a/1", b"a/2", b"a0", b"ab", b"b", b"b/" + b"k" * 600, b"c", b"\xff", b"\xff\xff"]
VALUES = [b"", b"1", b"2", b"10", b"\0\xff", b"v" * 3000]


class Run:
    def __init__(self, options, seed, tally):
        self.sides, self.random, self.tally = list(map(Side, options.endpoints)), random.Random(seed), tally
        self.etcd_version = self.sides[0].version if options.etcd else None
        self.revision = self.compacted = FIRST
        self.history, self.watches, self.leases, self.serial = [], {}, [], 100

    def both(self, label, request, action, user="root"):
        self.history.append((f"{user}: {label}", request))
        second = action(self.sides[1])
        if self.etcd_version and is_unchecked(self.etcd_version, label, request) and re.search(NO_RIGHT, str(second)):
            self.tally["kept from etcd"] += 1
            return second
        first = action(self.sides[0])
        self.tally[label + (": " + first["error"][1] if "error" in first else "")] += 1
        if first != second:
            text = "\n".join(f"  {label} {request}" for label, request in self.history[-6:])
            text += f"\nA answers {first}\nB answers {second}"
            raise AssertionError(f"at request {len(self.history)}:\n" + text.replace("v" * 3000, "v…").replace("k" * 600, "k…"))
        return first

    def call(self, method, request, user=None):
        user = user or self.caller()
        reply = self.both(method, request, lambda side: side.call(method, request, user), user)
        self.revision = max(self.revision, reply.get("header", {}).get("revision", 0))
        return reply

    def caller(self): return "root"
    def chance(self, probability): return self.random.random() < probability
    def key(self): return b"" if self.chance(0.004) else self.random.choice(KEYS)
    def lease(self): return self.random.choice(self.leases) if self.leases and self.chance(0.9) else self.random.randint(1, 5)
    def flags(self, probability, *names): return {name: True for name in names if self.chance(probability)}

    def some_revision(self):
        edges = [self.compacted - 1, self.compacted, self.compacted + 1, self.revision, self.revision + 1]
        return self.random.choice(edges) if self.chance(0.4) else self.random.randint(self.compacted, self.revision)

    def span(self, probability):
        key = self.key()
        if not self.chance(probability):
            return {"key": key}
        other = self.random.choice(KEYS + [b"\0"] * 3)
        is_reversed = other != b"\0" and other < key and self.chance(0.9)
        return {"key": other, "range_end": key} if is_reversed else {"key": key, "range_end": other}

    def range(self):
        request = {**self.span(0.8), **self.flags(0.15, "keys_only", "count_only", "serializable")}
        if self.chance(0.4): request["limit"] = self.random.randint(-1, 4)
        if self.chance(0.3): request["revision"] = self.some_revision()
        if self.chance(0.4):
            request["sort_target"] = self.random.choice(["KEY", "VERSION", "CREATE", "MOD", "VALUE"])
            # With a limit and without an order, etcd sorts only some of the keys.
            request["sort_order"] = self.random.choice(["ASCEND", "DESCEND"] + ["NONE"] * ("limit" not in request))
        for name in ("min_mod", "max_mod", "min_create", "max_create"):
            if self.chance(0.07): request[name + "_revision"] = self.some_revision()
        return request

    def put(self):
        request = {"key": self.key(), **self.flags(0.4, "prev_kv"), **self.flags(0.06, "ignore_value", "ignore_lease")}
        if self.chance(0.1 if "ignore_value" in request else 1): request["value"] = self.random.choice(VALUES)
        if self.chance(0.25 if self.leases else 0.02): request["lease"] = self.lease()
        return request

    def delete(self): return {**self.span(0.25), **self.flags(0.5, "prev_kv")}

    def compare(self):
        target = self.random.choice(["VERSION", "CREATE", "MOD", "VALUE", "LEASE"])
        name, value = {
            "VERSION": ("version", self.random.randint(0, 3)), "VALUE": ("value", self.random.choice(VALUES)),
            "CREATE": ("create_revision", self.random.choice([0, self.some_revision()])),
            "MOD": ("mod_revision", self.random.choice([0, self.some_revision()])),
            "LEASE": ("lease", self.random.choice([0, self.lease()]))}[target]
        results = ["EQUAL", "NOT_EQUAL"] + ["GREATER", "LESS"] * (target != "LEASE" or value == 0)
        operand = {name: value} if self.chance(0.95) else {}
        return {**self.span(0.25), "target": target, "result": self.random.choice(results), **operand}

    def txn(self, depth=0):
        makers = [("range", self.range), ("put", self.put)] * 3 + [("delete_range", self.delete)] * 2
        makers += [("txn", lambda: self.txn(depth + 1))] * (depth < 2)

        def ops():
            return [{"request_" + name: make()} for name, make in self.random.choices(makers, k=self.random.randint(0, 3))]
        request = {"compare": [self.compare() for _ in range(self.random.choice([0, 1, 1, 1, 2]))]}
        request.update(success=ops(), failure=ops())
        if depth == 0 and self.chance(0.01):
            request["failure"] = [{"request_range": {"key": b"a"}}] * self.random.randint(126, 129)
        return self.txn(depth) if depth == 0 and has_hidden_overlap(request) else request

    def grant(self):
        self.serial += 1
        number = self.serial if self.chance(0.5) else self.random.randint(1, 5)
        seconds = self.random.choice([600, 3600, 9_000_000_000, 9_000_000_001])
        if "error" not in self.call("LeaseGrant", {"ID": number, "TTL": seconds}):
            self.leases.append(number)

    def revoke(self, number):
        if "error" not in self.call("LeaseRevoke", {"ID": number}):
            self.leases.remove(number)

    def compact(self):
        for number in list(self.watches):  # A watch that is behind may be cancelled or not.
            self.check(number)
        revision = self.some_revision()
        if "error" not in self.call("Compact", {"revision": revision, "physical": True}):
            self.compacted = revision

    def watch(self):
        self.serial += 1
        number, request = self.serial, {**self.span(0.7), **self.flags(0.5, "prev_kv")}
        if self.chance(0.6): request["start_revision"] = self.some_revision()
        if self.chance(0.3): request["filters"] = [self.random.choice(["NOPUT", "NODELETE"])]
        self.watches[number] = request
        user = self.caller()
        if self.both("Watch", request, lambda side: side.open(number, request, user), user).get("canceled"):
            self.close(number)
        elif len(self.watches) > 4:
            oldest = min(self.watches)
            self.check(oldest)
            self.close(oldest)

    def check(self, number):
        """Causes a last event for a watch, and compares all that it has reported."""
        request = self.watches[number]
        key = request["key"] or b"\0"
        self.call("Put", {"key": key}, "root")
        self.call("DeleteRange", {"key": key}, "root")
        if request.get("filters") == ["NODELETE"]:
            self.call("Put", {"key": key}, "root")
        seen = self.both("Events", request, lambda side: side.events(number, self.revision, self.compacted))
        self.tally["events compared"] += len(seen)
        if seen and "canceled" in seen[-1]:
            self.tally["watch cancelled: " + seen[-1].get("cancel_reason", "compacted")] += 1
            self.close(number)

    def close(self, number):
        if self.watches.pop(number, None) is not None:
            for side in self.sides:
                side.close(number)

    def progress(self):
        """A progress reply must not overtake events. `Side.events` notices if one does."""
        for side in self.sides:
            for client in side.clients.values():
                if getattr(client, "stream", None):
                    client.ask_for_progress()

    def expire(self):
        """A lease ends no earlier than its time, and deletes its keys in one revision."""
        start = time.monotonic()
        self.call("LeaseGrant", {"ID": 99, "TTL": 3}, "root")
        for key in self.random.sample(KEYS, 3):
            self.call("Put", {"key": key, "lease": 99}, "root")
        ends = {}
        while len(ends) < 2 and time.monotonic() < start + 15:
            time.sleep(0.05)
            for side in self.sides:
                if side not in ends and not side.call("Range", {"key": key}).get("count"):
                    ends[side] = time.monotonic() - start
        self.both("Expiry", {}, lambda side: "never" if side not in ends else "early" if ends[side] < 3 else "in time")
        self.call("LeaseKeepAlive", {"ID": 99})

    def prepare(self):
        """Returns the actions of the run, each with its weight."""
        return [
            (24, lambda: self.call("Put", self.put())), (24, lambda: self.call("Range", self.range())),
            (5, lambda: self.call("DeleteRange", self.delete())), (28, lambda: self.call("Txn", self.txn())),
            (1, self.compact), (3, self.watch), (2, self.progress), (3, self.grant),
            (2, lambda: self.revoke(self.lease())), (1, lambda: self.call("LeaseKeepAlive", {"ID": self.lease()})),
            (2, lambda: self.call("LeaseTimeToLive", {"ID": self.lease(), **self.flags(0.8, "keys")})),
            (1, lambda: self.call("LeaseLeases", {}))]

    def run(self, steps, with_expiry):
        try:
            actions = self.prepare()
            for _ in range(steps):
                self.random.choices(actions, [weight for weight, _ in actions])[0][1]()
            if with_expiry:
                self.expire()
            for number in list(self.watches):
                self.check(number)
            self.call("Range", {"key": b"\0", "range_end": b"\0"}, "root")
        finally:
            for number in list(self.watches):
                self.close(number)
            for side in self.sides:
                side.clean_up()


USERS, ROLES, PASSWORDS = ["ann", "bob", "zoë"], ["one", "two", "three"], ["secret", "pässword"]
NO_RIGHT = "permission denied|user name is empty|invalid auth token"


class RunWithUsers(Run):
    """Root always has a valid token. The others keep theirs until their next login, also if it has ended."""

    def caller(self): return self.random.choice(USERS * 6 + ["root"] * 4 + ["no token", "bad token"])
    def name(self, usual): return self.random.choice(usual * 4 + ["root", "root", "other", ""])

    def span(self, probability):
        # Whether etcd allows a range without keys depends on the shape of its tree of grants.
        span = super().span(probability)
        return self.span(probability) if b"\0" < span.get("range_end", b"") <= span["key"] else span

    def permission(self, role):
        # A role has one range for each first key: with more, etcd may add a second grant where it should replace one.
        span = super().span(0.8)
        span = self.spans.setdefault((role, span["key"]), span)
        return {**span, "permType": self.random.choice(["READ", "WRITE", "READWRITE", "READWRITE"])}

    def log_in(self, name):
        self.call("Authenticate", {"name": name, "password": self.passwords.get(name, "none")}, "no token")

    def change(self, method, request, user="root"):
        if "error" in self.call(method, request, user):
            return
        if "password" in request:
            self.passwords[request["name"]] = request["password"]
        for name in ["root"] + USERS if method == "AuthEnable" else [request["name"]] if "password" in request else []:
            if name == "root" or self.chance(0.8):
                self.log_in(name)

    def enable(self):
        """The first two attempts may be too early."""
        self.change("AuthEnable", {})
        self.change("UserAdd", {"name": "root", "password": PASSWORDS[0]})
        self.change("AuthEnable", {})
        self.change("UserGrantRole", {"user": "root", "role": "root"})
        self.change("AuthEnable", {})

    def manage(self):
        for number in list(self.watches):  # A watch outlives its right in etcd, but not in raftd.
            self.check(number)
            self.close(number)
        is_disabled = self.chance(0.08) and "error" not in self.call("AuthDisable", {}, self.manager())
        for _ in range(6):
            self.change_something()
        if is_disabled:
            self.call("Txn", self.txn())
            self.enable()
        self.log_in(self.random.choice(USERS))
        self.call("AuthStatus", {}, "root")

    def manager(self): return "root" if self.chance(0.8) else self.caller()

    def change_something(self):
        name, role, password = self.name(USERS), self.name(ROLES), self.random.choice(PASSWORDS)
        permission = self.permission(role)
        span = {field: value for field, value in permission.items() if field != "permType"}
        options = self.flags(0 if name == "root" else 0.2, "no_password")
        changes = [
            (4, "UserAdd", {"name": name, "password": password, "options": options}), (1, "UserDelete", {"name": name}),
            (1, "UserChangePassword", {"name": name, "password": password}), (1, "AuthEnable", {}),
            (2, "Authenticate", {"name": name, "password": password}),
            (6, "UserGrantRole", {"user": name, "role": role}), (3, "UserRevokeRole", {"name": name, "role": role}),
            (4, "RoleAdd", {"name": role}), (1, "RoleDelete", {"role": role}),
            (9, "RoleGrantPermission", {"name": role, "perm": permission if self.chance(0.97) else None}),
            (4, "RoleRevokePermission", {"role": role, **span})]
        _, method, request = self.random.choices(changes, [change[0] for change in changes])[0]
        self.change(method, request, self.manager())

    def inspect(self):
        calls = [("UserGet", {"name": self.name(USERS) or "other"}), ("RoleGet", {"role": self.name(ROLES)})] * 3
        calls += [(method, {}) for method in ("UserList", "RoleList", "AuthStatus", "Status", "MemberList", "Alarm")]
        method, request = self.random.choice(calls)
        # Any user may ask for these in etcd 3.7, but only root in some earlier releases.
        is_for_root = self.etcd_version and self.etcd_version < [3, 7] and method in ("AuthStatus", "Status")
        self.call(method, request, *["root"] * bool(is_for_root))

    def prepare(self):
        self.spans, self.passwords = {}, {}
        for role in ROLES:
            self.change("RoleAdd", {"name": role})
            for _ in range(3):
                self.change("RoleGrantPermission", {"name": role, "perm": self.permission(role)})
        for name in USERS:
            self.change("UserAdd", {"name": name, "password": PASSWORDS[0]})
            for role in self.random.sample(ROLES, 2):
                self.change("UserGrantRole", {"user": name, "role": role})
        self.enable()
        return super().prepare() + [(3, self.manage), (8, self.inspect)]


def is_unchecked(version, method, request):
    """Whether this release of etcd may serve a request without the right. Only model.py can judge such a refusal."""
    if method == "Watch":  # Of a range with an open end, etcd checks only the first key.
        return request.get("range_end") == b"\0"
    if method == "Txn" and "'key'" not in str(request):  # Without a key, etcd does not ask for a user.
        return True
    if version[:2] == [3, 5] and version[2] >= 30:
        return False
    if method == "Txn":
        return any("request_txn" in op or {"prev_kv", "lease"} & set(op.get("request_put", {}))
                   for op in request["success"] + request["failure"])
    return method.startswith("Lease") or method in ("Compact", "Status", "MemberList", "Alarm")


def has_hidden_overlap(txn):
    """Whether a put meets a delete in a way that etcd does not always refuse: in nested parts, or with an open end."""
    def writes(txn, depth):
        for op in txn["success"] + txn["failure"]:
            for name, request in op.items():
                yield from writes(request, depth + 1) if name == "request_txn" else [(name, request, depth)]
    everything = list(writes(txn, 0))
    for name, delete, depth in everything:
        for other, put, put_depth in everything if name == "request_delete_range" else []:
            end = delete.get("range_end") or delete["key"] + b"\0"
            if other == "request_put" and (end <= delete["key"] or end == b"\0" or depth and put_depth):
                if end <= delete["key"] or end == b"\0" or delete["key"] <= put["key"] < end:
                    return True
    return False


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("endpoints", nargs=2)
    parser.add_argument("--seed", type=int, default=1, help="the seed of the first run")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--steps", type=int, default=500, help="requests in each run")
    parser.add_argument("--etcd", action="store_true",
                        help="A is etcd: do not send it what B has refused for a right that etcd is known not to check")
    parser.add_argument("--verbose", action="store_true", help="count the requests by their outcome")
    options, tally = parser.parse_args(), collections.Counter()
    for seed in range(options.seed, options.seed + options.runs):
        try:
            (RunWithUsers if seed % 2 else Run)(options, seed, tally).run(options.steps, with_expiry=seed % 5 == 0)
        except AssertionError as difference:
            sys.exit(f"DIFFERENCE with --seed {seed} {difference}")
    for label, count in sorted(tally.items()) if options.verbose else []:
        print(f"{count:7} {label}")
    events, kept = tally.pop("events compared", 0), tally.pop("kept from etcd", 0)
    print(f"no difference in {sum(tally.values())} answers and {events} events" + f"; {kept} refusals not compared" * bool(kept))


if __name__ == "__main__":
    main()
