"""The messages and calls of etcd's API v3, and a small client for each of its two formats."""
import base64, collections, http.client, json, queue, socket, threading

# The messages. A field is name=number:type. Types: i int64, u uint64, w uint32, b bool, y bytes, s string, a message,
# or the values of an enum from 0 on. A final * marks a repeated field, and ! a member of a oneof.
SCHEMA = """
Header cluster_id=1:u member_id=2:u revision=3:i raft_term=4:u
KeyValue key=1:y create_revision=2:i mod_revision=3:i version=4:i value=5:y lease=6:i
Event type=1:PUT|DELETE kv=2:KeyValue prev_kv=3:KeyValue
Empty
OnlyHeader header=1:Header
Range key=1:y range_end=2:y limit=3:i revision=4:i sort_order=5:NONE|ASCEND|DESCEND
  sort_target=6:KEY|VERSION|CREATE|MOD|VALUE serializable=7:b keys_only=8:b count_only=9:b min_mod_revision=10:i
  max_mod_revision=11:i min_create_revision=12:i max_create_revision=13:i
RangeReply header=1:Header kvs=2:KeyValue* more=3:b count=4:i
RangePart range_response=1:RangeReply
Put key=1:y value=2:y lease=3:i prev_kv=4:b ignore_value=5:b ignore_lease=6:b
PutReply header=1:Header prev_kv=2:KeyValue
Delete key=1:y range_end=2:y prev_kv=3:b
DeleteReply header=1:Header deleted=2:i prev_kvs=3:KeyValue*
Compare result=1:EQUAL|GREATER|LESS|NOT_EQUAL target=2:VERSION|CREATE|MOD|VALUE|LEASE key=3:y version=4:i!
  create_revision=5:i! mod_revision=6:i! value=7:y! lease=8:i! range_end=64:y
Op request_range=1:Range! request_put=2:Put! request_delete_range=3:Delete! request_txn=4:Txn!
OpReply response_range=1:RangeReply! response_put=2:PutReply! response_delete_range=3:DeleteReply!
  response_txn=4:TxnReply!
Txn compare=1:Compare* success=2:Op* failure=3:Op*
TxnReply header=1:Header succeeded=2:b responses=3:OpReply*
Compact revision=1:i physical=2:b
Watch create_request=1:WatchCreate! cancel_request=2:WatchCancel! progress_request=3:Empty!
WatchCreate key=1:y range_end=2:y start_revision=3:i progress_notify=4:b filters=5:NOPUT|NODELETE* prev_kv=6:b
  watch_id=7:i fragment=8:b
WatchCancel watch_id=1:i
WatchReply header=1:Header watch_id=2:i created=3:b canceled=4:b compact_revision=5:i cancel_reason=6:s fragment=7:b
  events=11:Event*
Grant TTL=1:i ID=2:i
GrantReply header=1:Header ID=2:i TTL=3:i error=4:s
LeaseID ID=1:i
KeepAliveReply header=1:Header ID=2:i TTL=3:i
TimeToLive ID=1:i keys=2:b
TimeToLiveReply header=1:Header ID=2:i TTL=3:i grantedTTL=4:i keys=5:y*
LeasesReply header=1:Header leases=2:LeaseID*
Member ID=1:u name=2:s peerURLs=3:s* clientURLs=4:s* isLearner=5:b
MemberList linearizable=1:b
MemberListReply header=1:Header members=2:Member*
StatusReply header=1:Header version=2:s dbSize=3:i leader=4:u raftIndex=5:u raftTerm=6:u raftAppliedIndex=7:u
  errors=8:s* dbSizeInUse=9:i isLearner=10:b storageVersion=11:s dbSizeQuota=12:i downgradeInfo=13:Empty
Alarm action=1:GET|ACTIVATE|DEACTIVATE memberID=2:u alarm=3:NONE|NOSPACE|CORRUPT
AlarmMember memberID=1:u alarm=2:NONE|NOSPACE|CORRUPT
AlarmReply header=1:Header alarms=2:AlarmMember*
HashKV revision=1:i
HashKVReply header=1:Header hash=2:w compact_revision=3:i hash_revision=4:i
SnapshotPart header=1:Header remaining_bytes=2:u blob=3:y version=4:s
MoveLeader targetID=1:u
AuthStatusReply header=1:Header enabled=2:b authRevision=3:u
Login name=1:s password=2:s
LoginReply header=1:Header token=2:s
UserOptions no_password=1:b
UserAdd name=1:s password=2:s options=3:UserOptions hashedPassword=4:s
NewPassword name=1:s password=2:s hashedPassword=3:s
Name name=1:s
Role role=1:s
GrantRole user=1:s role=2:s
RevokeRole name=1:s role=2:s
Permission permType=1:READ|WRITE|READWRITE key=2:y range_end=3:y
GrantPermission name=1:s perm=2:Permission
RevokePermission role=1:s key=2:y range_end=3:y
UsersReply header=1:Header users=2:s*
RolesReply header=1:Header roles=2:s*
RoleReply header=1:Header perm=2:Permission*
Lock name=1:y lease=2:i
LockReply header=1:Header key=2:y
Unlock key=1:y
LeaderKey name=1:y key=2:y rev=3:i lease=4:i
Campaign name=1:y lease=2:i value=3:y
CampaignReply header=1:Header leader=2:LeaderKey
Proclaim leader=1:LeaderKey value=2:y
Resign leader=1:LeaderKey
Leader name=1:y
LeaderReply header=1:Header kv=2:KeyValue
"""
# The calls: gRPC path, JSON path below /v3/, request, reply. A final + marks a stream.
CALLS = """
etcdserverpb.KV/Range kv/range Range RangeReply
etcdserverpb.KV/RangeStream - Range RangePart+
etcdserverpb.KV/Put kv/put Put PutReply
etcdserverpb.KV/DeleteRange kv/deleterange Delete DeleteReply
etcdserverpb.KV/Txn kv/txn Txn TxnReply
etcdserverpb.KV/Compact kv/compaction Compact OnlyHeader
etcdserverpb.Watch/Watch watch Watch+ WatchReply+
etcdserverpb.Lease/LeaseGrant lease/grant Grant GrantReply
etcdserverpb.Lease/LeaseRevoke lease/revoke LeaseID OnlyHeader
etcdserverpb.Lease/LeaseKeepAlive lease/keepalive LeaseID+ KeepAliveReply+
etcdserverpb.Lease/LeaseTimeToLive lease/timetolive TimeToLive TimeToLiveReply
etcdserverpb.Lease/LeaseLeases lease/leases Empty LeasesReply
etcdserverpb.Cluster/MemberList cluster/member/list MemberList MemberListReply
etcdserverpb.Maintenance/Status maintenance/status Empty StatusReply
etcdserverpb.Maintenance/Alarm maintenance/alarm Alarm AlarmReply
etcdserverpb.Maintenance/Defragment maintenance/defragment Empty OnlyHeader
etcdserverpb.Maintenance/HashKV maintenance/hashkv HashKV HashKVReply
etcdserverpb.Maintenance/Snapshot maintenance/snapshot Empty SnapshotPart+
etcdserverpb.Maintenance/MoveLeader maintenance/transfer-leadership MoveLeader OnlyHeader
etcdserverpb.Auth/AuthStatus auth/status Empty AuthStatusReply
etcdserverpb.Auth/Authenticate auth/authenticate Login LoginReply
etcdserverpb.Auth/AuthEnable auth/enable Empty OnlyHeader
etcdserverpb.Auth/AuthDisable auth/disable Empty OnlyHeader
etcdserverpb.Auth/UserAdd auth/user/add UserAdd OnlyHeader
etcdserverpb.Auth/UserGet auth/user/get Name RolesReply
etcdserverpb.Auth/UserList auth/user/list Empty UsersReply
etcdserverpb.Auth/UserDelete auth/user/delete Name OnlyHeader
etcdserverpb.Auth/UserChangePassword auth/user/changepw NewPassword OnlyHeader
etcdserverpb.Auth/UserGrantRole auth/user/grant GrantRole OnlyHeader
etcdserverpb.Auth/UserRevokeRole auth/user/revoke RevokeRole OnlyHeader
etcdserverpb.Auth/RoleAdd auth/role/add Name OnlyHeader
etcdserverpb.Auth/RoleGet auth/role/get Role RoleReply
etcdserverpb.Auth/RoleList auth/role/list Empty RolesReply
etcdserverpb.Auth/RoleDelete auth/role/delete Role OnlyHeader
etcdserverpb.Auth/RoleGrantPermission auth/role/grant GrantPermission OnlyHeader
etcdserverpb.Auth/RoleRevokePermission auth/role/revoke RevokePermission OnlyHeader
v3lockpb.Lock/Lock lock/lock Lock LockReply
v3lockpb.Lock/Unlock lock/unlock Unlock OnlyHeader
v3electionpb.Election/Campaign election/campaign Campaign CampaignReply
v3electionpb.Election/Proclaim election/proclaim Proclaim OnlyHeader
v3electionpb.Election/Resign election/resign Resign OnlyHeader
v3electionpb.Election/Leader election/leader Leader LeaderReply
v3electionpb.Election/Observe election/observe Leader LeaderReply+
"""
Field = collections.namedtuple("Field", "name number type enum repeated oneof")
Call = collections.namedtuple("Call", "path url request reply takes_stream gives_stream")
FIELDS, METHODS = {}, {}
for line in SCHEMA.replace("\n  ", " ").strip().splitlines():
    message, *words = line.split()
    FIELDS[message] = {}
    for word in words:
        name, rest = word.split("=")
        number, kind = rest.rstrip("*!").split(":")
        enum = kind.split("|") if "|" in kind else None
        FIELDS[message][name] = Field(name, int(number), kind, enum, word[-1] == "*", word[-1] == "!")
for line in CALLS.strip().splitlines():
    path, url, request, reply = line.split()
    METHODS[path.split("/")[1]] = Call(
        "/" + path, "/v3/" + url, request.rstrip("+"), reply.rstrip("+"), "+" in request, "+" in reply)


class Refused(Exception):
    """The server's error: the gRPC code and the text."""


# MARK: Formats. A message is a dict without the fields that have their default value.

def present(kind, message):
    for name, value in message.items():
        field = FIELDS[kind][name]
        is_default = not value or bool(field.enum) and value == field.enum[0]
        if value is not None and (not is_default or field.oneof or isinstance(value, dict)):
            yield field, value if field.repeated else [value]


def varint(number):
    number &= 2**64 - 1
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def read_varint(data, at):
    number = shift = 0
    while True:
        number, shift, at = number | (data[at] & 127) << shift, shift + 7, at + 1
        if data[at - 1] < 128:
            return number, at


def encode(kind, message):
    parts = []
    for field, values in present(kind, message):
        for value in values:
            if field.enum or field.type in ("i", "u", "w", "b"):
                parts += [varint(field.number << 3), varint(field.enum.index(value) if field.enum else int(value))]
            else:
                body = value if field.type == "y" else value.encode() if field.type == "s" else encode(field.type, value)
                parts += [varint(field.number << 3 | 2), varint(len(body)), body]
    return b"".join(parts)


def decode(kind, data):
    message, at, fields = {}, 0, {field.number: field for field in FIELDS[kind].values()}
    while at < len(data):
        tag, at = read_varint(data, at)
        value, at = read_varint(data, at)
        if tag & 7 == 2:
            value, at = bytes(data[at:at + value]), at + value
        field = fields.get(tag >> 3)
        if not field:
            continue
        if field.enum:  # Repeated values may be packed.
            values = [field.enum[number] for number in (value if tag & 7 == 2 else [value])]
        elif field.type in FIELDS:
            values = [decode(field.type, value)]
        else:
            convert = {"i": lambda n: n - (n >> 63 << 64), "b": bool, "s": bytes.decode}
            values = [convert.get(field.type, lambda same: same)(value)]
        message[field.name] = message.get(field.name, []) + values if field.repeated else values[0]
    return {field.name: message[field.name] for field, _ in present(kind, message)}


def to_json(kind, message):
    result = {}
    for field, values in present(kind, message):
        if field.type in FIELDS:
            values = [to_json(field.type, value) for value in values]
        elif field.type in ("i", "u", "y"):
            values = [base64.b64encode(value).decode() if field.type == "y" else str(value) for value in values]
        result[field.name] = values if field.repeated else values[0]
    return result


def from_json(kind, source):
    message = {}
    for name, values in source.items():
        field = FIELDS[kind].get(name)
        if not field or values is None:
            continue
        values = values if field.repeated else [values]
        if field.type in FIELDS:
            values = [from_json(field.type, value) for value in values]
        elif field.enum:
            values = [field.enum[value] if isinstance(value, int) else value for value in values]
        elif field.type in ("i", "u", "y"):
            values = [base64.b64decode(value) if field.type == "y" else int(value) for value in values]
        message[name] = values if field.repeated else values[0]
    return {field.name: message[field.name] for field, _ in present(kind, message)}


# MARK: Clients. `watch` returns a function that ends the watch; each reply goes to `replies`.

class JSONClient:
    STATUS = {2: 500, 3: 400, 4: 504, 5: 404, 7: 403, 8: 429, 9: 400, 11: 400, 12: 501, 14: 503, 16: 401}

    def __init__(self, address, timeout=20, tls=None, token=None):
        self.address = address
        self.headers = {"Authorization": token} if token else {}
        self.connection = (http.client.HTTPSConnection(address, timeout=timeout, context=tls) if tls
                           else http.client.HTTPConnection(address, timeout=timeout))

    @staticmethod
    def read(kind, source):
        message = from_json(kind, source)
        # Clients rely on the exact form: names, numbers as strings, and no default values.
        return message if to_json(kind, message) == source else {"unusual JSON": source, **message}

    def call(self, method, request):
        call = METHODS[method]
        try:
            self.connection.request("POST", call.url, json.dumps(to_json(call.request, request)), self.headers)
            response = self.connection.getresponse()
            body = json.loads(response.read())
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            raise Refused(14, f"no answer from {self.address}: {error!r}") from None
        if "error" in body and "code" not in body:  # The error of a stream.
            raise Refused(body["error"].get("code") or body["error"].get("grpc_code", 2), body["error"]["message"])
        if response.status != 200:
            note = "" if self.STATUS.get(body["code"]) == response.status else f" (HTTP {response.status})"
            raise Refused(body["code"], body["message"] + note)
        return self.read(call.reply, body["result"] if call.gives_stream else body)

    def watch(self, request, replies):
        connection = http.client.HTTPConnection(self.address)
        connection.request("POST", "/v3/watch", json.dumps(to_json("Watch", {"create_request": request})), self.headers)

        def receive():
            try:
                for line in connection.getresponse():
                    replies.put(self.read("WatchReply", json.loads(line)["result"]))
            except (OSError, http.client.HTTPException, ValueError, KeyError):
                pass  # The reader of `replies` notices what is missing.
            connection.close()
        threading.Thread(target=receive, daemon=True).start()
        return lambda: connection.sock and connection.sock.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.connection.close()


class GRPCClient:
    """All watches share one stream, as in the Go client."""

    def __init__(self, address, timeout=20, token=None):
        import grpc  # Debian: python3-grpcio
        options = {"enable_http_proxy": 0, "use_local_subchannel_pool": 1, "initial_reconnect_backoff_ms": 100,
                   "max_reconnect_backoff_ms": 200, "max_receive_message_length": 32 << 20}
        self.channel = grpc.insecure_channel(address, [("grpc." + name, value) for name, value in options.items()])
        self.grpc, self.timeout, self.stream = grpc, timeout, None
        self.metadata = [("token", token)] if token else []
        self.requests, self.waiting, self.watches = queue.Queue(), collections.deque(), {}

    def call(self, method, request):
        call = METHODS[method]
        data = encode(call.request, request)
        try:
            if call.takes_stream:
                replies = self.channel.stream_stream(call.path)(iter([data]), self.timeout, self.metadata)
                return decode(call.reply, list(replies)[0])
            return decode(call.reply, self.channel.unary_unary(call.path)(data, self.timeout, self.metadata))
        except self.grpc.RpcError as error:
            raise Refused(error.code().value[0], error.details()) from None

    def receive(self, stream):
        try:
            for data in stream:
                reply = decode("WatchReply", data)
                number = reply.get("watch_id", 0)
                if reply.get("created"):
                    self.watches[number] = self.waiting.popleft()
                elif number == -1:
                    for replies in list(self.watches.values()):
                        replies.put(reply)
                    continue
                self.watches[number].put(reply)
        except self.grpc.RpcError:
            pass

    def watch(self, request, replies):
        if not self.stream:
            requests = iter(self.requests.get, None)
            self.stream = self.channel.stream_stream(METHODS["Watch"].path)(requests, metadata=self.metadata)
            threading.Thread(target=self.receive, args=[self.stream], daemon=True).start()
        self.waiting.append(replies)
        self.requests.put(encode("Watch", {"create_request": request}))

        def cancel():
            for number in [number for number, other in list(self.watches.items()) if other is replies and number >= 0]:
                self.requests.put(encode("Watch", {"cancel_request": {"watch_id": number}}))
        return cancel

    def ask_for_progress(self):
        self.requests.put(encode("Watch", {"progress_request": {}}))

    def close(self):
        self.requests.put(None)
        self.channel.close()


def connect(endpoint, timeout=20, token=None):
    scheme, address = endpoint.split("://")
    return {"http": JSONClient, "grpc": GRPCClient}[scheme](address, timeout, token=token)
