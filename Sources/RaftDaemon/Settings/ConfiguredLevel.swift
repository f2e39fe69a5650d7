import RaftPlatform
package import RaftTracing

/// The trace level of one module, written as `MODULE=LEVEL`.
package struct ConfiguredLevel: Hashable, Sendable, CustomStringConvertible {
    package var module: String
    package var level: TraceLevel

    /// Parses `MODULE=LEVEL`. Returns nil for other text.
    package init?(_ text: String) {
        guard let separator = text.firstIndex(of: "="), separator > text.startIndex,
            let level = TraceLevel(ValueText.trimmed(text[separator...].dropFirst()))
        else { return nil }
        module = ValueText.trimmed(text[..<separator])
        self.level = level
    }

    package var description: String { "\(module)=\(level)" }
}
