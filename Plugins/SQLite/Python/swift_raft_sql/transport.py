"""HTTP requests to the members of a cluster."""
import contextlib
import http.client
import json
import selectors
import ssl
import urllib.parse

from turso_serverless import ProgrammingError

from . import entries
from .errors import make_error


class Transport:
    """One persistent HTTP connection, to one member at a time. It never sends a request twice."""

    def __init__(self, url, *, auth_token, ca_file, cert_file, key_file, connect_timeout):
        scheme, _, members = url.partition("://")
        self._members = [_parse_member(member) for member in members.rstrip("/").split(",")]
        if scheme not in ("http", "https") or None in self._members:
            # The message does not quote the URL, which may have a token in it.
            raise ProgrammingError("the URL must be http://HOST:PORT or https://HOST:PORT, and may add ,HOST:PORT")
        if scheme == "http" and (ca_file or cert_file or key_file):
            raise ProgrammingError("ca_file, cert_file and key_file need TLS: use https://, or tls=true in SQLAlchemy")
        self._tls = _make_tls_context(ca_file, cert_file, key_file) if scheme == "https" else None
        self._headers = {"Content-Type": "application/json"}
        if auth_token:
            if not (auth_token.isascii() and auth_token.isprintable()):
                raise ProgrammingError("auth_token must be printable ASCII, without a line break")
            self._headers["Authorization"] = f"Bearer {auth_token}"
        self.connect_timeout = connect_timeout
        self._http = None

    def post(self, body, timeout):
        """Sends the bytes of a pipeline request, and returns the JSON of the response.

        Raises `OutcomeUnknown` if the request may have run. After any other error it has not.
        """
        return self._post("/v3/pipeline", body, timeout, lambda response: json.loads(response.read()))

    def post_cursor(self, body, timeout):
        """Sends the bytes of a cursor request as `post` does, and returns what `entries.receive` does."""
        return self._post("/v3/cursor", body, timeout, lambda response: entries.receive(response.read))

    def _post(self, path, body, timeout, receive):
        self._connect()
        code = None
        try:
            self._http.sock.settimeout(timeout)
            self._http.request("POST", path, body, self._headers)
            response = self._http.getresponse()
            with contextlib.suppress(ValueError, LookupError, TypeError):
                if response.status == 200:
                    return receive(response)
                document = json.loads(response.read())
                code, message = document["code"], document["message"]
        except (OSError, http.client.HTTPException) as error:
            self.close()
            raise make_error("OUTCOME_UNKNOWN", f"no response from {self._name}: {error!r}") from error
        if not isinstance(code, str):
            # A proxy has answered, perhaps after it had passed the request on.
            code = "HTTP_ERROR" if 300 <= response.status < 500 else "OUTCOME_UNKNOWN"
            message = "the response is not Hrana"
        raise make_error(code, f"status {response.status} from {self._name}: {message}")

    def use_next_member(self):
        self.close()
        self._members.append(self._members.pop(0))

    def close(self):
        if self._http:
            self._http.close()
            self._http = None

    @property
    def _name(self):
        return self._members[0].netloc

    def _connect(self):
        # A request on a connection that the peer has closed would have an unknown outcome, so look first.
        if self._http and self._http.sock and not _is_readable(self._http.sock):
            return
        self.close()
        if self._tls:
            self._http = http.client.HTTPSConnection(self._name, timeout=self.connect_timeout, context=self._tls)
        else:
            self._http = http.client.HTTPConnection(self._name, timeout=self.connect_timeout)
        try:
            self._http.connect()
        except OSError as error:
            self.close()
            code = "TLS_FAILED" if isinstance(error, ssl.SSLCertVerificationError) else "CONNECTION_FAILED"
            raise make_error(code, f"cannot connect to {self._name}: {error}") from error


def _parse_member(text):
    """Returns the parts of HOST or HOST:PORT; None for any other text."""
    try:
        parts = urllib.parse.urlsplit(f"//{text}")
        is_valid = parts.hostname and parts.port != 0 and parts.netloc == text and not {"@", " "} & set(text)
    except ValueError:
        return None
    return parts if is_valid else None


def _make_tls_context(ca_file, cert_file, key_file):
    try:
        context = ssl.create_default_context(cafile=ca_file)
        if cert_file:
            context.load_cert_chain(cert_file, key_file)
    except OSError as error:
        files = ", ".join(str(file) for file in (ca_file, cert_file, key_file) if file)
        raise ProgrammingError(f"cannot load the PEM files {files}: {error}") from error
    return context


def _is_readable(socket):
    with selectors.DefaultSelector() as selector:
        selector.register(socket, selectors.EVENT_READ)
        return bool(selector.select(0))
