package import RaftTracing

/// The trace level of one module, written as `MODULE=LEVEL`.
package struct ConfiguredLevel: Hashable, Sendable {
    package var module: String
    package var level: TraceLevel

    /// Parses `MODULE=LEVEL`. Returns nil for other text.
    package init?(_ text: String) {
        guard let separator = text.firstIndex(of: "="), separator > text.startIndex,
            let level = TraceLevel(text[text.index(after: separator)...])
        else { return nil }
        module = String(text[..<separator])
        self.level = level
    }
}
