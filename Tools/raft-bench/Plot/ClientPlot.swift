/// A drawing of throughput and latency against the number of clients, as SVG.
///
/// Its colours follow the light or dark mode of the reader. It has a background, so that it can also be read on a page
/// that does not follow this mode.
struct ClientPlot: Sendable {
    /// The measured workload.
    var title: String
    var series: [PlotSeries]

    /// A diagram, with the position of its upper left corner.
    private struct Panel {
        var title: String
        var left: Double
        var value: (PlotSeries.Point) -> Double

        static let top = 76.0
        static let width = 240.0
        static let height = 200.0
        static let bottom = top + height
    }

    /// The number of series that can be told apart.
    static let maximumSeries = 4

    private static let style = """
        <style>
        text { fill: #59636e; font: 12px system-ui, sans-serif }
        .title { fill: #1f2328; font-size: 14px; font-weight: 600 }
        .background { fill: #ffffff }
        .grid { stroke: #d1d9e0 }
        .line { fill: none; stroke: currentColor; stroke-width: 2 }
        .point { fill: currentColor }
        .name { fill: currentColor; font-weight: 600 }
        .series0 { color: #0969da }
        .series1 { color: #bc4c00 }
        .series2 { color: #1a7f37 }
        .series3 { color: #8250df }
        @media (prefers-color-scheme: dark) {
        text { fill: #9198a1 }
        .title { fill: #f0f6fc }
        .background { fill: #0d1117 }
        .grid { stroke: #3d444d }
        .series0 { color: #4493f8 }
        .series1 { color: #db6d28 }
        .series2 { color: #3fb950 }
        .series3 { color: #ab7df8 }
        }
        </style>
        """

    /// The text of the SVG file.
    var svg: String {
        let panels = [
            Panel(title: "Operations per second", left: 70, value: \.operationsPerSecond),
            Panel(title: "99th percentile of the latency in ms", left: 480) { $0.p99 / 1000 },
        ]
        let lines = [
            #"<svg xmlns="http://www.w3.org/2000/svg" width="840" height="330" viewBox="0 0 840 330" role="img">"#,
            "<title>Throughput and latency against the number of clients</title>", Self.style,
            #"<rect class="background" width="840" height="330" rx="6"/>"#,
            Self.text(title, at: (16, 26), kind: "title"),
        ]
        return (lines + panels.flatMap(draw) + ["</svg>", ""]).joined(separator: "\n")
    }

    private func draw(_ panel: Panel) -> [String] {
        let points = series.flatMap(\.points)
        let clients = LogarithmicAxis(ticks: Set(points.map(\.clients)).sorted().map { Double($0) })
        let values = LogarithmicAxis(around: points.map(panel.value))
        let right = panel.left + Panel.width
        func x(_ count: Double) -> Double { panel.left + Panel.width * clients.position(of: count) }
        func y(_ value: Double) -> Double { Panel.bottom - Panel.height * values.position(of: value) }

        var lines = [Self.text(panel.title, at: (panel.left, Panel.top - 16))]
        for tick in values.ticks {
            lines.append(
                #"<line class="grid" x1="\#(Self.number(panel.left))" y1="\#(Self.number(y(tick)))" "#
                    + #"x2="\#(Self.number(right))" y2="\#(Self.number(y(tick)))"/>"#)
            lines.append(Self.text(LogarithmicAxis.label(tick), at: (panel.left - 8, y(tick) + 4), anchor: "end"))
        }
        for tick in clients.ticks {
            let place = (x(tick), Panel.bottom + 18)
            lines.append(Self.text(LogarithmicAxis.label(tick), at: place, anchor: "middle"))
        }
        lines.append(Self.text("clients", at: (panel.left + Panel.width / 2, Panel.bottom + 36), anchor: "middle"))

        var ends: [(series: Int, y: Double)] = []
        for (number, series) in series.enumerated() {
            // A logarithmic axis has no place for zero.
            let places = series.points.filter { panel.value($0) > 0 }.map {
                (x(Double($0.clients)), y(panel.value($0)))
            }
            guard let end = places.last else { continue }
            ends.append((number, end.1))
            let path = places.map { "\(Self.number($0.0)),\(Self.number($0.1))" }.joined(separator: " ")
            lines.append(#"<polyline class="line series\#(number)" points="\#(path)"/>"#)
            lines += places.map {
                #"<circle class="point series\#(number)" cx="\#(Self.number($0.0))" cy="\#(Self.number($0.1))" r="3"/>"#
            }
        }
        // Each name is at the end of its line, or below the name above it.
        var lowest = 0.0
        for end in ends.sorted(by: { $0.y < $1.y }) {
            lowest = max(end.y, lowest + 15)
            let name = series[end.series].name
            lines.append(Self.text(name, at: (right + 10, lowest + 4), kind: "name series\(end.series)"))
        }
        return lines
    }

    private static func text(
        _ text: String, at place: (Double, Double), anchor: String = "start", kind: String = "label"
    ) -> String {
        let escaped = text.map { character -> String in
            switch character {
            case "&": "&amp;"
            case "<": "&lt;"
            case ">": "&gt;"
            default: String(character)
            }
        }.joined()
        return #"<text class="\#(kind)" x="\#(number(place.0))" y="\#(number(place.1))" "#
            + #"text-anchor="\#(anchor)">\#(escaped)</text>"#
    }

    private static func number(_ value: Double) -> String { JSON.number(value, 1).text }
}
