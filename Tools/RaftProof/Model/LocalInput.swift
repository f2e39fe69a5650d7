import RaftCore
import RaftMembership

/// An input to one node, encoded in 36 bits. It is the key under which the result of a step is cached: an exploration
/// meets few states of a single node, but in very many combinations.
struct LocalInput: Sendable {
    enum Kind: UInt64 {
        case deliver, complete, deadline, propose, read, crash, forget, deliverUnknownKind, deliverWithoutEntries,
            deliverFromEarlierIncarnation, change, transfer, snapshot, errand, followerRead
    }

    let kind: Kind
    /// The number of the message, or the index that a read must see.
    let number: UInt32
    /// Further details, depending on the kind: the moment, a position, the number of durable writes, a number that
    /// tells proposals and reads apart, or an errand and its moment.
    let detail: UInt8

    static func deliver(_ message: UInt32, at moment: ModelMoment) -> LocalInput {
        LocalInput(kind: .deliver, number: message, detail: moment.rawValue)
    }
    static func complete(_ position: Int) -> LocalInput {
        LocalInput(kind: .complete, number: 0, detail: UInt8(position))
    }
    static func deadline(_ moment: ModelMoment) -> LocalInput {
        LocalInput(kind: .deadline, number: 0, detail: moment.rawValue)
    }
    static func propose(_ payload: UInt8) -> LocalInput { LocalInput(kind: .propose, number: 0, detail: payload) }
    static func read(_ id: UInt8, sees index: UInt32) -> LocalInput {
        LocalInput(kind: .read, number: index, detail: id)
    }
    static func followerRead(_ id: UInt8, sees index: UInt32) -> LocalInput {
        LocalInput(kind: .followerRead, number: index, detail: id)
    }
    static func crash(durable count: Int) -> LocalInput { LocalInput(kind: .crash, number: 0, detail: UInt8(count)) }

    static let forget = LocalInput(kind: .forget, number: 0, detail: 0)
    static func deliverUnknownKind(_ message: UInt32) -> LocalInput {
        LocalInput(kind: .deliverUnknownKind, number: message, detail: 0)
    }
    static func deliverWithoutEntries(_ message: UInt32) -> LocalInput {
        LocalInput(kind: .deliverWithoutEntries, number: message, detail: 0)
    }
    static func deliverFromEarlierIncarnation(_ message: UInt32) -> LocalInput {
        LocalInput(kind: .deliverFromEarlierIncarnation, number: message, detail: 0)
    }

    static func change(_ number: Int) -> LocalInput { LocalInput(kind: .change, number: 0, detail: UInt8(number)) }
    static func transfer(to slot: Int) -> LocalInput { LocalInput(kind: .transfer, number: 0, detail: UInt8(slot)) }

    static func snapshot(_ number: UInt8) -> LocalInput { LocalInput(kind: .snapshot, number: 0, detail: number) }
    static func errand(_ errand: ModelErrand, at moment: ModelMoment) -> LocalInput {
        LocalInput(kind: .errand, number: 0, detail: errand.rawValue << 4 | moment.rawValue)
    }

    /// Returns the cache key for this input to `server`.
    func key(_ server: UInt32) -> UInt64 {
        UInt64(server) << 40 | kind.rawValue << 36 | UInt64(number) << 8 | UInt64(detail)
    }

    var moment: ModelMoment { ModelMoment(rawValue: kind == .errand ? detail & 15 : detail) ?? .recent }
    var errand: ModelErrand { ModelErrand(rawValue: detail >> 4) ?? .build }
}

/// The result of one node's step.
struct LocalResult: Sendable {
    var server: UInt32
    /// The position of the first message sent, in `ModelTables.sends`.
    var firstSend: Int32
    var sendCount: UInt8
    var heartbeatCount: UInt8
    var landmarks: ModelLandmarks
    /// The position in `ModelTables.violations`; negative if there was no violation.
    var violation: Int32
}
