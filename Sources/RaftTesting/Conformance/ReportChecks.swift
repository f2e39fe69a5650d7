import RaftCore

// The checks of what state machines and gateways report to operators.

extension ConformanceProperty {
    package static let metrics = ConformanceProperty(
        "metrics", "A node can show all metrics and problems, and each problem has advice.")
    package static let problems = ConformanceProperty(
        "problems", "Each problem that the gateway reports has a message and advice, in one line each.")
}

extension RaftProblem {
    /// The reason why an operator cannot use this problem; nil if there is none.
    var defect: String? {
        for (name, text) in [("message", message), ("advice", advice)]
        where !(1...Self.maximumTextBytes).contains(text.utf8.count) || text.contains(where: \.isNewline) {
            return "the \(name) of the problem “\(message)” must be one line of 1 to \(Self.maximumTextBytes) bytes"
        }
        return nil
    }
}

extension [StateMachineMetric] {
    /// Returns why a node would not show all of these metrics; nil if it would.
    /// - Parameter initial: The metrics of the initial state.
    fileprivate func defect(initial: Self) -> String? {
        if initial.isEmpty, !isEmpty { return "the initial state has no metrics, so a node does not ask again" }
        if Set(map(\.name)).count < count { return "two metrics have the same name: \(map(\.name))" }
        let gauges = filter { $0.gauge != nil }
        let maximum = StateMachineMetric.Gauge.maximumCount
        if gauges.count > maximum { return "there are \(gauges.count) gauges, but a node shows only \(maximum)" }
        if let wrong = gauges.first(where: { UInt64(exactly: $0.value.rounded()) == nil }) {
            return "the gauge \(wrong.name) is \(wrong.value), which is neither a count nor a size"
        }
        return compactMap { $0.problem?.defect }.first
    }
}

extension StateMachineTrial {
    func metrics() throws {
        let initial = suite.makeFirst().metrics
        var machine = suite.make()
        if let defect = initial.defect(initial: initial) { throw failure(defect) }
        for step in steps() {
            _ = try apply(step, to: &machine)
            if let defect = machine.metrics.defect(initial: initial) { throw failure(defect) }
        }
    }
}

extension StoredMachineTrial {
    func metrics() throws {
        let replica = try open()
        let initial = replica.machine.metrics
        for position in batches(to: end) {
            try replica.commit(through: position)
            if let defect = replica.machine.metrics.defect(initial: initial) { throw failure(defect) }
            if let defect = replica.machine.health.problems.compactMap(\.defect).first { throw failure(defect) }
        }
    }
}
