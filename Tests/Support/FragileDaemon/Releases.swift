import FoundationEssentials
import RaftDaemon

/// The careless and correct releases of a bank, which `Tests/EndToEnd/check-releases.py` rolls out.
///
/// A program for each would take long to build, so the environment variable `RELEASE` chooses one.
enum Release: String {
    case original
    // Mistakes without a version.
    case changedApply, changedRareCommand, uuid, date, dictionaryOrder, crash
    case addedCommand, renamedLabel, renamedField
    // Mistakes in a command that has a version.
    case versionedUUID, versionedCrash
    // The correct releases of the guide "Changing a state machine".
    case rebuilt, versionedCommand, versionedApply, declaredRename, droppedField, replacedState

    static let current = ProcessInfo.processInfo.environment["RELEASE"].flatMap(Release.init) ?? .original

    var module: RaftModule {
        switch self {
        case .original, .rebuilt, .changedApply, .changedRareCommand, .uuid, .date, .dictionaryOrder, .crash:
            .machine("bank") { _ in OriginalBank() }
        case .addedCommand, .versionedCommand, .versionedUUID, .versionedCrash: .machine("bank") { _ in ReceiptBank() }
        case .renamedLabel, .renamedField, .declaredRename: .machine("bank") { _ in RenamedBank() }
        case .versionedApply: .machine("bank") { _ in BranchingBank() }
        case .droppedField: .machine("bank") { _ in NotelessBank() }
        case .replacedState: .machine("bank") { _ in RestructuredBank() }
        }
    }
}

/// A state machine with one account, whose balance is the answer to every query.
protocol Bank: StateMachine where Query == String, Answer == Int {
    var balance: Int { get }
}

extension Bank {
    static var name: String { "Bank" }

    func answer(_ query: String) -> Int { balance }
}

/// The first release, and those that change only its `apply`.
struct OriginalBank: Bank, Codable {
    enum Command: Codable, Sendable {
        case deposit(amount: Int, note: String?)
    }

    var balance = 0
    var note: String?

    mutating func apply(_ command: Command, at entry: EntryPosition) {
        switch command {
        case .deposit(let amount, let note):
            balance += amount
            self.note = note ?? self.note
        }
        switch Release.current {
        case .changedApply: balance -= 1
        case .changedRareCommand where note == "rare": balance -= 1
        case .uuid: note = UUID().uuidString
        case .date: note = "\(Date().timeIntervalSince1970)"
        case .dictionaryOrder: note = note.map { String(Dictionary(grouping: $0) { $0 }.keys) }
        case .crash: note = [String]()[balance]
        default: break
        }
    }
}

/// The releases that add a command and a field.
struct ReceiptBank: Bank, Codable {
    enum Command: Codable, Sendable {
        case deposit(amount: Int, note: String?)
        case issueReceipt
    }

    static var version: Int { Release.current == .addedCommand ? 1 : 2 }

    static func traits(of command: Command) -> CommandTraits {
        switch command {
        case .deposit: CommandTraits()
        case .issueReceipt: CommandTraits(version: version)
        }
    }

    var balance = 0
    var note: String?
    var receipt: String?

    mutating func apply(_ command: Command, at entry: EntryPosition) {
        switch (command, Release.current) {
        case (.deposit(let amount, let note), _):
            balance += amount
            self.note = note ?? self.note
        case (.issueReceipt, .versionedUUID): receipt = UUID().uuidString
        case (.issueReceipt, .versionedCrash): receipt = [String]()[balance]
        case (.issueReceipt, _): receipt = "\(balance)"
        }
    }
}

/// The releases that rename a label and a field. The careless ones declare only one of the two.
struct RenamedBank: Bank, EvolvedCodable {
    enum Command: EvolvedCodable, Sendable {
        case deposit(cents: Int, note: String?)

        static var fieldChanges: [FieldChange] {
            Release.current == .renamedLabel ? [] : [.renamed("deposit.amount", to: "cents")]
        }
    }

    static var fieldChanges: [FieldChange] { Release.current == .renamedField ? [] : [.renamed("note", to: "memo")] }

    var balance = 0
    var memo: String?

    mutating func apply(_ command: Command, at entry: EntryPosition) {
        switch command {
        case .deposit(let cents, let note):
            balance += cents
            memo = note ?? memo
        }
    }
}

/// The release that changes what a command does once its version is active.
struct BranchingBank: Bank, Codable {
    static var version: Int { 2 }

    var balance = 0
    var note: String?

    mutating func apply(_ command: OriginalBank.Command, at entry: EntryPosition) {
        switch command {
        case .deposit(let amount, let note):
            balance += amount
            self.note = note ?? (entry.version < 2 ? self.note : "\(balance)")
        }
    }
}

/// The release that drops a field on which nothing depends.
struct NotelessBank: Bank, EvolvedCodable {
    enum Command: EvolvedCodable, Sendable {
        case deposit(amount: Int)

        static var fieldChanges: [FieldChange] { [.dropped("deposit.note")] }
    }

    static var fieldChanges: [FieldChange] { [.dropped("note")] }

    var balance = 0

    mutating func apply(_ command: Command, at entry: EntryPosition) {
        switch command {
        case .deposit(let amount): balance += amount
        }
    }
}

/// The release that replaces the whole state, and keeps the old format until its version is active.
struct RestructuredBank: Bank, SnapshotView {
    static var version: Int { 2 }

    var accounts = [OriginalBank()]
    var balance: Int { accounts[0].balance }
    var hasReproducibleDigest: Bool { true }

    mutating func apply(_ command: OriginalBank.Command, at entry: EntryPosition) {
        accounts[0].apply(command, at: entry)
    }

    func snapshot() -> (any SnapshotView)? { self }

    func write(to sink: SnapshotSink) throws {
        try sink.version < 2 ? sink.encode(accounts[0]) : sink.encode(accounts)
    }

    mutating func restore(from source: SnapshotSource) throws {
        accounts = try source.version < 2 ? [source.decode()] : source.decode()
    }
}
