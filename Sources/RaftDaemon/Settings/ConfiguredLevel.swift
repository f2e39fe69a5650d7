import RaftPlatform
package import RaftTracing

/// The trace level of one module, written as `MODULE=LEVEL`.
package struct ConfiguredLevel: Hashable, Sendable, CustomStringConvertible {
    /// The modules of every node. A program may have others.
    static let builtInModules = ["core", "storage", "transport", "clients", "machine", "gateways"]

    package var module: String
    package var level: TraceLevel

    /// Parses `MODULE=LEVEL`. Returns nil for other text.
    package init?(_ text: String) {
        guard let separator = text.firstIndex(of: "="), separator > text.startIndex,
            let level = TraceLevel(ValueText.trimmed(text[separator...].dropFirst()))
        else { return nil }
        let name = ValueText.trimmed(text[..<separator])
        module = ValueText.word(name, among: Self.builtInModules) ?? name
        self.level = level
    }

    package var description: String { "\(module)=\(level)" }
}
