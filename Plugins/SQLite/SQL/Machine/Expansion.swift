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

    /// A table, a view or a trigger of the schema.
    private struct Object {
        let type: String
        let name: [UInt8]
        let outline: StatementOutline

        var key: [UInt8] { name.withUnsafeBytes(StatementOutline.key) }
    }

    /// The result of a check of the whole schema, with which later additions can be checked alone.
    ///
    /// Dropped objects stay in it, so both properties are upper bounds.
    struct SchemaSummary {
        /// The size of all views and triggers.
        fileprivate var size = 0
        /// The names that stand where a view can. A new view with such a name enlarges other objects.
        fileprivate var usedNames: Set<[UInt8]> = []
    }

    /// The views by their keys, which several names may share; nil until a statement needs them.
    private var views: [[UInt8]: [(name: [UInt8], text: Text)]]?
    private var size = 0
    private var selects = 0

    /// Throws an ``SQLError`` if a statement is too large to compile.
    mutating func check(_ statement: StatementOutline, on connection: RawConnection) throws {
        guard statement.parts.count == 1, statement.parts[0].tables.isEmpty else {
            return try check(Text(statement), on: connection)
        }
        // There is nothing to write out, as in each row of a dump.
        size = 0
        selects = 0
        _ = try count(statement.parts[0], atDepth: 0)
    }

    /// Checks all tables, views and triggers. A statement can make SQLite compile them without naming them.
    /// - Returns: The bytes that were read and the tokens that were written out, as a measure of the work.
    mutating func checkSchema(of connection: RawConnection, into summary: inout SchemaSummary?) throws -> Int {
        var new = SchemaSummary()
        var bytes = 0
        for object in try Self.objects(after: 0, on: connection) {
            try check(object, into: &new, on: connection)
            bytes += object.outline.length
            guard new.size <= Self.maximumSize else {
                throw Self.refusal("all views and triggers have more than \(Self.maximumSize) tokens")
            }
        }
        summary = new
        return bytes + new.size
    }

    /// Registers the objects after a row of `sqlite_master`, and checks them.
    /// - Returns: False if the whole schema must be checked.
    mutating func addObjects(after row: Int64, to summary: inout SchemaSummary?, on connection: RawConnection) throws
        -> Bool
    {
        let added = try Self.objects(after: row, on: connection)
        let newViews = added.filter { $0.type == "view" }
        for view in newViews { views?[view.key, default: []].append((view.name, Text(view.outline))) }
        guard var known = summary.take() else { return added.allSatisfy { $0.type == "table" } }
        guard !newViews.contains(where: { known.usedNames.contains($0.key) }) else { return false }
        for object in added { try check(object, into: &known, on: connection) }
        summary = known
        return known.size <= Self.maximumSize
    }

    mutating func removeView(named name: String) {
        let bytes = Array(name.utf8)
        views?[bytes.withUnsafeBytes(StatementOutline.key)]?.removeAll { $0.name == bytes }
    }

    private mutating func check(_ object: Object, into summary: inout SchemaSummary, on connection: RawConnection)
        throws
    {
        try check(Text(object.outline), on: connection)
        if object.type != "table" { summary.size += size }
        for part in object.outline.parts { summary.usedNames.formUnion(part.tables) }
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

    /// Counts one copy of a part, and returns the depth of what it uses.
    private mutating func count(_ part: StatementOutline.Part, atDepth depth: Int) throws -> Int {
        let depth = depth + part.depth + Self.depthOfPart
        size += max(1, part.size)
        selects += part.selects
        if size > Self.maximumSize { throw Self.refusal("the SQL has more than \(Self.maximumSize) tokens") }
        if selects > Self.maximumSelects {
            throw Self.refusal("the SQL has more than \(Self.maximumSelects) SELECTs")
        }
        if depth > Self.maximumDepth { throw Self.refusal("the SQL is nested too deeply") }
        return depth
    }

    private mutating func expand(_ number: Int, of text: Text, depth: Int, on connection: RawConnection) throws {
        let part = text.parts[number]
        let depth = try count(part, atDepth: depth)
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
            let all = try Self.objects(after: 0, onlyViews: true, on: connection)
            views = Dictionary(all.map { ($0.key, [($0.name, Text($0.outline))]) }, uniquingKeysWith: +)
        }
        return views?[name]?.map(\.text) ?? []
    }

    private static func objects(after row: Int64, onlyViews: Bool = false, on connection: RawConnection) throws
        -> [Object]
    {
        let condition = onlyViews ? "type = 'view'" : "type <> 'index'"
        let sql = "SELECT type, name, sql FROM sqlite_master WHERE rowid > ?1 AND \(condition) ORDER BY rowid"
        return try connection.withStatement(sql) { rows in
            try rows.bind(row, at: 1)
            var objects: [Object] = []
            while try rows.step() {
                let outline = rows.text(at: 2).withCString { StatementOutline($0, isOneStatement: false) }
                objects.append(Object(type: rows.text(at: 0), name: Array(rows.bytes(at: 1)), outline: outline))
            }
            return objects
        }
    }

    private static func refusal(_ problem: String) -> SQLError {
        SQLError(.limit, "\(problem), with each use of a view or a WITH clause written out: simplify it")
    }
}
#endif
