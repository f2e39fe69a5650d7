#if SQLite
/// The steps and written bytes of a command, against its limits and its budget.
///
/// It counts only what is the same on every member. Its functions return the reason to stop the running statement, or
/// nil if that may continue.
struct CommandMeter {
    /// The counts that pass from one write of an interactive transaction to the next.
    struct Usage {
        /// The factor by which the command has raised its limits of steps and written bytes.
        var limitFactor = 1
        var steps = 0
        var writtenBytes = 0
        var indexBuilds = 0
    }

    /// The interval of a draft. It runs on one member, so it can afford to look for a cancellation often.
    private static let draftInterval = 100_000
    private static let advice = "split it, or begin it with PRAGMA limit_factor = 10, or up to 100"

    var usage: Usage
    /// The rest of the budget; nil for a draft, and for a command that a draft has measured.
    var budget: CommandBudget?
    /// The steps between two calls of the progress handler.
    ///
    /// Outside a draft, the handler runs only when one statement alone reaches the limit. Smaller intervals would also
    /// count the statements with which SQLite reads its schema, and members do that at different times.
    let interval: Int
    private let limits: SQLConnection.Limits
    private let isDraft: Bool
    /// Whether the progress handler has run during the present statement.
    private var hasPassedInterval = false

    init(_ limits: SQLConnection.Limits, budget: CommandBudget? = nil, after usage: Usage = Usage(), isDraft: Bool) {
        self.limits = limits
        self.budget = budget
        self.usage = usage
        self.isDraft = isDraft
        interval = min(Int(limits.commandSteps), isDraft ? Self.draftInterval : .max, budget?.steps ?? .max)
    }

    // MARK: Steps

    mutating func beginStatement() { hasPassedInterval = false }

    /// Counts the steps since the last call of the progress handler.
    mutating func countInterval(buildsIndex: Bool) -> SQLError? {
        hasPassedInterval = true
        guard countsSteps(buildsIndex: buildsIndex) else { return nil }
        usage.steps += interval
        return usage.steps >= maximumSteps ? tooManySteps : nil
    }

    /// Counts the rest of a statement that has completed.
    /// - Parameter steps: SQLite's count for the whole statement.
    mutating func finishStatement(steps: Int, buildsIndex: Bool) -> SQLError? {
        // That count has only 32 bits. So the rest of a long statement counts as a whole interval.
        let rest = !hasPassedInterval ? steps : isDraft ? steps % interval : interval
        return count(steps: countsSteps(buildsIndex: buildsIndex) ? rest : 0)
    }

    mutating func count(steps: Int) -> SQLError? {
        usage.steps += steps
        return usage.steps > maximumSteps ? tooManySteps : nil
    }

    /// Returns whether the steps of a statement count. The size of its table bounds the build of an index, which cannot
    /// be split. Only the first builds are free, so that repeating them cannot hold the write lock for days.
    private func countsSteps(buildsIndex: Bool) -> Bool { !buildsIndex || usage.indexBuilds >= limits.freeIndexBuilds }

    private var maximumSteps: Int { budget == nil ? Int(limits.commandSteps) * usage.limitFactor : interval }

    private var tooManySteps: SQLError {
        guard budget == nil else { return CommandBudget.exceeded }
        return SQLError(.limit, "the command takes more than \(maximumSteps) steps: \(Self.advice)")
    }

    // MARK: Rows

    /// Counts a row that is inserted or updated, or that is deleted and has no bytes.
    mutating func countRow(of table: UnsafePointer<CChar>?, bytes: Int) -> SQLError? {
        usage.writtenBytes += bytes
        let limit = limits.writtenBytes * usage.limitFactor
        guard usage.writtenBytes <= limit else {
            return SQLError(.limit, "the command writes more than \(limit) bytes: \(Self.advice)")
        }
        return budget?.admitsRow(of: table, bytes: bytes) == false ? CommandBudget.exceeded : nil
    }
}
#endif
