import RaftPlatform

extension String {
    /// The text with a space in place of each control character and line break. Text from outside may contain them, and
    /// each message must stay on one line.
    package var onOneLine: String { String(String.UnicodeScalarView(unicodeScalars.map { $0.isControl ? " " : $0 })) }
}
