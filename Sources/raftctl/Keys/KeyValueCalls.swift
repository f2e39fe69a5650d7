import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership

/// Sends commands and queries to the key-value state machine.
struct KeyValueCalls {
    /// The name of the state machine in the settings of a node.
    static let machine = "keyvalue"

    private let client: RaftClient
    /// The session for repeated commands. Opened with the first one.
    private let session: RaftClientSession

    init(_ client: RaftClient) {
        self.client = client
        session = client.makeSession()
    }

    /// Applies a command at most once.
    /// - Parameter isRepeated: Whether to send the command again if its answer is lost (rule W4). This needs a session,
    ///   which adds two entries to the log. Otherwise the outcome is then unknown (rule W1).
    /// - Returns: The output, and the command's index in the log if the node reports it.
    func apply(
        _ command: KeyValueCommand, isRepeated: Bool = false
    ) async throws(Failure) -> (output: KeyValueOutput, index: LogIndex?) {
        let bytes = try Self.coding(.refused) { () throws(KeyValueError) in try command.encoded() }
        let (output, index) = try await asking(isChange: true) { () async throws(RaftError) in
            isRepeated ? try await session.proposeForIndex(bytes) : try await client.proposeForIndex(bytes)
        }
        return (try Self.decode(output) { try KeyValueOutput(decoding: $0) }, index)
    }

    func answer(_ query: KeyValueQuery, _ guarantee: ReadGuarantee) async throws(Failure) -> KeyValueAnswer {
        let bytes = try Self.coding(.refused) { () throws(KeyValueError) in try query.encoded() }
        let answer = try await asking { () async throws(RaftError) in
            try await client.query(bytes, guarantee)
        }
        return try Self.decode(answer) { try KeyValueAnswer(decoding: $0) }
    }

    /// Visits the entries whose keys begin with `prefix`, in byte order. They come in parts of one revision.
    func list(
        _ prefix: String, guarantee: ReadGuarantee,
        part: ([KeyValueItem], _ isLast: Bool) throws(Failure) -> Void
    ) async throws(Failure) {
        var next: RangeRequest? = RangeRequest(.prefix(Array(prefix.utf8)))
        while let request = next {
            guard case .range(let page) = try await answer(.range(request), guarantee) else {
                throw Failure(.failed, "unexpected answer: not a list")
            }
            next = request.next(after: page)
            try part(page.items, next == nil)
        }
    }

    func close() async {
        await session.close()
        await client.close()
    }

    private static func decode<Value>(
        _ bytes: [UInt8], _ body: (UnsafeRawBufferPointer) throws -> Value
    ) throws(Failure) -> Value {
        do {
            return try bytes.withUnsafeBytes { try body($0) }
        } catch {
            throw Failure(.failed, "the answer does not come from a key-value state machine: \(error)")
        }
    }

    private static func coding<Value>(
        _ status: ExitStatus, _ body: () throws(KeyValueError) -> Value
    ) throws(Failure) -> Value {
        do {
            return try body()
        } catch {
            throw Failure(status, "\(error)")
        }
    }
}

extension GlobalOptions {
    func keyValue() throws(Failure) -> KeyValueCalls {
        KeyValueCalls(try client(isOperator: false, machine: KeyValueCalls.machine))
    }

    /// Prints the index of a change in the log.
    func show(_ index: LogIndex?) throws(Failure) {
        switch output {
        case .text: try StandardOutput.write(index.map { "\($0)\n" } ?? "")
        case .json: try StandardOutput.write(json: ["index": index?.rawValue])
        }
    }
}

/// Returns bytes in a form that fits on one line. A backslash, a tab and the ends of lines become `\\`, `\t`, `\n` and
/// `\r`.
func escaped(_ bytes: [UInt8]) -> [UInt8] {
    var result: [UInt8] = []
    result.reserveCapacity(bytes.count)
    for byte in bytes {
        switch byte {
        case UInt8(ascii: "\\"): result += Array(#"\\"#.utf8)
        case UInt8(ascii: "\t"): result += Array(#"\t"#.utf8)
        case UInt8(ascii: "\n"): result += Array(#"\n"#.utf8)
        case UInt8(ascii: "\r"): result += Array(#"\r"#.utf8)
        default: result.append(byte)
        }
    }
    return result
}
