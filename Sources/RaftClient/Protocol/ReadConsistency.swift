package import RaftCore

/// The encoded form of a `ReadGuarantee`.
package struct ReadConsistency: Hashable, Sendable {
    package let rawValue: UInt8
    /// The maximum age of the answer in nanoseconds. 0 if it is not bounded.
    let atMost: UInt64

    package init(rawValue: UInt8, atMost: UInt64 = 0) {
        self.rawValue = rawValue
        self.atMost = atMost
    }

    package init(_ guarantee: ReadGuarantee) {
        switch guarantee.kind {
        case .linearizable: self.init(rawValue: 1)
        case .lease: self.init(rawValue: 2)
        case .follower: self.init(rawValue: 3)
        case .anyAge: self.init(rawValue: 4)
        case .stale(let age): self.init(rawValue: Self.bounded, atMost: age)
        }
    }

    static let bounded: UInt8 = 5

    package static let linearizable = ReadConsistency(.linearizable)

    /// The guarantee, or nil if only a later release knows it.
    package var guarantee: ReadGuarantee? {
        switch rawValue {
        case 1: .linearizable
        case 2: .lease
        case 3: .follower
        case 4: .stale
        case Self.bounded: ReadGuarantee(kind: .stale(atMost: atMost))
        default: nil
        }
    }

    /// Whether only the leader can answer.
    var wantsLeader: Bool { guarantee == .linearizable || guarantee == .lease }
}
