import RaftCore

/// The encodings of a former release of the state machine under test. Both suites of state machines use it to find the
/// commands and queries that two releases share during a rolling upgrade (rule C10).
struct FormerCodec: Sendable {
    /// A command that both releases must apply alike.
    struct Command {
        var text: String
        var bytes: [UInt8]
    }

    let version: Int
    private let makeCommand: @Sendable (inout SeededRandom) -> Command?
    // Each of these decodes a value, and encodes it again as the former release does.
    private let recodeCommand: @Sendable ([UInt8]) throws -> [UInt8]
    private let recodeQuery: @Sendable ([UInt8]) throws -> [UInt8]
    private let recodeAnswer: @Sendable ([UInt8]) throws -> (bytes: [UInt8], text: String)

    init<Former: StateMachine>(_: Former.Type, command: (@Sendable (inout SeededRandom) -> Former.Command)?) {
        version = Former.version
        makeCommand = { random in
            guard let command = command?(&random), let bytes = try? Former.encoded(command) else { return nil }
            return Command(text: "\(command)", bytes: bytes)
        }
        recodeCommand = { try Former.encoded($0.withUnsafeBytes(Former.decodeCommand)) }
        recodeQuery = { query in
            var bytes: [UInt8] = []
            try Former.encodeQuery(query.withUnsafeBytes(Former.decodeQuery), into: &bytes)
            return bytes
        }
        recodeAnswer = { encoded in
            let answer = try encoded.withUnsafeBytes(Former.decodeAnswer)
            var bytes: [UInt8] = []
            try Former.encodeAnswer(answer, into: &bytes)
            return (bytes, "\(answer)")
        }
    }

    /// Returns what is applied for `command` before the upgrade: the command itself unless it needs a later version,
    /// and then a random command of the former release, if the suite was given those.
    /// - Throws: A failure of `trial` if one release cannot read a command of the other.
    func sharedCommands<Trial: CodecTrial>(
        for command: Trial.Machine.Command, in trial: Trial, using random: inout SeededRandom
    ) throws -> [Command] {
        typealias Machine = Trial.Machine
        var commands: [Command] = []
        if Machine.traits(of: command).version <= version {
            let bytes = try Machine.encoded(command)
            let returned: Machine.Command
            do {
                returned = try recodeCommand(bytes).withUnsafeBytes(Machine.decodeCommand)
            } catch {
                throw trial.failure(
                    "\(command) needs a new version: the former release cannot decode it: \(error)", history: [])
            }
            guard try Machine.encoded(returned) == bytes else {
                throw trial.failure(
                    "\(command) needs a new version: the former release reads it as \(returned)", history: [])
            }
            commands.append(Command(text: "\(command)", bytes: bytes))
        }
        if let former = makeCommand(&random) {
            do {
                _ = try former.bytes.withUnsafeBytes(Machine.decodeCommand)
            } catch {
                throw trial.failure("\(former.text) of the former release cannot be decoded: \(error)", history: [])
            }
            commands.append(former)
        }
        return commands
    }

    /// Returns the answers of a state machine of either release, as a client of the former release sees them.
    ///
    /// So an answer may gain a field. A query that such a client cannot send counts as an error in both releases.
    func answers(of machine: some StateMachine, to queries: [[UInt8]]) -> [ReadResult] {
        queries.map { query in
            ReadResult {
                guard try recodeQuery(query) == query else { throw CommandRefused("the query is new") }
                var bytes: [UInt8] = []
                _ = try query.withUnsafeBytes { try machine._answer(encoded: $0, into: &bytes, unlessSlow: false) }
                let answer = (try? recodeAnswer(bytes)) ?? (bytes: bytes, text: "the bytes \(bytes)")
                return (answer.bytes, answer.text)
            }
        }
    }

    /// Returns the first difference between two results of ``answers(of:to:)`` in words; nil if there is none.
    static func difference(_ found: [ReadResult], from expected: [ReadResult]) -> String? {
        guard let place = found.indices.first(where: { found[$0] != expected[$0] }) else { return nil }
        return "the answer to query \(place + 1) is \(found[place]) instead of \(expected[place])"
    }
}
