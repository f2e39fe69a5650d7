import RaftDaemon

// A state machine in three releases: the code of the guide "Changing a state machine".

/// The first release.
enum First {
    struct Stock: StateMachine, Codable {
        enum Command: Codable, Sendable {
            case deliver(item: String, amount: Int)
        }

        private(set) var amounts: [String: Int] = [:]

        mutating func apply(_ command: Command, at entry: EntryPosition) -> Int {
            switch command {
            case .deliver(let item, let amount):
                amounts[item, default: 0] &+= amount
                return amounts[item, default: 0]
            }
        }
    }
}

/// The second release has a new command and a new field.
enum Second {
    struct Stock: StateMachine, Codable {
        enum Command: Codable, Sendable {
            case deliver(item: String, amount: Int)
            case setPrice(item: String, price: Int)
        }

        static var version: Int { 2 }

        static func traits(of command: Command) -> CommandTraits {
            switch command {
            case .deliver: CommandTraits()
            case .setPrice: CommandTraits(version: 2)
            }
        }

        private(set) var amounts: [String: Int] = [:]
        private(set) var prices: [String: Int]?

        mutating func apply(_ command: Command, at entry: EntryPosition) -> Int {
            switch command {
            case .deliver(let item, let amount):
                amounts[item, default: 0] &+= amount
                return amounts[item, default: 0]
            case .setPrice(let item, let price):
                prices = (prices ?? [:]).merging([item: price]) { $1 }
                return price
            }
        }
    }
}

/// The third release replaces the whole state.
enum Third {
    struct Item: Codable, Equatable, Sendable {
        var amount = 0
        var price: Int?
    }

    struct FormerState: Codable {
        var amounts: [String: Int]
        var prices: [String: Int]?
    }

    struct Stock: StateMachine {
        typealias Command = Second.Stock.Command

        static var version: Int { 3 }

        static func traits(of command: Command) -> CommandTraits { Second.Stock.traits(of: command) }

        private(set) var items: [String: Item] = [:]

        mutating func apply(_ command: Command, at entry: EntryPosition) -> Int {
            switch command {
            case .deliver(let item, let amount):
                items[item, default: Item()].amount &+= amount
                return items[item, default: Item()].amount
            case .setPrice(let item, let price):
                items[item, default: Item()].price = price
                return price
            }
        }

        func snapshot() -> (any SnapshotView)? { StockView(items: items) }

        mutating func restore(from source: SnapshotSource) throws {
            if source.version < 3 {
                let former: FormerState = try source.decode()
                items = former.amounts.mapValues { Item(amount: $0) }
                for (item, price) in former.prices ?? [:] { items[item, default: Item()].price = price }
            } else {
                items = try source.decode()
            }
        }
    }

    struct StockView: SnapshotView {
        let items: [String: Item]

        var hasReproducibleDigest: Bool { true }

        func write(to sink: SnapshotSink) throws {
            guard sink.version < 3 else { return try sink.encode(items) }
            let prices = items.compactMapValues(\.price)
            try sink.encode(FormerState(amounts: items.mapValues(\.amount), prices: prices.isEmpty ? nil : prices))
        }
    }
}
