// Asks the node once a second and shows the answer. The diagnosis is the node's.
"use strict";

// MARK: Elements. Text from the cluster only ever becomes a text node.

const $ = selector => document.querySelector(selector);

/** Replaces invisible characters, which could reorder a line, or hide a second command in the first. */
const visible = text => String(text).replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, "\uFFFD");

/** Returns the nodes for nested lists of nodes and texts. It leaves out null and false. */
const nodes = children => children.flat(Infinity).filter(child => child != null && child !== false)
  .map(child => child instanceof Node ? child : new Text(visible(child)));

const builder = namespace => (tag, attributes, ...children) => {
  const element = document.createElementNS(namespace, tag);
  for (const [name, value] of Object.entries(attributes)) if (value != null) element.setAttribute(name, value);
  element.append(...nodes(children));
  return element;
};
const html = builder(document.body.namespaceURI), svg = builder($("svg").namespaceURI);

/** Gives an element these children. It keeps the nodes that it has, and with them focus and selection. */
function show(parent, ...children) {
  const identity = node => `${node.nodeName} ${node.dataset?.key}`;
  const unused = [...parent.childNodes];
  const wanted = nodes(children).map(node => {
    const index = unused.findIndex(old => identity(old) === identity(node));
    return index < 0 ? node : update(unused.splice(index, 1)[0], node);
  });
  for (const node of unused) node.remove();
  wanted.forEach((node, index) => {
    if (parent.childNodes[index] !== node) parent.insertBefore(node, parent.childNodes[index] ?? null);
  });
}

function update(old, node) {
  if (old.isEqualNode(node)) return old;
  if (old instanceof Text) {
    let same = 0;
    while (same < old.length && old.data[same] === node.data[same]) same++;
    old.replaceData(same, old.length, node.data.slice(same));
    return old;
  }
  for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of node.attributes) old.setAttribute(name, value);
  show(old, [...node.childNodes]);
  return old;
}

// MARK: Icons and numbers

const circle = "M8 1a7 7 0 1 0 0 14A7 7 0 0 0 8 1z";
/** The outline and the sign of each tone's icon. */
const icons = new Map([
  ["good", [circle, "M5 8.2l2.1 2.1L11 6"]],
  ["notice", [circle, "M8 7.5V11M8 5v0"]],
  ["warning", ["M6.9 1.7q1.1-1.5 2.2 0l6.4 11.2q.7 1.7-1.1 1.8H1.6q-1.8-.1-1.1-1.8z", "M8 5.8v3.4M8 11.8v0"]],
  ["critical", ["M5.1 1h5.8L15 5.1v5.8L10.9 15H5.1L1 10.9V5.1z", "M5.7 5.7l4.6 4.6m0-4.6l-4.6 4.6"]],
  ["leader", ["M8 .7l2.3 4.8 5.2.7-3.8 3.6 1 5.2L8 12.5 3.3 15l1-5.2L.5 6.2l5.2-.7z", ""]],
]);

function icon(tone, position = { class: "icon" }) {
  const [shape, sign] = icons.get(tone) ?? icons.get("notice");
  return svg("svg", { viewBox: "0 0 16 16", role: "img", "aria-label": tone, "data-tone": tone, ...position },
    svg("path", { class: "shape", d: shape }), svg("path", { class: "sign", d: sign }));
}

const labelled = (tone, ...children) =>
  html("div", { class: "labelled" }, icon(tone), html("div", {}, children));
const sentence = (text, style = "") => html("p", { class: `sentence ${style}` }, text);

const format = options => {
  const formatter = new Intl.NumberFormat("en", options);
  return value => value == null ? "–" : formatter.format(value);
};
const count = format({ maximumFractionDigits: 0 });
const rounded = format({ maximumSignificantDigits: 3 });
const compact = format({ maximumSignificantDigits: 3, notation: "compact" });
const clock = time => new Date(time).toTimeString().slice(0, 8);

function bytes(value) {
  if (value == null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  while (value >= 1000 && units.length > 1) { value /= 1024; units.shift(); }
  return `${rounded(value)}${units[0]}`;
}

function duration(milliseconds) {
  const seconds = Math.floor(milliseconds / 1000);
  if (seconds < 120) return `${seconds}s`;
  if (seconds >= 2 * 86400) return `${Math.floor(seconds / 86400)}d`;
  return seconds < 7200 ? `${Math.floor(seconds / 60)}m` : `${Math.floor(seconds / 3600)}h`;
}

// MARK: Health and members

const levelTones = new Map([["healthy", "good"], ["degraded", "warning"], ["unavailable", "critical"]]);

const headline = (tone, title, ...details) => html("div", { class: "headline" },
  icon(tone), html("div", {}, html("h1", { class: "sentence" }, title), details));

const copyable = command => command && html("div", { class: "command" },
  html("code", {}, command), html("button", { type: "button" }, "Copy"));

/** Returns a link to a member's page; null without a plain address, because a link could also run a script. */
const linkTo = ({ id, page }) => /^https?:\/\/([\w.-]+|\[[\da-f:.]+\]):\d+\/$/i.test(page)
  ? html("a", { href: page, rel: "noreferrer" }, `Node ${id}`) : null;

function showHealth({ health }, isOld) {
  const { members, leader } = health;
  const tone = $("#health").dataset.tone = levelTones.get(health.level) ?? "notice";
  const [title, ...details] = health.headline.split(": ");
  show($("#headline"), headline(tone, isOld ? `last known: ${title}` : title, sentence(details.join(": "))));

  const voters = members.filter(member => member.votes), reachable = voters.filter(voter => voter.reachable);
  const voterTone = voter => !voter.reachable ? "critical" : voter.id === leader ? "leader" : null;
  show($("#voters"), voters.length > 0 && [
    html("div", { "aria-hidden": true },
      voters.map(voter => html("span", { class: "voter", "data-tone": voterTone(voter) }, voter.id))),
    html("p", { class: "muted" }, `${reachable.length} of ${voters.length} voters reachable`),
  ]);

  show($("#problems"), health.problems.map(({ kind, node, severity, message, advice, command }) =>
    html("li", { "data-key": `${kind} ${node}` },
      labelled(severity, html("strong", {}, sentence(message)), sentence(advice, "muted")),
      copyable(command))));

  const { lastResort } = health;
  $("#resort").hidden = !lastResort;
  if (!lastResort) $("#resort").open = false;
  show($("#resort ul"), lastResort &&
    html("li", {}, labelled("warning", sentence(lastResort.advice)), copyable(lastResort.command)));
}

const tile = (name, ...value) => html("div", { "data-key": name },
  html("dt", { class: "sentence muted" }, name), html("dd", {}, value));

function gaugeTile({ name, value, limit, unit }) {
  const text = unit === "bytes" ? bytes : count;
  return tile(name, html("strong", {}, text(value)), limit > 0 && [
    " ", html("span", { class: "muted" }, `of ${text(limit)}`),
    svg("svg", { class: "gauge", "aria-hidden": true, "data-tone": value >= limit ? "critical" : "first" },
      svg("rect", { class: "shape", height: "100%", width: `${Math.min(100, 100 * value / limit)}%` }))]);
}

/** Shows the gauges of the member that has applied the most, and the ages of the cluster's maintenance. */
function showService({ health, time: now }) {
  const [latest] = health.members.filter(({ gauges }) => gauges?.length > 0)
    .sort((a, b) => b.appliedIndex - a.appliedIndex);
  $("#gauges").hidden = !latest;
  show($("#gauges"), latest?.gauges.map(gaugeTile));
  show($("#maintenance"), ["snapshot", "backup", "verify", "archive"].map(name => {
    const time = health.maintenance[name];
    const label = name === "archive" ? "archived up to" : `last ${name}`;
    return tile(label, html("strong", {}, time == null ? "–" : duration(Math.max(0, now - time))),
      " ", html("span", { class: "muted" }, time == null ? "unknown" : "ago"));
  }));
}

/** Returns the tone and the words for the state of a member. */
function stateOf({ state, stores, silentMs, snapshot }) {
  if (state === "ready") return stores ? ["good", "ready"] : ["warning", "does not store"];
  if (state === "unreachable") return ["critical", `unreachable for ${duration(silentMs)}`];
  if (state === "unknown") return ["notice", "no report"];
  const share = snapshot?.bytes && snapshot.acknowledgedBytes / snapshot.bytes;
  const left = snapshot?.secondsLeft ? `, ${duration(1000 * snapshot.secondsLeft)} left` : "";
  if (snapshot?.bytes) return ["notice", `snapshot, ${count(100 * share)}%${left}`];
  const words = state.replace(/[A-Z]/g, letter => ` ${letter.toLowerCase()}`);
  return [["stopped", "halted", "quarantined", "diskFull", "diskStalled"].includes(state) ? "critical" : "warning", words];
}

function showMembers({ health, id: viewer }) {
  const rows = health.members.map(member => {
    // A number stands out if the member has a problem of one of these kinds.
    const number = (label, text, ...kinds) => {
      const problem = health.problems.find(({ node, kind }) => node === member.id && kinds.includes(kind));
      return html("td", { class: "number", "data-label": label },
        html("span", problem ? { class: "marked", "data-tone": problem.severity } : {}, text));
    };
    const role = !member.reachable && member.role === "follower" ? "voter" : member.role;
    return html("tr", { "data-key": member.id },
      html("td", {},
        html("strong", {}, member.id !== viewer && linkTo(member) || `Node ${member.id}`),
        " ", html("code", { class: "muted" }, member.address)),
      html("td", {}, member.id === health.leader ? labelled("leader", html("strong", {}, role)) : role),
      html("td", {}, labelled(...stateOf(member))),
      html("td", { "data-label": "Release" }, member.release ?? "–",
        member.library && html("div", { class: "muted" }, member.library)),
      number("Term", count(member.term)),
      number("Applied", count(member.appliedIndex)),
      number("Lag", count(member.lag), "lagging", "notStoring"),
      number("Disk used", bytes(member.usedBytes)),
      number("Disk free", bytes(member.freeBytes), "diskLow", "diskFull"));
  });
  const none = html("tr", {}, html("td", { class: "muted", colspan: 9 }, "This node knows no members yet."));
  show($("#members"), rows.length > 0 ? rows : none);
}

// MARK: Plots and events

/** The space around a plot, in pixels. */
const margin = { left: 46, right: 10, top: 8, bottom: 22 };
const line = (style, x1, y1, x2, y2) => svg("line", { class: style, x1, y1, x2, y2 });
const label = (x, y, anchor, text) => svg("text", { x, y, dy: ".35em", "text-anchor": anchor }, text);

/** Returns the axis of time for a drawing: the last 1, 2, 5 or 10 minutes, enough to show all samples. */
function timeAxis({ time: end, history }, drawing) {
  const span = 60e3 * ([1, 2, 5].find(minutes => end - (history.time[0] ?? end) <= minutes * 60e3) ?? 10);
  const { width, height } = drawing.getBoundingClientRect();
  const left = margin.left, right = width - margin.right, bottom = height - margin.bottom;
  const x = time => right - (end - time) / span * (right - left);
  const step = 1000 * ([15, 30, 60, 120].find(seconds => right - x(end - seconds * 1000) >= 70) ?? 300);
  const ticks = [];
  for (let time = Math.ceil((end - span) / step) * step; x(time) < width - 24 && time <= end; time += step) {
    ticks.push(line("grid", x(time), bottom, x(time), bottom + 4),
      label(x(time), bottom + 14, "middle", clock(time).slice(0, step < 60e3 ? 8 : 5)));
  }
  return {
    x, left, right, bottom, ticks,
    contains: time => time >= end - span && time <= end,
    timeAt: position => end - (right - position) / (right - left) * span,
  };
}

// A scale has round ticks that include all values, and gives the height of a value, from 0 to 1.

function linearScale(values) {
  const third = Math.max(3, ...values) / 3, power = 10 ** Math.floor(Math.log10(third));
  const step = power * [1, 2, 5, 10].find(factor => factor * power >= third);
  const steps = Math.ceil(3 * third / step);
  return {
    ticks: Array.from({ length: steps + 1 }, (_, n) => n * step),
    height: value => value / (steps * step),
  };
}

function logarithmicScale(values) {
  const exponent = value => Math.log10(Math.max(value, 0.001));
  const low = Math.floor(exponent(Math.min(1, ...values)));
  const high = Math.ceil(exponent(Math.max(10, ...values)));
  return {
    ticks: Array.from({ length: high - low + 1 }, (_, n) => 10 ** (low + n)),
    height: value => (exponent(value) - low) / (high - low),
  };
}

const plots = [
  {
    id: "#throughput", scale: linearScale, divisor: 1, text: count,
    series: { writes: "writes", reads: "reads" },
  },
  {
    id: "#latency", scale: logarithmicScale, divisor: 1000, text: rounded,
    series: { commitP50Us: "median", commitP99Us: "99th percentile" },
  },
];

function showPlot(plot, cluster) {
  const drawing = $(`${plot.id} .plot`), axis = timeAxis(cluster, drawing), times = cluster.history.time;
  const series = Object.entries(plot.series).map(([column, name], index) => ({
    name, tone: index === 0 ? "first" : "second",
    values: cluster.history[column].map((value, n) =>
      value != null && axis.contains(times[n]) ? value / plot.divisor : null),
  }));
  const known = series.flatMap(({ values }) => values).filter(value => value != null);
  const scale = plot.scale(known);
  const y = value => axis.bottom - scale.height(value) * (axis.bottom - margin.top);
  const vertical = (style, time) => line(style, axis.x(time), margin.top, axis.x(time), axis.bottom);
  // The line has a gap where samples are missing. A single sample is a dot.
  const path = values => values.map((value, n) => {
    if (value == null) return "";
    const point = `${axis.x(times[n]).toFixed(1)} ${y(value).toFixed(1)}`;
    return values[n - 1] != null && Math.abs(times[n] - times[n - 1]) < 3000 ? `L${point}` : `M${point}h0`;
  }).join("");
  const chosen = view.cursor == null ? -1 : times.findIndex(time => time >= view.cursor);

  show(drawing,
    scale.ticks.map(tick => [
      line("grid", axis.left, y(tick), axis.right, y(tick)),
      label(axis.left - 8, y(tick), "end", tick < 1e4 ? rounded(tick) : compact(tick))]),
    axis.ticks,
    cluster.events.filter(({ kind, time }) => kind === "election" && axis.contains(time))
      .map(({ time }) => vertical("election", time)),
    series.map(({ tone, values }) => svg("path", { class: "series", "data-tone": tone, d: path(values) })),
    chosen >= 0 && vertical("cursor", times[chosen]),
    known.length === 0 && label((axis.left + axis.right) / 2, axis.bottom / 3, "middle", "No samples"));
  show($(`${plot.id} .legend`),
    chosen >= 0 && html("time", {}, clock(times[chosen])),
    series.map(({ name, tone, values }) => html("span", {},
      svg("svg", { "aria-hidden": true }, svg("path", { class: "series", "data-tone": tone, d: "M1 4h14" })),
      html("span", { class: "muted" }, name), " ", html("strong", {}, plot.text(values.at(chosen))))));
}

const eventTone = ({ kind, severity }) =>
  kind === "election" ? "leader" : kind === "resolved" ? "good" : severity;

/** Draws a lane for each node, and one for the events of the whole cluster if there are any. */
function showTimeline(cluster) {
  const drawing = $("#timeline"), events = cluster.events.filter(({ time }) => cluster.time - time <= 600e3);
  const ids = cluster.health.members.map(({ id }) => id);
  const lanes = [...new Set([...ids, ...events.map(({ node }) => node)])];
  const y = node => 14 + 27 * lanes.indexOf(node);
  drawing.setAttribute("height", 27 * lanes.length + margin.bottom + 4);
  const axis = timeAxis(cluster, drawing);
  // Events that are too close share one mark, which has the icon of the most important one.
  const rank = event => ["notice", "good", "warning", "critical", "leader"].indexOf(eventTone(event));
  const marks = [];
  for (const event of events.filter(({ time }) => axis.contains(time)).sort((a, b) => rank(b) - rank(a))) {
    const near = marks.find(([{ node, time }]) =>
      node === event.node && Math.abs(axis.x(time) - axis.x(event.time)) < 12);
    if (near) near.push(event); else marks.push([event]);
  }
  show(drawing,
    lanes.map(node => [
      line("grid", axis.left, y(node), axis.right, y(node)),
      label(0, y(node), "start", node == null ? "cluster" : `node ${node}`)]),
    axis.ticks,
    marks.map(([event, ...others]) => svg("g", {},
      svg("title", {}, [event, ...others].map(({ time, message }) => `${clock(time)} ${message}`).join(" · ")),
      icon(eventTone(event), { x: axis.x(event.time) - 8, y: y(event.node) - 8, width: 16, height: 16 }))));
}

function showEvents({ events, time: now }) {
  const few = 5, day = time => new Date(time).toLocaleDateString("en", { month: "short", day: "numeric" });
  show($("#events"), events.slice(view.showsAllEvents ? 0 : -few).reverse().map(event =>
    html("li", { class: "labelled", "data-key": `${event.time} ${event.kind} ${event.node}` },
      html("time", { class: "muted" },
        day(event.time) !== day(now) && `${day(event.time)}, `, clock(event.time)),
      icon(eventTone(event)), sentence(event.message))));
  $("#more").hidden = events.length <= few;
  $("#more").ariaExpanded = view.showsAllEvents;
  show($("#more"), view.showsAllEvents ? "Show the latest" : `Show all ${events.length}`);
}

// MARK: The page

const view = {
  /** The last answer of the node, and the browser's time when it arrived. */
  cluster: null, receivedAt: 0,
  /** The reason why the last request failed; null if it did not. */
  failure: null,
  /** The time whose values the legends show; null for the latest. */
  cursor: null,
  showsAllEvents: false,
};

/** Shows whether the data are live, also in the title and the icon of the tab. */
function showConnection({ cluster, failure, receivedAt }) {
  document.body.classList.toggle("old", failure != null);
  $("#lost").hidden = failure == null;
  show($("#lost"), failure != null && headline("critical",
    html("span", { role: "alert" }, `No data from ${cluster ? `node ${cluster.id}` : "this node"}`),
    cluster && sentence(`the data below are ${duration(Date.now() - receivedAt)} old, and may be wrong.`),
    sentence(`${failure}. This page keeps retrying; the page of another member may work.`, "muted"),
    html("p", {}, cluster?.health.members.filter(({ id }) => id !== cluster.id).map(linkTo))));
  show($("#clock"), cluster && `${failure == null ? "Live" : "Last update"} · ${clock(cluster.time)}`);

  const level = failure == null ? cluster.health.level : "no data", tone = levelTones.get(level) ?? "critical";
  document.title = visible(`${cluster?.cluster ?? "Raft cluster"}: ${level}`);
  const fill = getComputedStyle(document.body).getPropertyValue(`--${tone}`);
  const picture = svg("svg", { viewBox: "0 0 16 16" }, svg("path", { d: icons.get(tone)[0], fill }));
  const address = `data:image/svg+xml,${encodeURIComponent(new XMLSerializer().serializeToString(picture))}`;
  if ($("#favicon").href !== address) $("#favicon").href = address;
}

function render() {
  const { cluster, failure } = view, focused = document.activeElement;
  if (cluster || failure != null) showConnection(view);
  if (!cluster) return;
  $("main").hidden = false;
  show($("#cluster"), cluster.cluster);
  show($("#viewpoint"), `as node ${cluster.id} sees it`);
  showHealth(cluster, failure != null);
  showService(cluster);
  showMembers(cluster);
  for (const plot of plots) showPlot(plot, cluster);
  showTimeline(cluster);
  showEvents(cluster);
  // An element loses the focus when it moves in its list.
  if (focused !== document.activeElement) focused?.focus({ preventScroll: true });
}

function change(properties) {
  Object.assign(view, properties);
  render();
}

/** Keeps the digits of a node's id that is too large for a number of JavaScript. */
const exactIDs = (key, value, context) =>
  ["id", "node", "leader"].includes(key) && value > Number.MAX_SAFE_INTEGER ? context?.source ?? value : value;

async function poll() {
  try {
    const response = await fetch("cluster.json", { cache: "no-store", signal: AbortSignal.timeout(3000) })
      .catch(error => {
        throw new Error(error.name === "TimeoutError" ? "it does not answer" : "the connection has failed");
      });
    const text = await response.text();
    if (!response.ok) throw new Error(`status ${response.status}: ${text.trim().slice(0, 300)}`);
    change({ cluster: JSON.parse(text, exactIDs), receivedAt: Date.now(), failure: null });
  } catch (error) {
    change({ failure: error.message });
  } finally {
    setTimeout(poll, 1000);
  }
}

for (const drawing of document.querySelectorAll(".plot")) {
  drawing.onpointermove = ({ clientX }) =>
    change({ cursor: timeAxis(view.cluster, drawing).timeAt(clientX - drawing.getBoundingClientRect().left) });
  drawing.onpointerleave = drawing.onblur = () => change({ cursor: null });
  drawing.onkeydown = event => {
    const times = view.cluster.history.time, last = times.length - 1, step = event.shiftKey ? 10 : 1;
    const now = view.cursor == null ? last : times.findIndex(time => time >= view.cursor);
    const next = { ArrowLeft: now - step, ArrowRight: now + step, Home: 0, End: last }[event.key];
    if (next == null || event.altKey || event.metaKey) return;
    event.preventDefault();
    change({ cursor: next < last ? times[Math.max(0, next)] : null });
  };
}
$("#more").onclick = () => change({ showsAllEvents: !view.showsAllEvents });
$("#health").onclick = async ({ target }) => {
  if (!target.matches("button")) return;
  // Browsers offer the clipboard only with TLS and on loopback. Elsewhere the user copies the selection.
  const command = target.previousSibling;
  getSelection().selectAllChildren(command);
  const isCopied = await navigator.clipboard?.writeText(command.textContent).then(() => true, () => false);
  show(target, isCopied ? "Copied" : "Selected");
};
onresize = render;
poll();
