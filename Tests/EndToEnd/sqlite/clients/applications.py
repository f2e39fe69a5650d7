"""Unmodified applications of SQLAlchemy, which get nothing but the URL of our dialect.

Each function runs one, and calls each of `faults`: a context manager, inside which the former leader is killed or frozen.
"""
import collections, contextlib, itertools, json, logging, secrets, subprocess, sys, threading, time, urllib.request

from lib.checks import check
from lib.cluster import background, wait_until


def optuna(url, faults, **_):
    import optuna
    optuna.logging.set_verbosity(logging.CRITICAL)
    study = optuna.create_study(storage=url, study_name="check", sampler=optuna.samplers.RandomSampler())
    completed, errors, stop = {}, [], threading.Event()

    def record(study, trial):
        completed[trial.number] = trial.value
        if stop.is_set():
            study.stop()

    def optimize():
        # Optuna retries no transaction, with any database. Its caller continues with the same study and the same pool.
        while not stop.is_set():
            try:
                study.optimize(lambda trial: trial.suggest_float("x", -9, 9) ** 2, n_jobs=4, callbacks=[record])
            except Exception as error:
                errors.append(type(error).__name__)

    def wait_for_trials():
        goal = len(completed) + 8
        wait_until("trials complete", lambda: len(completed) >= goal, 180)

    thread = background(optimize)
    wait_for_trials()
    check("four threads work without an error", not errors, errors)
    for fault in faults:
        with fault():
            wait_for_trials()
    stop.set()
    thread.join(180)
    check("Optuna stops", not thread.is_alive())
    print(f"{len(completed)} trials; optimize was called again after {errors}")
    stored = {trial.number: trial.params["x"] ** 2 for trial in optuna.load_study(study_name="check", storage=url).trials
              if trial.state == optuna.trial.TrialState.COMPLETE}
    check("each completed trial is stored", completed.items() <= stored.items(), completed.items() - stored.items())


def apscheduler(url, faults, **_):
    from apscheduler.events import EVENT_JOB_SUBMITTED
    from apscheduler.jobstores.sqlalchemy import SQLAlchemyJobStore
    from apscheduler.schedulers.background import BackgroundScheduler
    scheduler = BackgroundScheduler(jobstores={"default": SQLAlchemyJobStore(url)}, timezone="UTC",
                                    job_defaults={"misfire_grace_time": None})
    runs, is_held, may_continue = collections.Counter(), threading.Event(), threading.Event()
    may_continue.set()

    def count(event):
        runs[event.job_id] += 1
        if not may_continue.is_set():
            is_held.set()
            may_continue.wait()

    def wait_for_runs():
        goal = max(runs.values(), default=0) + 3
        wait_until("both jobs run", lambda: min(runs["a"], runs["b"]) >= goal)

    scheduler.add_listener(count, EVENT_JOB_SUBMITTED)
    for name in "a", "b":
        scheduler.add_job("time:time", "interval", seconds=0.5, id=name)
    scheduler.start()
    wait_for_runs()
    for fault in faults:
        # APScheduler's thread ends if a commit fails, with any database. So the leader fails while a listener holds it.
        is_held.clear()
        may_continue.clear()
        wait_until("the scheduler calls its listener", is_held.is_set)
        with fault():
            may_continue.set()
            wait_for_runs()
    check("the same scheduler has run its jobs after each fault, and still has them", len(scheduler.get_jobs()) == 2)
    scheduler.shutdown()


HUB_SETTINGS = """
from jupyterhub.proxy import Proxy

class NoProxy(Proxy):  # The check calls the hub itself, and so needs no Node.js.
    should_start = False
    async def add_route(self, *_): pass
    async def delete_route(self, *_): pass
    async def get_all_routes(self): return {{}}

c.JupyterHub.proxy_class = NoProxy
c.JupyterHub.db_url = {url!r}
c.JupyterHub.hub_bind_url = "http://{address}"
c.JupyterHub.authenticator_class = "null"
c.JupyterHub.services = [{{"name": "check", "api_token": {token!r}}}]
c.JupyterHub.load_roles = [{{"name": "admin", "services": ["check"]}}]
"""


def jupyterhub(url, faults, cluster, address):
    token, numbers = secrets.token_hex(), itertools.count()
    (cluster.directory / "jupyterhub_config.py").write_text(HUB_SETTINGS.format(url=url, address=address, token=token))
    kept, deleted, errors = {}, set(), []

    def call(method, path, body=None, token=token):
        request = urllib.request.Request(f"http://{address}/hub/api/{path}", body and json.dumps(body).encode(),
                                         {"Authorization": f"token {token}"}, method=method)
        with urllib.request.urlopen(request, timeout=120) as response:
            return json.loads(response.read() or "null")

    def start():
        def answers():
            if hub.poll() is not None:
                sys.exit(f"FAILED: JupyterHub has ended: see {log.name}")
            try:
                return call("GET", "info")
            except OSError:
                return None
        with open(cluster.directory / "hub.log", "a") as log:
            hub = subprocess.Popen([sys.executable, "-m", "jupyterhub"], cwd=cluster.directory, stdout=log, stderr=log)
        cleanup.callback(hub.kill)
        wait_until("JupyterHub answers", answers, 300)
        return hub

    def manage_users():
        while not stop.is_set():
            number = next(numbers)
            name = f"user{number}"
            try:
                call("POST", f"users/{name}")
                user_token = call("POST", f"users/{name}/tokens", {"note": "check"})["token"]
                if number % 3:
                    kept[name] = user_token
                else:
                    call("DELETE", f"users/{name}")
                    deleted.add(name)
            except OSError as error:
                errors.append(str(error))
                time.sleep(0.2)

    def wait_for_users():
        goal = len(kept) + 4
        wait_until("users are added", lambda: len(kept) >= goal, 180)

    with contextlib.ExitStack() as cleanup:
        hub, stop = start(), threading.Event()
        thread = background(manage_users)
        wait_for_users()
        check("JupyterHub works without an error", not errors, errors)
        for fault in faults:
            with fault():
                wait_for_users()
        stop.set()
        thread.join()
        print(f"{len(kept)} users were kept, and {len(deleted)} deleted; failed requests: {errors}")
        # A new process knows only what the database has.
        hub.kill()
        hub.wait()
        start()
        check("each token still names its user", all(call("GET", "user", token=kept[name])["name"] == name for name in kept))
        check("no deleted user is back", not deleted & {user["name"] for user in call("GET", "users")})
    orphans = cluster.rows("SELECT count(*) FROM api_tokens WHERE user_id NOT IN (SELECT id FROM users)")
    check("the tokens of deleted users are gone", orphans == [[0]], orphans)
