import RaftCore

/// A state machine that keeps all its commands. A stream's cursor is a position, and each part has one line.
struct Tape: StreamingStateMachine, Codable {
    var lines: [String] = []

    var isInline: Bool { true }

    mutating func apply(_ line: String, at entry: EntryPosition) -> Int {
        lines.append(line)
        return lines.count
    }

    func answer(_ position: Int) throws -> String {
        guard lines.indices.contains(position) else { throw CommandRefused("there is no line \(position)") }
        return lines[position]
    }

    func makeStreamSet() -> any StreamSet<Self> { Streams() }

    private struct Streams: StreamSet {
        func nextPart(of id: StreamID, at position: Int, in tape: Tape, isIdle: Bool) throws -> StreamPart<Int, String>
        {
            guard position < tape.lines.count else { return StreamPart(nil, next: position) }
            let line = try tape.answer(position)
            return StreamPart(line, next: line == "end" ? nil : position + 1, trigger: .immediate)
        }
    }
}
