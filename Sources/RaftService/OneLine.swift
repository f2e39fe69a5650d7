extension String {
    /// The text with a space in place of each control character and line break. Text from outside may contain them, and
    /// each message must stay on one line.
    package var onOneLine: String { String(String.UnicodeScalarView(unicodeScalars.map { $0.isControl ? " " : $0 })) }
}

extension Unicode.Scalar {
    /// Whether this is a control character or a line break.
    package var isControl: Bool {
        switch properties.generalCategory {
        case .control, .lineSeparator, .paragraphSeparator, .format: true
        default: false
        }
    }
}
