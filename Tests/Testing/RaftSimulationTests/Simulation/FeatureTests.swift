import RaftTesting
import Testing

@testable import RaftSimulation

@Suite("The features of a plan")
struct FeatureTests {
    private func features(of seed: UInt64, _ needs: SimulationNeeds = SimulationNeeds()) -> Set<Feature> {
        var random = SeededRandom(seed: seed, of: .plan)
        return Feature.choose(for: needs, using: &random)
    }

    @Test("Two features are chosen together unless they conflict")
    func pairs() {
        let chosen = (1...2000).map { features(of: $0) }
        for first in Feature.allCases {
            for second in Feature.allCases {
                let occurs = chosen.contains { $0.contains(first) && $0.contains(second) }
                #expect(occurs == (first.conflict(with: second) == nil), "\(first) and \(second)")
            }
        }
    }

    @Test("A run has the features that it needs, with their prerequisites")
    func needs() {
        for seed: UInt64 in 1...50 {
            #expect(
                features(of: seed, SimulationNeeds([.heavyCommands])).isSuperset(of: [.heavyCommands, .space, .stored]))
        }
    }

    @Test("The plan for a user's state machine has only features that work with any")
    func universal() {
        let chosen = (1...30).flatMap { SimulationPlan(seed: $0).cluster.features }
        #expect(Set(chosen) == Feature.universal)
    }
}
