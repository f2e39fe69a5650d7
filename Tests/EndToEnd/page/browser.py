"""Drives headless Chromium through its DevTools protocol, on a pipe."""
import base64, fcntl, itertools, json, os, queue, subprocess, threading


class Browser:
    """One tab. It records the addresses that it requests, and the errors and dialogs that it shows."""

    def __init__(self, directory):
        self.requests, self.errors = [], []
        self.ids, self.replies, self.session = itertools.count(1), queue.Queue(), None
        (their_input, self.output), (self.input, their_output) = os.pipe(), os.pipe()

        def pass_pipes():  # Chromium expects them as the descriptors 3 and 4.
            for target, source in enumerate([fcntl.fcntl(end, fcntl.F_DUPFD, 5) for end in (their_input, their_output)], 3):
                os.dup2(source, target)

        # The sandbox does not start as root. The browser only opens the page of our own nodes.
        self.process = subprocess.Popen(
            ["chromium", "--headless", "--remote-debugging-pipe", "--no-sandbox", "--disable-gpu", "--no-proxy-server",
             "--disable-dev-shm-usage", "--disable-background-networking", "--disable-component-update", "--hide-scrollbars",
             "--disable-lcd-text", "--font-render-hinting=none", f"--user-data-dir={directory}/profile"],
            preexec_fn=pass_pipes, close_fds=False, stdout=subprocess.DEVNULL, stderr=open(f"{directory}/chromium.log", "w"))
        os.close(their_input)
        os.close(their_output)
        threading.Thread(target=self.receive, daemon=True).start()
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        for domain in ["Page", "Runtime", "Log", "Network"]:
            self.call(f"{domain}.enable")
        self.call("Emulation.setFocusEmulationEnabled", enabled=True)

    def close(self):
        os.close(self.output)  # Chromium ends when its pipe does.
        self.process.wait(60)

    def receive(self):
        rest = b""
        while data := os.read(self.input, 1 << 20):
            *messages, rest = (rest + data).split(b"\0")
            for message in map(json.loads, messages):
                method, details = message.get("method"), message.get("params")
                if "id" in message:
                    self.replies.put(message)
                elif method == "Network.requestWillBeSent":
                    self.requests.append(details["request"]["url"])
                elif method == "Log.entryAdded" and details["entry"]["level"] in ("warning", "error"):
                    self.errors.append(details["entry"]["text"])
                elif method in ("Runtime.exceptionThrown", "Runtime.consoleAPICalled", "Page.javascriptDialogOpening"):
                    self.errors.append(json.dumps(details))
        self.replies.put({"error": "Chromium has ended: see chromium.log"})

    def call(self, method, **parameters):
        message = {"id": next(self.ids), "method": method, "params": parameters}
        os.write(self.output, json.dumps(message | ({"sessionId": self.session} if self.session else {})).encode() + b"\0")
        reply = self.replies.get(timeout=120)
        if "error" in reply:
            raise RuntimeError(f"{method}: {reply['error']}")
        return reply["result"]

    def evaluate(self, expression):
        reply = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        if "exceptionDetails" in reply:
            raise RuntimeError(f"{expression}: {reply['result'].get('description')}")
        return reply["result"].get("value")

    def text(self, selector):
        """Returns the text of all visible elements that match, with one space between words."""
        return " ".join(self.evaluate(f"""[...document.querySelectorAll({json.dumps(selector)})]
            .filter(element => element.checkVisibility()).map(element => element.innerText ?? element.textContent)
            .join(" ")""").split())

    def press(self, key):
        code = {"Tab": 9, "Enter": 13, "Home": 36, "ArrowLeft": 37}[key]
        self.call("Input.dispatchKeyEvent", type="keyDown", key=key, windowsVirtualKeyCode=code, text="\r" * (key == "Enter"))
        self.call("Input.dispatchKeyEvent", type="keyUp", key=key, windowsVirtualKeyCode=code)

    def emulate(self, width, scheme, scale=1):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=1000, deviceScaleFactor=scale, mobile=False)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        self.evaluate("new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))")

    def save_picture(self, path):
        width, height = self.evaluate("[innerWidth, document.body.offsetHeight]")
        clip = {"x": 0, "y": 0, "width": width, "height": height, "scale": 1}
        path.write_bytes(base64.b64decode(self.call("Page.captureScreenshot", clip=clip, captureBeyondViewport=True)["data"]))
