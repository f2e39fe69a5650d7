"""An HTTP proxy in front of a gateway, which loses chosen requests or their responses."""
import contextlib, http.client, http.server, socket

from lib.cluster import background


class LossyProxy(http.server.ThreadingHTTPServer):
    """Asks `choose_fault` what to do with the body of each request.

    None passes it on. "request" and "response" close the connection before and after the gateway has run the request.
    "silence" never answers, and "502" answers like a load balancer whose member has failed; both after it has run.
    "repeat" sends the request twice, and passes the second response on.
    """
    request_queue_size = 128

    def __init__(self, url, choose_fault=lambda body: None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.target = url.removeprefix("http://")
        self.choose_fault = choose_fault
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.connections = []
        background(self.serve_forever, 0.05)

    def close_connections(self):
        for connection in self.connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
        self.close_connections()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        self.server.connections.append(self.connection)
        self.gateway = http.client.HTTPConnection(self.server.target)
        with contextlib.closing(self.gateway), contextlib.suppress(OSError, http.client.HTTPException):
            super().handle()

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        fault = self.server.choose_fault(body.decode())
        if fault == "request":
            raise ConnectionAbortedError
        for _ in range(2 if fault == "repeat" else 1):
            self.gateway.request("POST", self.path, body, dict(self.headers))
            response = self.gateway.getresponse()
            status, content = response.status, response.read()
        if fault == "silence":
            self.rfile.read()
        if fault in ("response", "silence"):
            raise ConnectionAbortedError
        if fault == "502":
            status, content = 502, b"<h1>Bad Gateway</h1>"
        self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(content), content))
