extension OperatorPage {
    /// The style sheet, for light and dark, and for wide and narrow screens.
    static let style = #"""
        :root {
          --page: #f5f6f8; --card: #fff; --line: #e2e5ea; --text: #1b2028; --muted: #5d6675;
          --good: #17784a; --warning: #a86200; --critical: #c22a30; --accent: #2a5fd0; --second: #5d6675;
        }
        @media (prefers-color-scheme: dark) {
          :root {
            --page: #0f1217; --card: #171b22; --line: #2a303b; --text: #e6e9ee; --muted: #98a2b3;
            --good: #56c793; --warning: #e9b152; --critical: #ff8585; --accent: #7ba7ff; --second: #aab3c2;
          }
        }
        /* A tone is never the only sign: it comes with a shape and a word. */
        [data-tone] { --tone: var(--muted); --tint: color-mix(in srgb, var(--tone) 7%, var(--card)); }
        [data-tone=good] { --tone: var(--good); }
        [data-tone=warning] { --tone: var(--warning); }
        [data-tone=critical] { --tone: var(--critical); }
        [data-tone=leader], [data-tone=first] { --tone: var(--accent); }
        [data-tone=second] { --tone: var(--second); }

        * { box-sizing: border-box; margin: 0; padding: 0; }
        [hidden] { display: none !important; }
        html { background: var(--page); color: var(--text); }
        body {
          max-width: 72rem; margin: auto; padding: 0 1.5rem; overflow-wrap: anywhere; text-wrap-style: pretty;
          font: .875rem/1.5 Inter, system-ui, sans-serif;
        }
        h1 { font-size: 1.375rem; line-height: 1.3; font-weight: 600; letter-spacing: -.015em; }
        h2 { font-size: inherit; font-weight: 600; }
        strong { font-weight: 600; }
        ul, ol { list-style: none; }
        a { color: var(--accent); }
        code { font: .8125rem/1.5 ui-monospace, "DejaVu Sans Mono", monospace; }
        time, .number, .legend, svg text, #clock { font-variant-numeric: tabular-nums; }
        button {
          flex: none; padding: .125rem .625rem; border: 1px solid var(--line); border-radius: .375rem;
          background: var(--card); color: inherit; font: inherit; font-size: .8125rem; cursor: pointer;
        }
        button:hover { border-color: var(--muted); }
        :focus-visible { outline: 2px solid var(--accent); outline-offset: 2px; }
        .muted { color: var(--muted); font-weight: 400; }
        .sentence::first-letter { text-transform: uppercase; }
        .icon { flex: none; width: 1rem; height: 1rem; }
        .shape { fill: var(--tone); }
        .sign { fill: none; stroke: var(--card); stroke-width: 1.6; stroke-linecap: round; stroke-linejoin: round; }
        .labelled { display: flex; gap: .5rem; }
        .labelled > .icon { margin-top: .16rem; }

        header, footer, .title, .verdict {
          display: flex; flex-wrap: wrap; justify-content: space-between; align-items: center; gap: .25rem 1.5rem;
        }
        header, footer { padding: 1rem .125rem; }
        header strong { margin-right: .375rem; font-size: 1rem; }
        footer { font-size: .75rem; }
        footer a + a { margin-left: .5rem; }
        main, .plots { display: grid; grid-template-columns: minmax(0, 1fr); gap: .875rem; }
        .card { padding: 1rem 1.25rem; border: 1px solid var(--line); border-radius: .75rem; background: var(--card); }

        /* Health */
        #health, #lost { border-color: color-mix(in srgb, var(--tone) 35%, var(--line)); background: var(--tint); }
        #lost { position: sticky; top: .5rem; z-index: 1; margin-bottom: .875rem; }
        #headline { flex: 1 1 20rem; }
        .headline { display: flex; gap: .875rem; }
        .headline > .icon { width: 2.25rem; height: 2.25rem; margin-top: .375rem; }
        .old main { filter: grayscale(1); opacity: .75; }
        #voters { font-size: .75rem; text-align: right; }
        #voters div { display: flex; flex-wrap: wrap; justify-content: end; gap: .375rem; margin-bottom: .25rem; }
        .voter {
          min-width: 1.75rem; padding: 0 .375rem; border: 1.5px solid var(--muted); border-radius: 1rem;
          background: var(--card); font-weight: 600; line-height: calc(1.75rem - 3px); text-align: center;
        }
        .voter[data-tone=leader] { border-color: var(--tone); background: var(--tone); color: var(--card); }
        .voter[data-tone=critical] { border: 1.5px dashed var(--tone); background: none; color: var(--tone); }
        #problems li {
          display: flex; flex-wrap: wrap; justify-content: space-between; align-items: center; gap: .5rem 1.5rem;
          margin-top: .625rem; padding: .75rem 1rem; border: 1px solid var(--line); border-radius: .5rem;
          background: var(--card);
        }
        #problems li:first-child { margin-top: 1rem; }
        #problems .labelled { flex: 1 1 24rem; }
        .command {
          display: flex; align-items: center; gap: .75rem; padding: .3125rem .3125rem .3125rem .75rem;
          border-radius: .5rem; background: var(--page);
        }
        .command code { flex: 1; white-space: pre-wrap; }
        .command code::before { content: "$ "; color: var(--muted); }

        /* Members */
        table { width: 100%; margin: -.125rem 0 -.5rem; border-collapse: collapse; }
        th { padding-bottom: .5rem; color: var(--muted); font-size: .75rem; font-weight: 500; text-align: left; }
        td { padding: .5625rem 0; border-top: 1px solid var(--line); }
        th + th, td + td { padding-left: 1rem; }
        th:nth-child(2) { width: 7.5rem; }
        th:nth-child(3) { width: 13rem; }
        td:first-child strong { margin-right: .5rem; white-space: nowrap; }
        td code { font-size: .75rem; }
        .number { width: 5.5rem; text-align: right; white-space: nowrap; }
        .marked { color: var(--tone); font-weight: 600; }

        /* Plots and events */
        .plot { display: block; width: 100%; height: 10rem; margin-top: .5rem; touch-action: pan-y; }
        svg text { fill: var(--muted); font-size: .6875rem; }
        .grid { stroke: var(--line); }
        .election { stroke: var(--muted); stroke-dasharray: 2 3; }
        .cursor { stroke: var(--text); }
        .series { fill: none; stroke: var(--tone); stroke-width: 2.25; stroke-linecap: round; stroke-linejoin: round; }
        .series[data-tone=second] { stroke-width: 1; }
        .legend { display: flex; flex-wrap: wrap; gap: 0 .875rem; font-size: .75rem; }
        .legend svg { width: 1rem; height: .5rem; margin-right: .3125rem; }
        .history { display: grid; grid-template-columns: minmax(0, 1fr); gap: .75rem 3.5rem; margin-top: .5rem; }
        #timeline { width: 100%; }
        #events li { padding: .1875rem 0; }
        #events time { flex: none; margin-right: .25rem; }

        @media (width >= 56rem) {
          .plots, .history { grid-template-columns: repeat(2, minmax(0, 1fr)); }
        }
        /* On a narrow screen, each member is a block with its own labels. */
        @media (width < 56rem) {
          body { padding: 0 .75rem; }
          h1 { font-size: 1.125rem; }
          .card { padding: .875rem; }
          #lost { position: static; }
          #voters, thead { display: none; }
          #problems li { padding: .75rem; }
          .command { flex: 1 1 100%; }
          table, tbody { display: block; margin: 0; }
          tr { display: grid; grid-template-columns: repeat(3, minmax(0, 1fr)); gap: .375rem .5rem; }
          tr + tr { margin-top: .75rem; padding-top: .75rem; border-top: 1px solid var(--line); }
          td, td + td, td.number { width: auto; padding: 0; border: 0; text-align: left; white-space: normal; }
          td:first-child { grid-column: 1 / -1; }
          td:nth-child(3) { grid-column: span 2; }
          td[data-label]::before { content: attr(data-label); display: block; color: var(--muted); font-size: .75rem; }
          td[data-label=Term], td[data-label=Applied] { display: none; }
        }
        """#
}
