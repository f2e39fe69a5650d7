import Testing

@testable import raft_bench

@Suite("raft-bench compares default settings with etcd's Raft library")
struct StandardTableTests {
    private let table = StandardTable(runs: 3, duration: 1, peer: PeerProgram(path: "peer"))

    private func sample(rate: Double, errors: Int? = nil) -> StandardTable.Sample {
        StandardTable.Sample(
            rate: rate, medianMicroseconds: 7.25, p99Microseconds: 1200, processorMicroseconds: 2, errors: errors)
    }

    @Test("Each line runs once before any runs again, and the peer runs with one thread and with two")
    func interleaving() async {
        let lines = table.lines(of: [.codable])
        var order: [StandardTable.Subject] = []
        _ = await table.measure(lines) { subject in
            order.append(subject)
            return sample(rate: 1)
        }
        let round = [lines[0].subject, .peer(callers: 64, threads: 1), .peer(callers: 64, threads: 2)]
        #expect(order == round + round + round)
    }

    @Test("A line has the medians, the errors of all runs, and the ratio to the better median of the peer")
    func summary() {
        let line = table.lines(of: [.codable])[0]
        let samples: [StandardTable.Subject: [StandardTable.Sample]] = [
            line.subject: [3300, 1500, 3000].map { sample(rate: $0, errors: 1) },
            .peer(callers: 64, threads: 1): [2000, 2000, 100].map { sample(rate: $0) },
            .peer(callers: 64, threads: 2): [1000, 9000, 1000].map { sample(rate: $0) },
        ]
        let cells = StandardTable.summary(of: line, samples: samples).cells
        #expect(cells.dropFirst() == ["64", "3,000 ±50 %, and 3 errors", "1.5", "7.3 / 1,200", "2.0"])
    }

    @Test("Every line has valid parameters")
    func parameters() throws {
        for line in table.lines(of: StandardTable.Row.allCases) {
            if case .own(let load) = line.subject { try load.validate() }
        }
    }
}
