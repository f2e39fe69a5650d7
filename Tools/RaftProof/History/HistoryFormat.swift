/// A file format for recorded histories.
package struct HistoryFormat: Hashable, Sendable {
    let name: String

    /// Detects the format from the first line.
    package static let automatic = HistoryFormat(name: "auto")
    /// One event per line, as ``HistoryEvent/line`` writes it. See the article on the history format.
    package static let lines = HistoryFormat(name: "lines")
    /// The log of a Jepsen test on one register: `INFO jepsen.util - 3 :invoke :cas [1 2]`, fields separated by tabs or
    /// spaces.
    package static let jepsen = HistoryFormat(name: "jepsen")
}

/// A history that cannot be read.
package struct HistoryFormatError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The name of the file.
    package let file: String
    /// The line, from 1.
    package let line: Int
    /// The error and how to correct it.
    package let message: String

    /// The error as `file:line: message`.
    package var description: String { "\(file):\(line): \(message)" }
}
