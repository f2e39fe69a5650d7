import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership

/// Sends commands and queries to the key-value state machine.
struct KeyValueCalls {
    /// The name of the state machine in the settings of a node.
    static let machine = "keyvalue"

    /// The store, for reads and locks. It does not tell the index of a change in the log.
    let store: KeyValueStore
    let client: RaftClient
    /// The session for repeated commands. Opened with the first one.
    private let session: RaftClientSession

    init(_ client: RaftClient) {
        self.client = client
        session = client.makeSession()
        store = KeyValueStore(session.machine(KeyValueMachine.self))
    }

    /// Applies a command at most once.
    /// - Parameter isRepeated: Whether to send the command again if its answer is lost (rule W4). This needs a session,
    ///   which adds two entries to the log. Otherwise the outcome is then unknown (rule W1).
    /// - Returns: The output, and the command's index in the log if the node reports it.
    func apply(
        _ command: KeyValueCommand, isRepeated: Bool = false
    ) async throws(Failure) -> (output: KeyValueOutput, index: LogIndex?) {
        let bytes: [UInt8]
        do { bytes = try command.encoded() } catch { throw Failure(.refused, "\(error)") }
        let output: [UInt8]
        let index: LogIndex?
        do {
            (output, index) =
                isRepeated ? try await session.proposeForIndex(bytes) : try await client.proposeForIndex(bytes)
        } catch {
            throw Failure(ofStore: error, isChange: true)
        }
        do {
            return (try output.withUnsafeBytes { try KeyValueOutput(decoding: $0) }, index)
        } catch {
            throw Failure(.failed, "the answer does not come from a key-value state machine: \(error)")
        }
    }

    /// Creates a lease. If the outcome is unknown, an unused lease may stay until its time is over.
    func grant(_ timeToLive: Duration) async throws(Failure) -> KeyValueLease {
        guard case .granted(let lease, _) = try await apply(.grant(.random(), timeToLive: timeToLive)).output else {
            throw .unexpectedAnswer
        }
        return lease
    }

    func close() async {
        await session.close()
        await client.close()
    }
}

extension Failure {
    static var unexpectedAnswer: Failure { Failure(.failed, "unexpected answer from the state machine") }

    /// Returns the failure for an error of a read, a watch or a lock; nil if the error is of no known type.
    static func of(_ error: any Error) -> Failure? {
        switch error {
        case let error as RaftError: Failure(ofStore: error, isChange: false)
        case let error as KeyValueError: Failure(error)
        default: error as? Failure
        }
    }

    /// Creates the failure of a call to the key-value store, with the exit code of its refusal if there is one.
    init(ofStore error: RaftError, isChange: Bool) {
        if let refusal = error.refusal(as: KeyValueError.self) {
            self.init(refusal)
        } else {
            self.init(error, isChange: isChange)
            if error.code == .wrongMachine {
                message += " (the key-value store): use raftctl propose and raftctl query"
            }
        }
    }

    init(_ error: KeyValueError) {
        let status: ExitStatus =
            switch error.code {
            case .leaseNotFound: .keyNotFound
            case .lockLost: .unknown
            default: .refused
            }
        self.init(status, error.description, code: .refused)
        refusal = error
    }

    /// Whether the cluster could not answer, so that another attempt may succeed.
    var isTemporary: Bool { status == .unreachable || status == .unknown || code == .overloaded }
}

extension GlobalOptions {
    /// Runs `body` with a client of the key-value state machine, and then closes the client and its session.
    func withKeyValue<Value>(_ body: (KeyValueCalls) async throws -> Value) async throws -> Value {
        let calls = KeyValueCalls(try client(isOperator: false, machine: KeyValueCalls.machine))
        do {
            let value = try await body(calls)
            await calls.close()
            return value
        } catch {
            let failure = Failure.of(error)
            // Closing the session would wait for another timeout.
            if failure?.isTemporary == true { await calls.client.close() } else { await calls.close() }
            throw failure ?? error
        }
    }

    /// Prints the revision of a change. JSON also has its index in the log, and `more`.
    func show(_ change: (output: KeyValueOutput, index: LogIndex?), _ more: JSON = [:]) throws(Failure) {
        var json = more
        json.add("index", change.index?.rawValue)
        json.add("revision", change.output.revision)
        try show("\(change.output.revision)\n", json)
    }

    /// Prints a result in the chosen format.
    func show(_ text: String, _ json: JSON) throws(Failure) {
        switch output {
        case .text: try StandardOutput.write(text)
        case .json: try StandardOutput.write(json: json)
        }
    }
}
