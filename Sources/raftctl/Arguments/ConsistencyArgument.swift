import ArgumentParser
import RaftCore
import RaftPlatform

/// The name of a read consistency.
struct ConsistencyArgument: ExpressibleByArgument {
    private static let known: KeyValuePairs<String, ReadGuarantee> = [
        "linearizable": .linearizable, "lease": .lease, "follower": .follower, "stale": .stale,
    ]

    let guarantee: ReadGuarantee

    init(_ guarantee: ReadGuarantee) { self.guarantee = guarantee }

    init?(argument: String) {
        let name = ValueText.word(argument, among: Self.allValueStrings)
        guard let match = Self.known.first(where: { $0.key == name }) else { return nil }
        self.init(match.value)
    }

    var defaultValueDescription: String { Self.known.first { $0.value == guarantee }?.key ?? "" }
    static var allValueStrings: [String] { known.map(\.key) }
}
