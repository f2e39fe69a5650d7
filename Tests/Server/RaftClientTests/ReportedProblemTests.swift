import RaftClient
import RaftCore
import RaftMembership
import Testing

@testable import ClientTestHelpers

@Suite("Problems and gauges that members report")
struct ReportedProblemTests {
    private func text(_ value: some Encodable) -> String { String(decoding: WireJSON.encode(value), as: UTF8.self) }

    @Test("A problem of the state appears once, and one of a gateway for each member")
    func merged() throws {
        let full = ReportedProblem(RaftProblem("full", advice: "delete", severity: .critical), of: .stateMachine)
        let crowded = ReportedProblem(RaftProblem("crowded", advice: "close"), of: .gateway)
        let cluster = try SampleCluster().with(2, 3) { $0?.problems = [crowded, full] }
        let diagnosis = Diagnosis(cluster.view())
        #expect(diagnosis.problems.map(\.message) == ["nodes 2, 3: full", "node 2: crowded", "node 3: crowded"])
        #expect(diagnosis.problems.map(\.severity) == [.critical, .warning, .warning])
        #expect(diagnosis.level == .degraded)
        let cutOff = cluster.with(1) { $0?.lost[2] = .seconds(9) }
        #expect(Diagnosis(cutOff.view()).problems.first?.message == "node 3: full")
    }

    @Test("Problems and gauges have their keys in JSON")
    func keys() throws {
        let problem = ReportedProblem(RaftProblem("a", advice: "b"), of: .memory)
        #expect(text(problem) == #"{"advice":"b","message":"a","severity":"warning","source":"memory"}"#)
        let gauges = [
            StateMachineMetric("a_bytes", 1, meaning: "", gauge: .init("size", limit: 2)),
            StateMachineMetric("b", 3, meaning: "", gauge: .init("keys")),
            StateMachineMetric("c", .nan, meaning: "", gauge: .init("wrong")),
            StateMachineMetric("d", 4, meaning: ""),
        ].compactMap(ReportedGauge.init)
        let document = text(JSON.status(Diagnosis(try SampleCluster().with(2) { $0?.gauges = gauges }.view())))
        let size = #"{"limit":2,"name":"size","unit":"bytes","value":1}"#
        #expect(document.contains(#""gauges":[\#(size),{"name":"keys","unit":"count","value":3}]"#))
    }
}
