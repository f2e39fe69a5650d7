/// The page for operators: one document that shows `cluster.json`, and loads nothing else.
///
/// Its content security policy allows only the one script and the one style sheet, whose tags must have no attributes.
/// They are `page.js` and `page.css`, which SwiftPM embeds in the code of the program. An end-to-end test opens the
/// page in a browser.
enum OperatorPage {
    private static let script = String(decoding: PackageResources.page_js, as: UTF8.self)
    private static let style = String(decoding: PackageResources.page_css, as: UTF8.self)

    /// The whole document.
    static let html = #"""
        <!doctype html>
        <html lang="en">
        <head>
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <meta name="color-scheme" content="light dark">
        <title>Raft cluster</title>
        <link id="favicon" rel="icon" href="data:,">
        <style>
        \#(style)
        </style>
        </head>
        <body>
        <header>
          <p><strong id="cluster">Raft cluster</strong> <span id="viewpoint" class="muted"></span></p>
          <p id="clock" class="muted">Connecting…</p>
        </header>
        <noscript><p class="card">This page needs JavaScript. <code>raftctl status</code> works without.</p></noscript>
        <section id="lost" class="card" data-tone="critical" hidden></section>
        <main hidden>
          <section id="health" class="card" aria-label="Health">
            <div class="verdict">
              <div id="headline" role="status"></div>
              <div id="voters"></div>
            </div>
            <ul id="problems"></ul>
            <details id="resort"><summary>Last resort, which may lose writes</summary><ul></ul></details>
          </section>
          <section id="service" aria-label="Service">
            <dl id="gauges" class="card"></dl>
            <dl id="maintenance" class="card"></dl>
          </section>
          <section class="card">
            <table aria-label="Members">
              <thead>
                <tr>
                  <th>Member</th><th>Role</th><th>State</th><th>Release</th><th class="number">Term</th>
                  <th class="number">Applied</th><th class="number">Lag</th>
                  <th class="number">Disk used</th><th class="number">Disk free</th>
                </tr>
              </thead>
              <tbody id="members"></tbody>
            </table>
          </section>
          <div class="plots">
            <section id="throughput" class="card">
              <div class="title"><h2>Throughput <span class="muted">per second</span></h2><p class="legend"></p></div>
              <svg class="plot" tabindex="0" role="img" aria-label="Throughput. Arrow keys choose a time."></svg>
            </section>
            <section id="latency" class="card">
              <div class="title"><h2>Commit latency <span class="muted">in ms</span></h2><p class="legend"></p></div>
              <svg class="plot" tabindex="0" role="img" aria-label="Latency. Arrow keys choose a time."></svg>
            </section>
          </div>
          <section class="card">
            <div class="title"><h2>Events</h2><button id="more" type="button" aria-controls="events"></button></div>
            <div class="history">
              <svg id="timeline" role="img" aria-label="Time line of the events in the list"></svg>
              <ol id="events"></ol>
            </div>
          </section>
        </main>
        <footer class="muted">
          <p>Lag: committed entries that are not applied yet. Latency: from append to commit, on a logarithmic axis.
            Dotted lines: elections. Times are local.</p>
          <p><a href="cluster.json">JSON</a> <a href="metrics">Metrics</a> <a href="readyz">Readiness</a></p>
        </footer>
        <script>
        \#(script)
        </script>
        </body>
        </html>
        """#
}
