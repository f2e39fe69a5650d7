/// Runs `body` with `steps`. If that throws a `ConformanceFailure`, runs it again with fewer and fewer of them, and
/// throws the failure that needs the fewest.
///
/// Each step must make sense whatever came before it.
/// - Parameter attempts: the most runs that are spent on leaving out steps.
func findShortestHistory<Step>(_ steps: [Step], attempts: Int = 200, _ body: ([Step]) throws -> Void) throws {
    var shortest: ConformanceFailure
    do {
        return try body(steps)
    } catch let failure as ConformanceFailure {
        shortest = failure
    }
    var steps = steps
    var left = attempts
    func fails(_ fewer: [Step]) -> Bool {
        guard left > 0 else { return false }
        left -= 1
        do {
            try body(fewer)
        } catch let failure as ConformanceFailure {
            shortest = failure
            steps = fewer
            return true
        } catch {}
        return false
    }
    // Leaves out all of them, halves, quarters and so on, and in the end single steps for as long as that helps.
    var size = steps.count
    while size > 0 {
        var start = 0
        let count = steps.count
        while start < steps.count {
            if !fails(Array(steps[..<start] + steps[min(start + size, steps.count)...])) { start += size }
        }
        if size > 1 { size /= 2 } else if steps.count == count { break }
    }
    throw shortest
}
