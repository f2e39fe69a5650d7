#if SQLite
import RaftFiles
import RaftSQLite

/// The statements in a file or a pipe, with the line endings that the `sqlite3` shell would read.
///
/// An editor or Git may have converted each line ending to CRLF, also those within a literal. Only then is it safe to
/// convert them back: in a script with any plain LF, such as a dump, a carriage return is a part of a value.
struct SQLScript {
    private static let maximumBytes = 256 << 20
    private static let lineFeed = UInt8(ascii: "\n")
    private static let carriageReturn = UInt8(ascii: "\r")

    let text: String
    /// The line that tells the user of converted line endings; nil if the text is unchanged.
    let notice: String?

    /// - Parameter path: The file; nil for standard input.
    init(reading path: String?) throws(Failure) {
        let file: TextFile
        do throws(TextFileError) {
            if let path {
                file = try TextFile(path: path, maximumBytes: Self.maximumBytes)
            } else {
                file = try TextFile.standardInput(maximumBytes: Self.maximumBytes)
            }
        } catch {
            guard BinaryFormat(of: error.bytes) == .sqlite else { throw Failure(error) }
            throw Failure(.usage, "\(error.file) is an SQLite database, and not a script: load it with raftd restore")
        }
        try self.init(file)
    }

    init(_ file: TextFile) throws(Failure) {
        let lines = file.text.utf8.split(separator: Self.lineFeed, omittingEmptySubsequences: false)
        let terminated = lines.dropLast()
        // Without any LF, nothing tells whether a CR within quotes is a line ending or a part of the value.
        if terminated.isEmpty, lines[0].dropLast().contains(Self.carriageReturn) {
            throw Failure(.usage, "the lines of \(file.name) end in CR alone: save it with LF or CRLF")
        }
        try Self.check(file.text, of: file.name)
        guard !terminated.isEmpty, terminated.allSatisfy({ $0.last == Self.carriageReturn }) else {
            text = file.text
            notice = nil
            return
        }
        let converted = terminated.map { $0.dropLast() } + lines.suffix(1)
        text = String(decoding: Array(converted.joined(separator: [Self.lineFeed])), as: UTF8.self)
        notice = "every line of \(file.name) ends in CRLF, which is read as LF, also within quotes"
    }

    /// Throws if SQLite would read a text otherwise than its author sees it.
    static func check(_ text: String, of source: String) throws(Failure) {
        guard let mistake = SQLStatement(text).hiddenMistake else { return }
        throw Failure(.usage, "line \(mistake.line) of \(source) \(mistake.advice)")
    }
}
#endif
