"""A client for the end-to-end tests that need load."""
import collections, contextlib, http.client, itertools, json, socket, struct, threading, time

from .cluster import background, wait_until


def get(path, page):
    """Returns the body of an HTTP answer from a Unix socket if its status is 200, and otherwise None."""
    with contextlib.closing(http.client.HTTPConnection("localhost")) as client, contextlib.suppress(OSError):
        client.sock = socket.socket(socket.AF_UNIX)
        client.sock.settimeout(4)
        client.sock.connect(path)
        client.request("GET", page)
        answer = client.getresponse()
        return answer.read().decode() or "empty" if answer.status == 200 else None


def crc_of_byte(value):
    for _ in range(8):
        value = value >> 1 ^ 0x82F63B78 * (value & 1)
    return value


def frame(body, table=[crc_of_byte(byte) for byte in range(256)]):
    crc = 0xFFFFFFFF
    for byte in body:
        crc = table[(crc ^ byte) & 255] ^ crc >> 8
    return struct.pack("<II", len(body) + 4, crc ^ 0xFFFFFFFF) + body


def put(key, value):
    return struct.pack("<BBBH", 2, 1, 0, len(key)) + key + struct.pack("<I", len(value)) + value


class Connection:
    """Speaks the client protocol, because a process of raftctl for each write would be no load."""
    PROPOSE, QUERY, CALL, TRANSLATE, BYTES, REPLY, OUTPUT = 0x10, 0x11, 0x12, 0x18, 0x40, 0x42, 0x45
    OPEN_SESSION, PROPOSE_IN_SESSION, PROPOSE_WITH_KEY, ERROR, SESSION = 0x30, 0x31, 0x33, 0x41, 0x60

    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(30)
        self.socket.connect(path)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(frame(b"\1SRFC" + struct.pack("<HI", 1, 1 << 20)))
        self.read()

    def read(self):
        return self.input.read(int.from_bytes(self.input.read(4), "little"))[4:] or b"\0"

    def call(self, kind, request, expected):
        self.socket.sendall(frame(struct.pack("<BQ", kind, 1) + request))
        if (reply := self.read())[0] != expected:
            raise OSError(reply)
        return reply[9:]

    def propose(self, command):
        """Returns the index of a command, which is given as bytes or as JSON."""
        if not isinstance(command, bytes):
            command = self.call(self.TRANSLATE, b"\1" + json.dumps(command).encode(), self.BYTES)
        return int.from_bytes(self.call(self.PROPOSE, command, self.OUTPUT)[:8], "little")

    def query(self, query):
        """Returns the node's own answer to a linearizable query. Both are values of JSON."""
        encoded = self.call(self.TRANSLATE, b"\3" + json.dumps(query).encode(), self.BYTES)
        answer = self.call(self.QUERY, b"\3" + encoded, self.BYTES)
        return json.loads(self.call(self.TRANSLATE, b"\4" + answer, self.BYTES))


Write = collections.namedtuple("Write", "number index sent acknowledged")


@contextlib.contextmanager
def load(sockets, command):
    """Proposes `command(number)` at changing members, and yields the growing list of acknowledged writes."""
    writes, numbers, stop = [], itertools.count(1), threading.Event()

    def write():
        for path in itertools.cycle(sockets):
            with contextlib.suppress(OSError):
                connection = Connection(path)
                while not stop.wait(0.005):
                    number, sent = next(numbers), time.time()
                    writes.append(Write(number, connection.propose(command(number)), sent, time.time()))
            if stop.wait(0.05):
                return

    threads = [background(write) for _ in range(2)]
    try:
        wait_until("writes are acknowledged", lambda: len(writes) > 5, pause=0.05)
        yield writes
    finally:
        stop.set()
    for thread in threads:
        thread.join()
