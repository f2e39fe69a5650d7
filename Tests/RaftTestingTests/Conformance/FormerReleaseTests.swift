import RaftCore
import RaftTesting
import Testing

@Suite("The conformance suite with a former release of the state machine")
struct FormerReleaseTests {
    struct Former: StateMachine, Codable {
        enum Command: Codable, Sendable { case add(Int) }
        private var total = 0
        mutating func apply(_ command: Command) -> Int {
            switch command {
            case .add(let number): total += number
            }
            return total
        }
    }

    /// The former release does not know `reset`.
    struct WithoutVersion: StateMachine, Codable, Equatable {
        enum Command: Codable, Sendable { case add(Int), reset }
        private var total = 0
        mutating func apply(_ command: Command) -> Int {
            if case .add(let number) = command { total += number } else { total = 0 }
            return total
        }
    }

    struct OtherEffect: StateMachine, Codable, Equatable {
        static var version: Int { 2 }
        private var total = 0
        mutating func apply(_ command: Former.Command) -> Int {
            switch command {
            case .add(let number): total += 2 * number
            }
            return total
        }
    }

    /// It writes the new state before the new version is in use.
    struct OtherSnapshot: StateMachine, Codable, Equatable {
        static var version: Int { 2 }
        private var sum = 0
        mutating func apply(_ command: Former.Command) -> Int {
            switch command {
            case .add(let number): sum += number
            }
            return sum
        }
    }

    /// An old command sets the new field, which the snapshots of the former release lack.
    struct EarlyField: StateMachine, Codable, Equatable {
        static var version: Int { 2 }
        private var total = 0
        private var count: Int?
        mutating func apply(_ command: Former.Command) -> Int {
            switch command {
            case .add(let number): total += number
            }
            count = (count ?? 0) + 1
            return total
        }
    }

    /// Returns the names of the properties that a state machine breaks beside the former release.
    private func broken<Machine: StateMachine & Equatable>(
        _ make: @escaping @Sendable () -> Machine,
        _ command: @escaping @Sendable (inout SeededRandom) -> Machine.Command
    ) async -> [String] {
        await StateMachineConformance(make: make, command: command, state: { $0 })
            .upgrading(from: { Former() }).check().failures.map(\.property.name)
    }

    @Test("It finds what two releases do differently before the new version is in use (C10)")
    func mistakes() async {
        #expect(
            await broken({ WithoutVersion() }) { random in random.chance(100) ? .reset : .add(1) }
                == ["former-outputs", "former-snapshots"])
        #expect(await broken({ OtherEffect() }) { _ in .add(1) } == ["former-outputs", "former-snapshots"])
        #expect(await broken({ OtherSnapshot() }) { _ in .add(1) } == ["former-snapshots"])
        #expect(await broken({ EarlyField() }) { _ in .add(1) } == ["former-snapshots"])
    }
}
