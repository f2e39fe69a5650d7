/// One property that a module must have, as a conformance suite checks it.
package struct ConformanceProperty: Hashable, Sendable, CustomStringConvertible {
    /// The name, in lower case with hyphens, such as `power-lost-at-any-call`. A suite's `check(only:)` takes it.
    package let name: String
    /// The ids of the rules that need this property, such as `D1`. The page "Rules" of `RaftCore` explains them.
    package let rules: [String]
    /// The property in words.
    package let summary: String

    init(_ name: String, _ summary: String, rules: String...) {
        self.name = name
        self.rules = rules
        self.summary = summary
    }

    package var description: String { name }
}
