#!/usr/bin/env python3
"""Checks the page for operators in headless Chromium, while a real cluster fails in several ways.

It saves a picture of each state: light, dark and narrow. BINARIES is the directory of raftd; by default
.build/static/release.
"""
import argparse, json, pathlib, re, shutil, signal, subprocess, sys, tempfile, time, urllib.request

sys.dont_write_bytecode = True
from browser import Browser
from cluster import NODES, RAFTD, ROOT, PageCluster, background

README_PICTURE = ROOT / "Documentation.docc/operator-page.png"
WIDE, NARROW = 1120, 360
HOSTILE = "\"'><img src=x onerror=alert(1)>&amp;"
passed = 0


def need(program, *packages):
    if not shutil.which(program):
        subprocess.run([ROOT / "scripts/install-packages.sh", *packages], check=True)


def wait_for(what, read, wanted=True, seconds=60):
    """Waits until `read` returns what is wanted, or a text that matches it. Returns the match."""
    global passed
    end = time.monotonic() + seconds
    while True:
        found = read()
        if result := re.search(wanted, found) if isinstance(wanted, str) else found == wanted:
            passed += 1
            print(f"ok: {what}", flush=True)
            return result
        if time.monotonic() >= end:
            browser.save_picture(options.pictures / "failure.png")
            sys.exit(f"FAILED: {what}: expected {wanted!r}, but got {found!r}")
        time.sleep(0.2)


def expect_text(what, selector, pattern):
    return wait_for(what, lambda: browser.text(selector), pattern)


def expect_script(what, expression, wanted=True, seconds=60):
    return wait_for(what, lambda: browser.evaluate(expression), wanted, seconds)


def row(node):
    return f'#members [data-key="{node}"]'


def answers(page):
    try:
        return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(page + "cluster.json").status == 200
    except OSError:
        return False


def visit(page):
    wait_for(f"{page} answers", lambda: answers(page))
    browser.call("Page.navigate", url=page)
    expect_text("its page is live", "#clock", "^Live")


def await_updates():
    """Returns when the page has shown two more answers."""
    times = set()
    wait_for("the page updates itself", lambda: times.add(browser.text("#clock")) or len(times), 3)


def save_pictures(name):
    for look, width, scheme in [("narrow", NARROW, "light"), ("dark", WIDE, "dark"), ("light", WIDE, "light")]:
        browser.emulate(width, scheme)
        browser.save_picture(options.pictures / f"{name}-{look}.png")
        if browser.evaluate("document.documentElement.scrollWidth") > width:
            sys.exit(f"FAILED: {name}-{look}.png: the page is wider than the screen")


def expect_links(what, selector, cluster, viewer):
    expect_script(what, f"[...document.querySelectorAll('{selector} a')].map(link => link.href)",
                  [cluster.pages[node] for node in NODES if node != viewer])


def check_service(cluster, viewer):
    expect_text("the store shows its keys", "#gauges", r"Keys 1\b")
    expect_text("the store shows its size against the limit", "#gauges", r"Size [\d.]+\w*B of [\d.]+.iB")
    expect_links("the other members have links", "#members", cluster, viewer)
    expect_text("a new cluster has no backup", "#maintenance", "backup – unknown Last verify")
    cluster.must("snapshot")
    cluster.must("backup", f"{cluster.directory}/backup")
    cluster.must("verify")
    expect_text("a follower knows the ages of snapshot, backup and verify", "#maintenance", r"^(Last \w+ \d+s ago ){3}Archived up to – unknown$")
    with cluster.archiving():
        expect_text("it knows the end of the archive", "#maintenance", r"Archived up to \d+s ago")


def check_healthy(cluster):
    """Leaves the browser at a follower, and returns it and the leader."""
    visit(cluster.pages[1])
    leader = int(expect_text("a new cluster is healthy", "#headline", r"is healthy Node (\d) leads.* can lose 1")[1])
    viewer = leader % 3 + 1
    background(cluster.send_load, viewer)
    visit(cluster.pages[viewer])
    for node in NODES:
        role = "leader" if node == leader else "follower"
        expect_text(f"a follower shows role, release, lag and disk of node {node}", row(node),
                    rf"{role} ready \d+\.\d+\.\d+ \d+ [\d,]+ [\d,]+ [\d.]+.iB [\d.]+.iB$")
    expect_text("there is no problem", "#problems", "^$")
    expect_text("throughput has values", "#throughput .legend", r"writes [1-9][\d,]+ reads [1-9]")
    expect_script("a relayed read counts once, so there are four for ten writes", """{
        const sum = column => view.cluster.history[column].reduce((total, value) => total + value, 0);
        sum("writes") > 1000 && Math.abs(sum("reads") / sum("writes") - 0.4) < 0.1 }""")
    expect_text("latency has values", "#latency .legend", r"median [\d.]+ 99th percentile [\d.]+")
    expect_script("all four lines are drawn", f"""[...document.querySelectorAll(".plot .series")]
        .filter(line => line.getAttribute("d").split("L").length > {90 if options.readme else 10}).length""", 4, 180)
    check_service(cluster, viewer)
    save_pictures("healthy")
    return viewer, leader


def check_killed_leader(cluster, old):
    cluster.kill(old)
    leader = int(expect_text("another node leads", "#headline", rf"is degraded Node ([^{old}]) leads.* cannot lose")[1])
    expect_text("the problem comes with a command", "#problems", rf"^Node {old} .* raftd run --config FILE_OF_NODE_{old} Copy$")
    expect_text("the killed node is unreachable", row(old), r"voter unreachable for \d\ds")
    expect_text("the election is in the list", "#events", rf"Node {leader} leads in term")
    expect_text("the election is on the time line", "#timeline g", rf"node {leader} leads in term")
    expect_text("the age of the backup outlives its node", "#maintenance", r"backup \d+. ago")
    expect_text("there is no last resort while a quorum exists", "#resort", "^$")
    expect_script("the tab has the health", "document.title", "^demo: degraded$")
    save_pictures("killed-leader")
    if options.readme:
        browser.emulate(WIDE, "light", scale=1.5)
        browser.save_picture(README_PICTURE)
        subprocess.run(["pngquant", "--force", "--nofs", "--strip", "--ext", ".png", "128", README_PICTURE], check=True)
        browser.emulate(WIDE, "light")
    return leader


def check_keyboard(killed):
    browser.press("Tab")
    await_updates()
    expect_text("the first stop of the keyboard is the command, and keeps the focus", ":focus", "^Copy$")
    browser.call("Browser.grantPermissions", permissions=["clipboardReadWrite", "clipboardSanitizedWrite"])
    browser.press("Enter")
    expect_script("Enter copies it", "navigator.clipboard.readText()", f"^raftd run --config FILE_OF_NODE_{killed}$")
    # The end of this text changes every second.
    browser.evaluate("""{ const text = document.querySelector("#problems p").firstChild;
        getSelection().setBaseAndExtent(text, 1, text, 6) }""")
    await_updates()
    expect_script("a selection survives updates", "getSelection().toString()", f"^ode {killed}$", seconds=0)
    browser.evaluate("getSelection().empty(); [...document.querySelectorAll('#members a')].at(-1).focus()")
    browser.press("Tab")
    browser.press("ArrowLeft")
    chosen = expect_text("an arrow key chooses a time in the plots", ".legend time", r"^([\d:]{8}) \1$")[0]
    await_updates()
    expect_text("that time stays", ".legend time", chosen)
    browser.evaluate("document.activeElement.blur()")


def check_lagging_follower(cluster, slow, leader):
    visit(cluster.pages[6 - slow - leader])
    cluster.slow.add(slow)
    cluster.start(slow)
    expect_text("a follower behind a slow link is a problem", "#problems", rf"Node {slow} does not (store|serve).* raftctl status")
    expect_text("its row has the lag", row(slow), r"lagging \S+ \d+ [\d,]+ \d+,\d{3} ")
    expect_text("the lag stands out", row(slow) + " .marked", r"^[\d,]+$")
    save_pictures("lagging-follower")
    cluster.slow.clear()
    expect_text("the cluster is healthy when it has caught up", "#headline", "is healthy")
    expect_text("the problem is gone", "#problems", "^$")
    browser.evaluate("document.querySelector('#more').focus()")
    browser.press("Enter")
    expect_script("a button shows the older events", "document.querySelectorAll('#events li').length > 5")
    browser.press("Enter")
    return 6 - slow - leader


def check_lost_quorum(cluster, viewer):
    for node in set(NODES) - {viewer}:
        cluster.kill(node)
    expect_text("the quorum is lost", "#headline", "is unavailable.* quorum is lost")
    expect_text("that is the first problem, with a harmless command", "#problems li:first-child", "no majority.* status Copy$")
    expect_text("recover is not offered at first sight", "#health", "^(?!.*recover).* Last resort, which may lose writes$")
    browser.evaluate("document.querySelector('#resort summary').focus()")
    browser.press("Enter")
    await_updates()
    expect_text("recover comes last", "#health", f"raftd run .* raftd recover --config FILE --survivor {viewer} Copy$")
    expect_links("members that are cut off keep their links", "#members", cluster, viewer)
    expect_text("no member leads", "#members", "^(?!.*(?<!no )leader).*no leader")
    expect_text("reads that fail are not throughput", "#throughput .legend", "^writes – reads 0$")
    expect_text("one voter is left", "#voters", "1 of 3")
    save_pictures("lost-quorum")


def check_lost_node(cluster, viewer):
    cluster.processes[viewer].send_signal(signal.SIGSTOP)
    expect_text("the page says that its node hangs", "#lost", rf"No data from node {viewer} .* old.* does not answer")
    cluster.kill(viewer)
    expect_text("the page says that its node is gone", "#lost", "connection has failed")
    expect_text("the health is marked as old", "#headline", "^Last known")
    expect_script("the tab says so", "document.title", "no data")
    expect_links("the page offers those of the others", "#lost", cluster, viewer)
    save_pictures("lost-node")
    for node in NODES:
        cluster.start(node)
    expect_text("the page goes on by itself", "#lost, #headline", "^Cluster demo is healthy")
    # The browser itself reports each request that has failed.
    browser.errors = [error for error in browser.errors if not error.startswith("Failed to load resource")]


def check_hostile_text(cluster):
    visit(cluster.pages[1])
    expect_text("markup in an address is shown as text", row(2), re.escape(cluster.addresses[2]))
    cluster.kill(3)
    expect_text("the advice fits a pod", "#problems", "Node 3.* kubectl --namespace shop describe pod raft-3 Copy")
    # A node refuses such text in most places. The page must not rely on that.
    browser.evaluate("""{ const original = fetch, text = %s;
        fetch = async (...call) => new Response(JSON.stringify(await (await original(...call)).json(),
            (key, value) => typeof value === "string" ? text : value)) }""" % json.dumps(HOSTILE + "\u202e\n" + "w" * 200))
    for selector in ["#cluster", "#headline", "#problems .command", "#gauges", "#members", "#events", "#timeline g"]:
        expect_text(f"markup and invisible characters in {selector} are shown", selector, re.escape(HOSTILE) + "\ufffd{2}w")
    expect_script("no element was made from the text", "document.querySelectorAll('img, [onerror]').length", 0)
    expect_script("no link was made from the text", "document.querySelectorAll('main a').length", 0)
    expect_script("a link cannot run a script", "linkTo({ id: 1, page: 'javascript://a:1/' })", None)
    save_pictures("hostile-text")


def check_all():
    with PageCluster() as cluster:
        viewer, killed = check_healthy(cluster)
        leader = check_killed_leader(cluster, killed)
        check_keyboard(killed)
        viewer = check_lagging_follower(cluster, killed, leader)
        check_lost_quorum(cluster, viewer)
        wait_for("the console has no errors", lambda: browser.errors, [], seconds=0)
        check_lost_node(cluster, viewer)
        browser.call("Page.navigate", url="about:blank")
    with PageCluster(socket_name=HOSTILE, in_pods=True) as hostile:
        check_hostile_text(hostile)
        wait_for("the console still has no errors", lambda: browser.errors, [], seconds=0)
    allowed = {page + path for page in [*cluster.pages.values(), *hostile.pages.values()] for path in ["", "cluster.json"]}
    wait_for("the page has requested nothing but its data",
             lambda: [url for url in browser.requests if url not in allowed and not url.startswith("data:")], [], seconds=0)


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("pictures", type=pathlib.Path, help="the directory for the pictures")
parser.add_argument("--readme", action="store_true", help="also renew the picture of the README")
options = parser.parse_args()
if not RAFTD.exists():
    sys.exit(f"{RAFTD} is missing: run `make static`, or set BINARIES")
need("chromium", "chromium", "fonts-inter", "fonts-dejavu-core")
if options.readme:
    need("pngquant", "pngquant")
options.pictures.mkdir(parents=True, exist_ok=True)
signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
work = pathlib.Path(tempfile.mkdtemp(prefix="raft-browser."))
browser = Browser(work)
try:
    browser.emulate(WIDE, "light")
    check_all()
except BaseException:
    print(f"the files of the browser are in {work}", file=sys.stderr)
    raise
finally:
    browser.close()
shutil.rmtree(work, ignore_errors=True)
print(f"{passed} passed, 0 failed; the pictures are in {options.pictures}")
