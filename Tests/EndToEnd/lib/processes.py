"""Runs a command so that none of its processes survives it, also after Ctrl-C."""
import contextlib, ctypes, os, pathlib, signal, subprocess, time

INTERRUPTS = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP}
PR_SET_CHILD_SUBREAPER = 36


def supervise():
    """Makes this process adopt orphaned descendants, and raise KeyboardInterrupt at the first of INTERRUPTS."""
    def interrupt(*_):
        for number in INTERRUPTS:
            signal.signal(number, lambda *_: None)
        raise KeyboardInterrupt

    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0):
        raise OSError(ctypes.get_errno(), "cannot become a subreaper")
    is_under_nohup = signal.getsignal(signal.SIGHUP) == signal.SIG_IGN
    for number in INTERRUPTS - {signal.SIGHUP} if is_under_nohup else INTERRUPTS:
        signal.signal(number, interrupt)


def run(command, **options):
    """Returns the exit status of a command, once all its processes are gone. Call `supervise` first."""
    others = descendants()  # For example a `tee` that the shell has started for our output.
    process = None
    try:
        # In a session of its own, a script gets only our signal. A second one, from the terminal, would abort its cleanup.
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True, **options)
        # Orphans are reaped at once, because a script may wait for one to disappear.
        while (exited := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT).si_pid) != process.pid:
            os.waitpid(exited, 0)
        return process.wait()
    finally:
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, INTERRUPTS)
        terminate(process, lambda: descendants(others))
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def terminate(script, remaining):
    """Lets a script that still runs remove its mounts and namespaces, and then terminates the `remaining()` processes."""
    send(signal.SIGCONT, remaining())
    if script and script.poll() is None:
        send(signal.SIGINT, [-script.pid])
        reap_until(lambda: script.pid not in remaining(), seconds=60)
    send(signal.SIGTERM, remaining())
    reap_until(lambda: not remaining(), seconds=3)
    # A process can fork just before it is killed.
    for _ in range(30):
        send(signal.SIGKILL, remaining())
        if reap_until(lambda: not remaining(), seconds=1):
            return
    raise KeyboardInterrupt(f"cannot kill the processes {remaining()}")


def descendants(excluded=()):
    """Returns the ids of the descendants of this process, without the excluded ones and theirs."""
    children = {}
    for process in {int(name) for name in os.listdir("/proc") if name.isdigit()}.difference(excluded):
        with contextlib.suppress(OSError):
            _, parent, *_ = pathlib.Path(f"/proc/{process}/stat").read_bytes().rpartition(b")")[2].split()
            children.setdefault(int(parent), []).append(process)
    found = [os.getpid()]
    for process in found:
        found += children.pop(process, [])
    return found[1:]


def send(number, processes):
    for process in processes:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.kill(process, number)


def reap_until(condition, seconds):
    deadline = time.monotonic() + seconds
    while not (holds := condition()) and time.monotonic() < deadline:
        time.sleep(0.1)
        with contextlib.suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
    return holds
