package import RaftSimulation

/// Reads recorded histories.
///
/// ```swift
/// let operations = try HistoryReader(file: "run.history").read(bytes)
/// let verdict = LinearizabilityChecker().check(operations)
/// ```
///
/// Operations that failed for certain are left out. Those that were still under way at the end are open, as are those
/// whose outcome is `unknown`. Where the events have no times, the time of an event is its number.
package struct HistoryReader: Sendable {
    /// The file name for error messages.
    package let file: String

    /// The key for formats that have only one register, such as Jepsen's logs.
    package static let soleKey = "register"

    /// Creates a reader. `file` is the name in its error messages.
    package init(file: String = "history") {
        self.file = file
    }

    /// Returns the operations of a history, in the order of their calls.
    ///
    /// - Throws: ``HistoryFormatError`` for the first invalid line.
    package func read(
        _ bytes: some Sequence<UInt8>, format: HistoryFormat = .automatic
    ) throws(HistoryFormatError) -> [HistoryOperation] {
        let lines = Array(bytes).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
            .map { $0.last == UInt8(ascii: "\r") ? $0.dropLast() : $0 }
        let isJepsen = format == .automatic ? lines.contains(where: JepsenLine.isEvent) : format == .jepsen
        var assembler = HistoryAssembler()
        for (index, line) in lines.enumerated() {
            do throws(HistoryLineError) {
                let event = isJepsen ? try JepsenLine.event(in: line) : try HistoryLine.event(in: line)
                if let event { try assembler.add(event, line: index + 1) }
            } catch {
                throw HistoryFormatError(file: file, line: index + 1, message: error.message)
            }
        }
        let operations = assembler.operations
        if isJepsen, assembler.isEmpty {
            throw HistoryFormatError(
                file: file, line: 1,
                message: "there is no event of a Jepsen log in this file; "
                    + "one looks like \"INFO  jepsen.util - 3 :invoke :write 4\"")
        }
        return operations
    }
}

/// A file format for recorded histories.
package enum HistoryFormat: String, CaseIterable, Sendable {
    /// Jepsen's format if a line has it, and otherwise `lines`.
    case automatic = "auto"
    /// One event per line: see <doc:Histories>.
    case lines
    /// The log of a Jepsen test on one register.
    case jepsen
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

/// An error in one line.
struct HistoryLineError: Error {
    let message: String

    init(_ message: String) {
        self.message = message
    }
}

/// An event as a file states it. A completion may omit the operation.
struct ParsedEvent {
    /// An operation without its result, as its call or its completion states it.
    enum Call: Hashable {
        case read
        case write(RegisterValue)
        case compareAndSet(RegisterValue, RegisterValue)
    }

    /// The outcome of a call.
    enum Kind: Hashable {
        case invoke
        /// Success, with the value if the operation was a read.
        case ok(RegisterValue?)
        case mismatch
        case fail
        case unknown
    }

    var kind: Kind
    var process: Int
    var key: String
    /// The operation, or `nil` if a completion does not repeat it.
    var call: Call?
    var time: UInt64?
}
