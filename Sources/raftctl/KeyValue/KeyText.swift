import RaftClient
import RaftKeyValue

/// Returns bytes in a form that fits on one line. A backslash, a tab and the ends of lines become `\\`, `\t`, `\n` and
/// `\r`.
func escaped(_ bytes: [UInt8]) -> [UInt8] {
    var result: [UInt8] = []
    result.reserveCapacity(bytes.count)
    for byte in bytes {
        switch byte {
        case UInt8(ascii: "\\"): result += Array(#"\\"#.utf8)
        case UInt8(ascii: "\t"): result += Array(#"\t"#.utf8)
        case UInt8(ascii: "\n"): result += Array(#"\n"#.utf8)
        case UInt8(ascii: "\r"): result += Array(#"\r"#.utf8)
        default: result.append(byte)
        }
    }
    return result
}

/// Returns a line with these fields, escaped and separated by tabs. A field that is nil is left out.
func line(_ fields: [UInt8]?...) -> [UInt8] {
    fields.compactMap { $0.map(escaped) }.joined(separator: [UInt8(ascii: "\t")]) + [UInt8(ascii: "\n")]
}

extension JSON {
    /// Creates the object of an item. Without a value, its member `value` is null.
    init(_ item: KeyValueItem, withValue: Bool = true) {
        self.init(key: item.key, value: withValue ? item.value : nil)
        add("createRevision", item.createRevision)
        add("modRevision", item.modRevision)
        add("version", item.version)
        add("lease", item.lease?.description)
    }
}

extension StandardOutput {
    /// Writes the items of a range, with only one page in memory.
    /// - Parameter isSummarized: Whether JSON also has the count, the revision, and whether a limit has cut the list.
    static func write(
        _ request: RangeRequest, of store: KeyValueStore, as format: OutputFormat, isSummarized: Bool
    ) async throws {
        var summary: JSON?
        var separator = ""
        for try await page in store.pages(request) {
            var bytes = format == .json && summary == nil ? Array(#"{"entries":["#.utf8) : []
            for item in page.items {
                switch format {
                case .text: bytes += line(item.key, request.keysOnly ? nil : item.value)
                case .json: bytes += try (separator + JSON.text(JSON(item, withValue: !request.keysOnly))).utf8
                }
                separator = ","
            }
            try write(bytes)
            let revision = request.revision > 0 ? request.revision : page.revision
            summary = ["count": page.count, "more": page.more, "revision": revision]
        }
        guard format == .json, let summary else { return }
        try write(isSummarized ? "]," + JSON.text(summary).dropFirst() + "\n" : "]}\n")
    }
}
