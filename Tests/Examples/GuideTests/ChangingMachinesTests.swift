import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import StockDaemon

/// The guide "Changing a state machine".
@Suite("A state machine in three releases")
struct ChangingMachinesTests {
    @Test("Each release conforms, also beside the release before it (C10)", .slow)
    func releases() async throws {
        try await StateMachineConformance(
            make: { Second.Stock() },
            command: { random in
                let item = "item \(random.index(below: 9))"
                let number = Int.random(in: 0...9, using: &random)
                return random.chance(500) ? .deliver(item: item, amount: number) : .setPrice(item: item, price: number)
            },
            state: { [$0.amounts, $0.prices ?? [:]] }
        ).upgrading(from: { First.Stock() }).check().requireConformance()

        typealias Stock = Third.Stock
        typealias FormerStock = Second.Stock
        try await StateMachineConformance(
            make: { Stock() },
            command: { random in
                let item = "item \(random.index(below: 9))"
                let number = Int.random(in: 0...9, using: &random)
                return random.chance(500) ? .deliver(item: item, amount: number) : .setPrice(item: item, price: number)
            },
            state: { $0.items }
        ).upgrading(
            from: { FormerStock() },
            command: { random in
                let item = "item \(random.index(below: 9))"
                return random.chance(500) ? .deliver(item: item, amount: 3) : .setPrice(item: item, price: 7)
            }
        ).check().requireConformance()
    }
}
