import NIOHTTP1
import RaftFiles

/// The headers that the user adds to each request.
///
/// They are secret. So no setting holds them, because `check` prints settings, and no error quotes them.
enum RequestHeaders: Sendable {
    case fixed(HTTPHeaders)
    /// A file with one `Name: value` on each line. It is read for each request, so that a token can be rotated.
    case file(GivenOption)

    /// The headers that describe the body and the connection, which only the exporter can know.
    private static let reserved: Set = [
        "connection", "content-encoding", "content-length", "content-type", "transfer-encoding",
    ]
    private static let maximumFileBytes = 64 << 10

    /// Parses the value of `OTEL_EXPORTER_OTLP_HEADERS`.
    init(list: GivenOption) throws(OptionProblem) {
        let pairs = try list.pairs()
        for (position, pair) in pairs.enumerated() {
            guard let mistake = Self.mistake(name: pair.name, value: pair.value) else { continue }
            throw list.problem("has a mistake in entry \(position + 1): \(mistake)")
        }
        self = .fixed(HTTPHeaders(pairs.map { ($0.name, $0.value) }))
    }

    /// Returns the current headers.
    func load() throws(OptionProblem) -> HTTPHeaders {
        switch self {
        case .fixed(let headers): headers
        case .file(let file): try Self.read(file)
        }
    }

    private static func read(_ file: GivenOption) throws(OptionProblem) -> HTTPHeaders {
        let content = try file.readFile(expecting: "a readable file") { path throws(TextFileError) in
            try TextFile(path: path, maximumBytes: maximumFileBytes, allowsPipe: false)
        }
        var headers = HTTPHeaders()
        for line in content.lines where !line.text.hasPrefix("#") {
            func wrong(_ mistake: String) -> OptionProblem {
                file.problem("names \(file.text), which has a mistake in line \(line.number): \(mistake)")
            }
            let bytes = line.text.utf8
            guard let colon = bytes.firstIndex(of: UInt8(ascii: ":")) else { throw wrong("write NAME: VALUE") }
            let name = bytes[..<colon].trimmed
            let value = bytes[colon...].dropFirst().trimmed
            if let mistake = mistake(name: name, value: value) { throw wrong(mistake) }
            headers.add(name: name, value: value)
        }
        return headers
    }

    /// Returns why this is not a valid header (RFC 9110, section 5); nil if it is one.
    private static func mistake(name: String, value: String) -> String? {
        let isToken = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "!#$%&'*+-.^_`|~".contains($0)) }
        guard isToken, !name.isEmpty else { return "the name of a header has letters, digits and hyphens" }
        guard !reserved.contains(name.lowercased()) else { return "remove \(name), which the exporter sets itself" }
        let hasControl = value.utf8.contains { ($0 < 0x20 && $0 != UInt8(ascii: "\t")) || $0 == 0x7F }
        return hasControl ? "remove the line break or control character from the value" : nil
    }
}

extension HTTPHeaders {
    /// Returns a message of the collector without the values of these headers, which it may quote when it rejects them.
    ///
    /// Single words count too, because the token in `Bearer TOKEN` may be quoted alone. Words of fewer than four bytes
    /// are no secrets, and would match everywhere.
    func redacting(_ message: String) -> String {
        let words = flatMap { $0.value.split(separator: " ") }.filter { $0.utf8.count >= 4 }
        // The longest go first, because one may contain another.
        return words.sorted { $0.count > $1.count }.reduce(message) { $0.replacing($1, with: "***") }
    }
}
