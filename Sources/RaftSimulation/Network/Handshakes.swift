/// The completed handshakes between processes. Messages count only if both sides have completed a handshake in their
/// current runs (rules N1, M10).
struct Handshakes {
    private let nodes: Int
    /// For each pair, the run of the first node that has sent its hello to the second; 0 for none.
    private var starts: [Int]

    init(nodes: Int) {
        self.nodes = nodes
        starts = [Int](repeating: 0, count: nodes * nodes)
    }

    func isConnected(_ node: SimulatedNode, _ process: SimulatedProcess, to other: Int) -> Bool {
        starts[node.index * nodes + other] == process.number
    }

    mutating func set(_ one: SimulatedProcess, _ two: SimulatedProcess, isConnected: Bool) {
        starts[one.node.index * nodes + two.node.index] = isConnected ? one.number : 0
        starts[two.node.index * nodes + one.node.index] = isConnected ? two.number : 0
    }
}
