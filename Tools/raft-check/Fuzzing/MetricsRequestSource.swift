import RaftClient
import RaftCore
import RaftTesting

/// A source of HTTP requests for metrics.
struct MetricsRequestSource: FrameSource {
    func update(with status: RaftStatus) {}

    func hello(for node: RaftStatus, on connection: Int) -> [UInt8] { [] }

    func frame(for node: RaftStatus, on connection: Int, using random: inout SeededRandom) -> [UInt8] {
        let requests = ["GET /metrics", "HEAD /metrics", "GET /", "GET /readyz", "GET /cluster.json", "POST /metrics"]
        let request = requests.randomElement(using: &random) ?? ""
        let fields = String(repeating: "Name: value\r\n", count: .random(in: 0...1000, using: &random))
        return Array("\(request) HTTP/1.1\r\n\(fields)\r\n".utf8)
    }

    func consequence(of frame: [UInt8]) -> FrameConsequence { .harmless }
}
