import RaftCore
import RaftTracing

extension RaftTracer {
    /// A tracer that creates all events and drops them. Debug builds check their levels and fields.
    static var discarding: RaftTracer { RaftTracer(sink: FanOutSink([]), level: .trace, spans: nil) }
}

extension StateMachineTrial {
    func tracerChangesNothing() throws {
        var plain = suite.make()
        var traced = suite.make()
        for (position, step) in steps().enumerated() {
            // A node gives its tracer again after a restore.
            if position % 10 == 0 { traced.offerTracer(.discarding) }
            let expected = try apply(step, to: &plain)
            let outcome = try apply(step, to: &traced)
            guard Machine.areEqual(outcome, expected) else {
                throw failure("\(step) gave \(outcome) with a tracer, and \(expected) without")
            }
        }
        if let difference = suite.difference(plain, traced) {
            throw failure("the states without a tracer and with one differ: \(difference)")
        }
    }
}
