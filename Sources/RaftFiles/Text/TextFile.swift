import RaftPlatform

/// The content of a small text file that a person has written, such as settings, tokens or a script.
///
/// ```swift
/// for line in try TextFile(path: path, maximumBytes: 1 << 20).lines where !line.text.hasPrefix("#") {
///     print(line.number, line.text)
/// }
/// ```
///
/// The file must be UTF-8, with or without a byte order mark. No other encoding is guessed.
public struct TextFile: Equatable, Sendable {
    /// A line that is not blank.
    public struct Line: Equatable, Sendable {
        /// The position in the file, from 1.
        public let number: Int
        /// The line without its line ending, and without white space at either end.
        public let text: Substring
    }

    /// The name of the file in errors: its path, or `standard input`.
    public let name: String
    /// The whole text with its line endings, without a leading byte order mark.
    public let text: String

    private static let byteOrderMark: Unicode.Scalar = "\u{FEFF}"

    /// Reads a file or a pipe to its end. Follows symbolic links, and blocks on I/O.
    /// - Parameters:
    ///   - path: The path of the file.
    ///   - maximumBytes: The size above which the file is rejected.
    ///   - allowsPipe: Whether to accept more than regular files. Pass false for a file that is read repeatedly: a pipe
    ///     delivers its content only once, and then blocks for ever.
    public init(path: String, maximumBytes: Int, allowsPipe: Bool = true) throws(TextFileError) {
        let file: Descriptor<TextFileError> = try Descriptor(
            path: path, flags: O_RDONLY | (allowsPipe ? 0 : O_NONBLOCK))
        if !allowsPipe, try !file.isRegularFile() {
            throw TextFileError(.unavailable, file: path, "it is not a regular file")
        }
        try self.init(file, maximumBytes: maximumBytes)
    }

    /// Reads standard input to its end.
    package static func standardInput(maximumBytes: Int) throws(TextFileError) -> TextFile {
        let file = try Descriptor<TextFileError>(duplicating: STDIN_FILENO, name: "standard input")
        return try TextFile(file, maximumBytes: maximumBytes)
    }

    private init(_ file: borrowing Descriptor<TextFileError>, maximumBytes: Int) throws(TextFileError) {
        guard let bytes = try file.readToEnd(atMost: maximumBytes) else {
            throw TextFileError(.tooLarge, file: file.path, "it is larger than \(ByteCountText(maximumBytes))")
        }
        try self.init(bytes: bytes, name: file.path)
    }

    /// Decodes bytes that were read already.
    /// - Parameter firstLine: The number of their first line in an error, if they are a part of a stream.
    package init(bytes: [UInt8], name: String, firstLine: Int = 1) throws(TextFileError) {
        let mark = Self.byteOrderMark.utf8
        let content = bytes.dropFirst(bytes.starts(with: mark) ? mark.count : 0)
        guard let text = Self.decode(content) else {
            let message =
                switch BinaryFormat(of: content) {
                case .sqlite?: "it is an SQLite database, and not text: name another file"
                case .compressed(let format, let command)?:
                    "it is compressed with \(format): decompress it with '\(command)'"
                case nil: "\(Self.mistake(in: content, firstLine: firstLine)): save it as UTF-8"
                }
            var error = TextFileError(.notText, file: name, message)
            error.bytes = Array(content)
            throw error
        }
        self.name = name
        self.text = text
    }

    /// The lines that are not blank. A line ends with LF, CRLF or CR.
    public var lines: [Line] { Self.lines(of: text) }

    /// Returns the lines of a text that are not blank.
    public static func lines(of text: String) -> [Line] {
        // Files that were joined with `cat` have a byte order mark at the start of each part.
        func isBlank(_ scalar: Unicode.Scalar) -> Bool { scalar.properties.isWhitespace || scalar == byteOrderMark }
        let all = text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" || $0 == "\r" }
        return all.enumerated().compactMap { position, line in
            let scalars = line.unicodeScalars.drop(while: isBlank)
            guard let last = scalars.lastIndex(where: { !isBlank($0) }) else { return nil }
            return Line(number: position + 1, text: Substring(scalars[...last]))
        }
    }

    private static func decode(_ bytes: ArraySlice<UInt8>) -> String? {
        // NUL is valid UTF-8, but C libraries would silently ignore all that follows it.
        bytes.contains(0) ? nil : String(validating: bytes, as: UTF8.self)
    }

    /// Returns where and why these bytes are not text.
    private static func mistake(in bytes: ArraySlice<UInt8>, firstLine: Int) -> String {
        if bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF]) {
            return "line \(firstLine) begins with the byte order mark of UTF-16"
        }
        let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        let position = lines.prefix { decode($0) != nil }.count
        let cause = lines[position].contains(0) ? "has a NUL byte, like UTF-16 or binary data" : "is not valid UTF-8"
        return "line \(firstLine + position) \(cause)"
    }
}

/// The reason why a text file cannot be used. Its description never quotes the file's content, which may be secret.
public struct TextFileError: Error, Sendable, CustomStringConvertible {
    /// The kind of a failure.
    public struct Code: Hashable, Sendable {
        private let name: String

        /// The file cannot be opened or read. That may be temporary, as with a secret that is mounted late.
        public static let unavailable = Code(name: "unavailable")
        /// The file is larger than the limit.
        public static let tooLarge = Code(name: "tooLarge")
        /// The file is not text in UTF-8.
        public static let notText = Code(name: "notText")
        /// The text does not have the expected format.
        public static let malformed = Code(name: "malformed")
    }

    /// The kind of the failure.
    public let code: Code
    /// The name of the file.
    public let file: String
    /// The mistake, its line, and the remedy. It does not name the file.
    public let message: String
    /// The content of a file that is not text, by which a caller can recognize its format. Empty for other codes.
    public fileprivate(set) var bytes: [UInt8] = []

    init(_ code: Code, file: String, _ message: String) {
        self.code = code
        self.file = file
        self.message = message
    }

    /// The name of the file and the message, on one line.
    public var description: String { "cannot read \(file): \(message)" }
}

extension TextFileError: FileError {
    package init(system code: CInt, _ action: String, _ path: String) {
        self.init(.unavailable, file: path, SystemError(code: code).description)
    }
}
