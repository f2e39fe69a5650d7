/// A property that a module does not have, and the steps that show it.
package struct ConformanceFailure: Error, Hashable, Sendable, CustomStringConvertible {
    /// The property that is broken.
    package let property: ConformanceProperty
    /// One line that says what was expected and what was found.
    package let message: String
    /// The operations that lead to the failure, in order. Random operations that the failure does not need were left
    /// out.
    package internal(set) var history: [String]

    init(_ property: ConformanceProperty, _ message: String, history: [String] = []) {
        self.property = property
        self.message = message.split(separator: "\n").joined(separator: " ")
        self.history = history
    }

    package var description: String {
        let rules = property.rules.isEmpty ? "" : " (\(property.rules.joined(separator: ", ")))"
        // A step that was repeated takes one line.
        var steps: [String] = []
        var first = 0
        while first < history.count {
            let count = history[first...].prefix { $0 == history[first] }.count
            steps.append("\n    \(first + 1)\(count > 1 ? " to \(first + count)" : ""). \(history[first])")
            first += count
        }
        return "\(property)\(rules): \(property.summary)\n    found: \(message)"
            + (steps.isEmpty ? "" : "\n  after\(steps.joined())")
    }
}
