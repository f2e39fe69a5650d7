import NIOCore
import RaftCore
import RaftFiles
import RaftTracing
import RaftTransportUnix
import Synchronization

/// A shared secret, and the open connections that it has authenticated.
final class Secret: Sendable, CustomReflectable {
    static let lengths = 32...512

    /// The secret, followed by zeros up to the greatest length.
    private let padded: [UInt8]
    private let count: Int
    /// The functions that close its connections; nil after it was revoked.
    private let connections = Mutex<[ObjectIdentifier: @Sendable () -> Void]?>([:])

    init(_ bytes: [UInt8]) {
        assert(Self.lengths.contains(bytes.count))
        padded = bytes + [UInt8](repeating: 0, count: Self.lengths.upperBound - bytes.count)
        count = bytes.count
    }

    /// A mirror without children, so that `dump` and test failures do not show the secret.
    var customMirror: Mirror { Mirror(self, children: []) }

    /// The value of the header `Authorization`.
    var authorization: String { "Bearer " + String(decoding: padded[..<count], as: UTF8.self) }

    /// Returns whether these bytes are the secret, in a time that depends only on their number.
    @inline(never)
    func matches(_ candidate: [UInt8]) -> Bool {
        var difference = candidate.count ^ count
        for (theirs, ours) in zip(candidate, padded) {
            difference |= Int(theirs ^ ours)
        }
        return difference == 0
    }

    /// Records a connection of a node. Call it on the node's event loop.
    /// - Throws: `TransportError` if the secret was revoked during the connection's handshake.
    func closeWhenRevoked(_ channel: any Channel, of node: ChannelContext) throws(TransportError) {
        let id = ObjectIdentifier(channel)
        let isValid = connections.withLock { connections in
            connections?[id] = { node.execute { channel.close(promise: nil) } }
            return connections != nil
        }
        guard isValid else { throw TransportError("the secret of the connection was removed") }
        channel.closeFuture.whenComplete { _ in self.connections.withLock { $0?[id] = nil } }
    }

    /// Closes its connections, and those that are still in their handshake.
    func revoke() {
        for close in (connections.withLock { $0.take() } ?? [:]).values { close() }
    }
}

/// The file with the secrets of the members.
final class SecretsFile: Sendable {
    private struct State {
        /// One or two secrets.
        var secrets: [Secret]
        /// The reason why the last reload has failed; nil if it has not.
        var problem: String?
    }

    private static let maximumBytes = 4096

    private let path: String
    private let tracer: RaftTracer
    private let state: Mutex<State>

    init(at path: String, tracer: RaftTracer) throws(WebSocketTransport.OptionError) {
        self.path = path
        self.tracer = tracer
        let (lines, mistake) = Self.read(path)
        if let mistake { throw mistake }
        state = Mutex(State(secrets: lines.map(Secret.init)))
    }

    /// The secret that this process sends.
    var first: Secret { state.withLock { $0.secrets[0] } }

    /// The warning for the status, from a failed reload until one succeeds.
    var problem: RaftProblem? {
        guard let reason = state.withLock({ $0.problem }) else { return nil }
        return RaftProblem(
            reason,
            advice: "correct the file of secrets, because the node cannot restart with it; it is read every second")
    }

    /// Returns the secret in the value of a header `Authorization`; nil if it has none of the file.
    func secret(in authorization: String) -> Secret? {
        guard let token = HTTPSyntax.bearerToken(in: authorization) else { return nil }
        let candidate = Array(token.utf8)
        return state.withLock { $0.secrets }.filter { $0.matches(candidate) }.first
    }

    /// Reads the file again, and revokes the secrets that it no longer has. It blocks, and needs a single caller.
    func reload() {
        let old = state.withLock { $0 }
        var new = State(secrets: old.secrets)
        let (lines, mistake) = Self.read(path)
        if let mistake {
            // A node cannot work without a secret, and an editor or a secret store may be replacing the file just now.
            let remaining = Self.secrets(remainingOf: old.secrets, in: lines)
            if !remaining.isEmpty { new.secrets = remaining }
            let effect = remaining.isEmpty ? "the old secrets stay in use" : "the secrets were reloaded only in part"
            new.problem = "\(effect): \(mistake.message)"
        } else {
            new.secrets = lines.map { line in old.secrets.first { $0.matches(line) } ?? Secret(line) }
        }
        let hasChanged = !new.secrets.elementsEqual(old.secrets, by: ===)
        guard hasChanged || new.problem != old.problem else { return }
        state.withLock { $0 = new }
        let removed = old.secrets.filter { secret in !new.secrets.contains { $0 === secret } }
        for secret in removed { secret.revoke() }
        if let problem = new.problem { tracer.error(.secretsRejected, problem, fields: [.reason(problem)]) }
        guard hasChanged || new.problem == nil else { return }
        let count = new.secrets.count
        tracer.notice(
            .secretsReloaded, "the secrets in \(path) were reloaded: \(count) valid, \(removed.count) removed",
            fields: [.path(path), .count(count)])
    }

    /// Returns the secrets of a file that has a mistake, which must not delay a revocation (rule N8).
    ///
    /// These are the old secrets that still have a line, even with stray spaces. If none has, the file's correct line
    /// replaces them. More than two lines may be another file altogether, whose text is not secret.
    private static func secrets(remainingOf old: [Secret], in lines: [[UInt8]]) -> [Secret] {
        let unspaced = lines.map { line in line.filter { $0 > UInt8(ascii: " ") } }
        let kept = old.filter { secret in unspaced.contains(where: secret.matches) }
        guard kept.isEmpty, lines.count <= 2 else { return kept }
        return lines.filter(isSecret).map(Secret.init)
    }

    private static func isSecret(_ line: [UInt8]) -> Bool {
        let visible = UInt8(ascii: "!")...UInt8(ascii: "~")
        return Secret.lengths.contains(line.count) && line.allSatisfy(visible.contains)
    }

    /// Returns the lines of the file that are not blank, and the reason why they are not its secrets, if there is one.
    private static func read(_ path: String) -> (lines: [[UInt8]], mistake: WebSocketTransport.OptionError?) {
        func lines(of text: String) -> [[UInt8]] { TextFile.lines(of: text).map { Array($0.text.utf8) } }
        do {
            let found = lines(of: try TextFile(path: path, maximumBytes: maximumBytes, allowsPipe: false).text)
            return (found, Self.mistake(in: found, of: path).map { .init(option: "secretsFile", message: $0) })
        } catch {
            let mistake = WebSocketTransport.OptionError(
                option: "secretsFile", message: "\(path) cannot be read: \(error.message)",
                isUnreadable: error.code == .unavailable)
            // A line in another encoding must not delay the revocation of a secret either.
            return (lines(of: String(decoding: error.bytes, as: UTF8.self)), mistake)
        }
    }

    /// Returns why the lines are not one or two secrets, without quoting them; nil if they are.
    private static func mistake(in lines: [[UInt8]], of path: String) -> String? {
        guard (1...2).contains(lines.count) else {
            return "\(path) must have one or two secrets, each on a line, as from “openssl rand -hex 32”"
        }
        guard let index = lines.firstIndex(where: { !isSecret($0) }) else { return nil }
        return "secret \(index + 1) in \(path) must have 32 to 512 ASCII characters and no spaces, as from "
            + "“openssl rand -hex 32”"
    }
}

extension EventKind {
    static var secretsReloaded: EventKind {
        EventKind(
            "websocket.secrets.reloaded", id: "3c1f6d0b8a5e4f27b94d71e2c06a58f3", level: .notice, fields: "path count",
            "The file of the members' secrets has changed. The connections of removed secrets were closed.")
    }

    static var secretsRejected: EventKind {
        EventKind(
            "websocket.secrets.rejected", id: "d87a42c95b1e4630a7f08e3b6c92d514", level: .error, fields: "reason",
            "The file of the members' secrets has a mistake. The old secrets stay valid only if it has no usable one.")
    }
}
