#if SQLite
/// The bound on a statement after its views and common table expressions are written out.
///
/// SQLite copies them for each use, by recursion, before it calls the authorizer or the progress handler. A long
/// chain overflows the stack, and 40 that each use the one before twice need 2^40 copies. So this type counts
/// the copies first. It ignores scopes: a name stands for all that have it.
struct Expansion {
    static let maximumSize = 1_000_000
    private static let maximumSelects = 1000
    private static let maximumDepth = 10_000
    /// The depth that each view or common table expression adds.
    private static let depthOfPart = 50

    /// An outline, with the state of the walk through it.
    private final class Text {
        let parts: [StatementOutline.Part]
        var numbers: [[UInt8]: [Int]] = [:]
        /// The parts that are being expanded. If one uses itself, SQLite does not copy it again.
        var open: Set<Int> = []
        var used: Set<Int> = []

        init(_ outline: StatementOutline) {
            parts = outline.parts
            for number in parts.indices.dropFirst() { numbers[parts[number].name, default: []].append(number) }
        }
    }

    /// The views by name; nil until a statement needs them.
    private var views: [[UInt8]: [Text]]?
    private var size = 0
    private var selects = 0

    /// Throws an ``SQLError`` if a statement is too large to compile.
    mutating func check(_ statement: StatementOutline, on connection: RawConnection) throws {
        try check(Text(statement), on: connection)
    }

    /// Checks all tables, views and triggers. A statement can make SQLite compile them without naming them.
    mutating func checkSchema(of connection: RawConnection) throws {
        for (_, text) in try Self.texts(ofType: "table", on: connection) { try check(text, on: connection) }
        var total = 0
        for (_, text) in try Self.texts(ofType: "view", on: connection)
            + Self.texts(ofType: "trigger", on: connection)
        {
            try check(text, on: connection)
            total += size
            guard total <= Self.maximumSize else {
                throw Self.refusal("all views and triggers have more than \(Self.maximumSize) tokens")
            }
        }
    }

    private mutating func check(_ text: Text, on connection: RawConnection) throws {
        size = 0
        selects = 0
        // Parts without a SELECT may be generated columns or windows. Each can use the one before.
        let columns = text.parts.dropFirst().filter { $0.selects == 0 }
        guard columns.reduce(0, { $0 + $1.depth + 5 }) <= Self.maximumDepth else {
            throw SQLError(
                .limit, "the generated columns of a table, or the named windows, have too many tokens: use fewer")
        }
        // An unused part may be a window, and `ALTER TABLE` expands unused common table expressions too.
        for number in [0] + text.parts.indices.dropFirst().reversed() where !text.used.contains(number) {
            try expand(number, of: text, depth: 0, on: connection)
        }
    }

    private mutating func expand(_ number: Int, of text: Text, depth: Int, on connection: RawConnection) throws {
        let part = text.parts[number]
        let depth = depth + part.depth + Self.depthOfPart
        size += max(1, part.size)
        selects += part.selects
        if size > Self.maximumSize { throw Self.refusal("the SQL has more than \(Self.maximumSize) tokens") }
        if selects > Self.maximumSelects {
            throw Self.refusal("the SQL has more than \(Self.maximumSelects) SELECTs")
        }
        if depth > Self.maximumDepth { throw Self.refusal("the SQL is nested too deeply") }
        text.used.insert(number)
        text.open.insert(number)
        defer { text.open.remove(number) }
        for name in part.tables {
            for inner in text.numbers[name] ?? [] where !text.open.contains(inner) {
                try expand(inner, of: text, depth: depth, on: connection)
            }
            for view in try views(named: name, on: connection) where !view.open.contains(0) {
                try expand(0, of: view, depth: depth, on: connection)
            }
        }
    }

    private mutating func views(named name: [UInt8], on connection: RawConnection) throws -> [Text] {
        if views == nil {
            let all = try Self.texts(ofType: "view", on: connection)
            views = Dictionary(all.map { ($0.name, [$0.text]) }, uniquingKeysWith: +)
        }
        return views?[name] ?? []
    }

    private static func texts(ofType type: String, on connection: RawConnection) throws -> [(
        name: [UInt8], text: Text
    )] {
        try connection.withStatement("SELECT name, sql FROM sqlite_master WHERE type = ?1 ORDER BY rowid") { rows in
            try rows.bind(type, at: 1)
            var texts: [(name: [UInt8], text: Text)] = []
            while try rows.step() {
                let text = rows.text(at: 1).withCString { Text(StatementOutline($0, isOneStatement: false)) }
                texts.append((StatementOutline.key(rows.bytes(at: 0)), text))
            }
            return texts
        }
    }

    private static func refusal(_ problem: String) -> SQLError {
        SQLError(.limit, "\(problem), with each use of a view or a WITH clause written out: simplify it")
    }
}
#endif
