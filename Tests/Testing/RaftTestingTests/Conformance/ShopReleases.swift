import RaftCore
import RaftTesting

/// A release of a shop with one item. Commands have no outputs and overwrite the state, which hides what it has lost.
protocol ShopRelease: StateMachine, Equatable where Query == String {
    init()
    static func command(using random: inout SeededRandom) -> Command
}

extension ShopRelease where Command == Shop.Command {
    static func command(using random: inout SeededRandom) -> Command {
        .set(price: 1 + random.index(below: 9), note: "note \(random.index(below: 9))")
    }
}

/// The first release, and around it the second ones.
struct Shop: ShopRelease, Codable {
    enum Command: Codable, Sendable {
        case set(price: Int, note: String?)

        var price: Int {
            switch self {
            case .set(let price, _): price
            }
        }
        var note: String? {
            switch self {
            case .set(_, let note): note
            }
        }
    }

    var price: Int?
    var note: String?

    mutating func apply(_ command: Command, at entry: EntryPosition) {
        self = Self(price: command.price, note: command.note)
    }
    func answer(_ field: String) -> String? { field == "note" ? note : price.map { "\($0)" } }
}

// MARK: Careless releases

extension Shop {
    struct RenamedField: ShopRelease, Codable {
        var cost: Int?
        var note: String?

        mutating func apply(_ command: Shop.Command, at entry: EntryPosition) {
            self = Self(cost: command.price, note: command.note)
        }
        func answer(_ field: String) -> String? { Shop(price: cost, note: note).answer(field) }
    }

    struct RenamedLabel: ShopRelease, Codable {
        enum Command: Codable, Sendable { case set(price: Int, remark: String?) }
        var price: Int?
        var note: String?

        static func command(using random: inout SeededRandom) -> Command { .set(price: 1, remark: "new") }
        mutating func apply(_ command: Command, at entry: EntryPosition) {
            if case .set(let price, let remark) = command { self = Self(price: price, note: remark) }
        }
        func answer(_ field: String) -> String? { Shop(price: price, note: note).answer(field) }
    }

    /// Its own commands never have a note, so only those of the former release show the loss.
    struct RemovedField: ShopRelease, Codable {
        enum Command: Codable, Sendable { case set(price: Int) }
        var price: Int?

        static func command(using random: inout SeededRandom) -> Command { .set(price: 1) }
        mutating func apply(_ command: Command, at entry: EntryPosition) {
            if case .set(let price) = command { self.price = price }
        }
        func answer(_ field: String) -> String? { Shop(price: price).answer(field) }
    }

    struct NewCommand: ShopRelease, Codable {
        enum Command: Codable, Sendable { case set(price: Int, note: String?), clear }
        var price: Int?
        var note: String?

        static func command(using random: inout SeededRandom) -> Command { .clear }
        mutating func apply(_ command: Command, at entry: EntryPosition) {
            if case .set(let price, let note) = command { self = Self(price: price, note: note) } else { self = Self() }
        }
        func answer(_ field: String) -> String? { Shop(price: price, note: note).answer(field) }
    }

    /// Stores cents, and gives the same answers as before.
    struct ChangedArithmetic: ShopRelease, Codable {
        var price: Int?
        var note: String?

        mutating func apply(_ command: Shop.Command, at entry: EntryPosition) {
            self = Self(price: command.price * 100, note: command.note)
        }
        func answer(_ field: String) -> String? { Shop(price: price.map { $0 / 100 }, note: note).answer(field) }
    }

    struct ChangedType: ShopRelease, Codable {
        var price: String?
        var note: String?

        mutating func apply(_ command: Shop.Command, at entry: EntryPosition) {
            self = Self(price: "\(command.price)", note: command.note)
        }
        func answer(_ field: String) -> String? { field == "note" ? note : price }
    }

    struct ChangedAnswer: ShopRelease, Codable {
        var price: Int?
        var note: String?

        mutating func apply(_ command: Shop.Command, at entry: EntryPosition) {
            self = Self(price: command.price, note: command.note)
        }
        func answer(_ field: String) -> String? { note }
    }

    /// Has the right state, snapshots and digests, until it restores a snapshot.
    struct LossyRestore: ShopRelease {
        var shop = Shop()

        mutating func apply(_ command: Shop.Command, at entry: EntryPosition) { shop.apply(command, at: entry) }
        func answer(_ field: String) -> String? { shop.answer(field) }
        func snapshot() throws -> (any SnapshotView)? { try shop.snapshot() }
        mutating func restore(from source: SnapshotSource) throws {
            try shop.restore(from: source)
            shop.price = nil
        }
    }

    /// Leaves the note out of the snapshots for the former release.
    struct LossySnapshot: ShopRelease {
        struct View: SnapshotView {
            let shop: Shop
            func write(to sink: SnapshotSink) throws {
                try sink.encode(sink.version < 2 ? Shop(price: shop.price) : shop)
            }
        }

        static var version: Int { 2 }
        var shop = Shop()

        mutating func apply(_ command: Shop.Command, at entry: EntryPosition) { shop.apply(command, at: entry) }
        func answer(_ field: String) -> String? { shop.answer(field) }
        func snapshot() -> (any SnapshotView)? { View(shop: shop) }
        mutating func restore(from source: SnapshotSource) throws { shop = try source.decode() }
    }
}

// MARK: Careful releases

extension Shop {
    struct KeepsStoredName: ShopRelease, Codable {
        enum CodingKeys: String, CodingKey { case cost = "price", note }
        var cost: Int?
        var note: String?

        mutating func apply(_ command: Shop.Command, at entry: EntryPosition) {
            self = Self(cost: command.price, note: command.note)
        }
        func answer(_ field: String) -> String? { Shop(price: cost, note: note).answer(field) }
    }

    /// Keeps the note until version 2 is in use.
    struct DropsFieldInVersion: ShopRelease {
        static var version: Int { 2 }
        var shop = Shop()

        mutating func advance(to entry: EntryPosition) {
            if entry.version >= 2 { shop.note = nil }
        }
        mutating func apply(_ command: Shop.Command, at entry: EntryPosition) {
            shop = Shop(price: command.price, note: entry.version < 2 ? command.note : nil)
        }
        func answer(_ field: String) -> String? { shop.answer(field) }
        func snapshot() throws -> (any SnapshotView)? { try shop.snapshot() }
        mutating func restore(from source: SnapshotSource) throws { try shop.restore(from: source) }
    }

    /// Reads the note of a former snapshot, and discards it.
    struct DropsFieldAtOnce: ShopRelease {
        var price: Int?

        mutating func apply(_ command: Shop.Command, at entry: EntryPosition) { price = command.price }
        func answer(_ field: String) -> String? { Shop(price: price).answer(field) }
        func snapshot() throws -> (any SnapshotView)? { try Shop(price: price).snapshot() }
        mutating func restore(from source: SnapshotSource) throws { price = (try source.decode() as Shop).price }
    }
}
