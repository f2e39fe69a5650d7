"""A minimal client of Hrana, for checks that decide what each request contains."""
import http.client, json


class Failure(Exception):
    """The first error of a response, which is the one that libSQL's drivers raise."""

    def __init__(self, code, message):
        super().__init__(f"{code}: {message}")
        self.code = code


class Stream:
    def __init__(self, url, token=None):
        self.http = http.client.HTTPConnection(url.removeprefix("http://"), timeout=60)
        self.headers = {"Authorization": f"Bearer {token}"} if token else {}
        self.baton = None

    def send(self, *requests):
        """Returns the result of the first request. Never retries."""
        try:
            self.http.request("POST", "/v2/pipeline", json.dumps({"baton": self.baton, "requests": requests}).encode(), self.headers)
            response = self.http.getresponse()
            body = response.read()
        except (OSError, http.client.HTTPException) as error:
            self.http.close()
            raise Failure("OUTCOME_UNKNOWN", repr(error))
        if response.status != 200:
            raise Failure("OUTCOME_UNKNOWN", f"status {response.status}")
        reply = json.loads(body)
        self.baton = reply["baton"]
        if error := reply["results"][0].get("error"):
            raise Failure(error["code"], error["message"])
        return reply["results"][0]["response"]["result"]

    def execute(self, sql):
        return self.send({"type": "execute", "stmt": {"sql": sql}})

    def batch(self, *statements):
        """Sends a whole transaction as libSQL's `batch()` does, and returns the values of each statement as a flat list."""
        steps = [{"stmt": {"sql": "BEGIN IMMEDIATE", "want_rows": False}}]
        for previous, sql in enumerate([*statements, "COMMIT"]):
            steps.append({"stmt": {"sql": sql, "want_rows": sql != "COMMIT"}, "condition": {"type": "ok", "step": previous}})
        steps.append({"stmt": {"sql": "ROLLBACK", "want_rows": False},
                      "condition": {"type": "not", "cond": {"type": "ok", "step": len(steps) - 1}}})
        result = self.send({"type": "batch", "batch": {"steps": steps}}, {"type": "close"})
        if error := next(filter(None, result["step_errors"]), None):
            raise Failure(error["code"], error["message"])
        begin, *results, commit, rollback = result["step_results"]
        assert begin and commit and not rollback, result
        return [[cell.get("value") for row in each["rows"] for cell in row] for each in results]
