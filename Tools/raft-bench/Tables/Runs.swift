/// Returns the results of several runs, one after another.
func repeated<Value>(_ count: Int, _ run: () async throws -> Value) async rethrows -> [Value] {
    var values: [Value] = []
    for _ in 0..<count { values.append(try await run()) }
    return values
}

extension Array {
    /// Returns the median of a number of the elements. There must be at least one.
    func median(_ number: (Element) -> Double) -> Double {
        let sorted = map(number).sorted()
        return (sorted[(count - 1) / 2] + sorted[count / 2]) / 2
    }
}

extension [Double] {
    /// The median. There must be at least one number.
    var median: Double { median { $0 } }
}
