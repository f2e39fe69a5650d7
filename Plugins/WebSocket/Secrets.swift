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
        state = Mutex(State(secrets: try Self.read(path).map(Secret.init)))
    }

    /// The secret that this process sends.
    var first: Secret { state.withLock { $0.secrets[0] } }

    /// The warning for the status, from a failed reload until one succeeds.
    var problem: RaftProblem? {
        guard let reason = state.withLock({ $0.problem }) else { return nil }
        return RaftProblem(
            "the old secrets stay in use: \(reason)",
            advice: "correct the file of secrets, because the node cannot restart with it; it is read every second")
    }

    /// Returns the secret in the value of a header `Authorization`; nil if it has none of the file.
    func secret(in authorization: String) -> Secret? {
        let words = authorization.utf8.split(separator: UInt8(ascii: " "), maxSplits: 1)
        guard words.count == 2, Substring(words[0]).lowercased() == "bearer" else { return nil }
        let candidate = Array(words[1])
        return state.withLock { $0.secrets }.filter { $0.matches(candidate) }.first
    }

    /// Reads the file again, and revokes the secrets that it no longer has. It blocks, and needs a single caller.
    ///
    /// If the file has a mistake, the secrets stay: an editor or a secret store may be replacing it just now.
    func reload() {
        let old = state.withLock { $0 }
        let secrets: [Secret]
        do {
            secrets = try Self.read(path).map { line in old.secrets.first { $0.matches(line) } ?? Secret(line) }
        } catch {
            guard error.message != old.problem else { return }
            state.withLock { $0.problem = error.message }
            return tracer.error(
                .secretsRejected, "the old secrets stay in use: \(error.message)", fields: [.reason(error.message)])
        }
        guard old.problem != nil || !secrets.elementsEqual(old.secrets, by: ===) else { return }
        state.withLock { $0 = State(secrets: secrets) }
        let removed = old.secrets.filter { secret in !secrets.contains { $0 === secret } }
        for secret in removed { secret.revoke() }
        tracer.notice(
            .secretsReloaded, "the secrets in \(path) were reloaded: \(secrets.count) valid, \(removed.count) removed",
            fields: [.path(path), .count(secrets.count)])
    }

    /// Returns the one or two lines of the file. An error never quotes them.
    private static func read(_ path: String) throws(WebSocketTransport.OptionError) -> [[UInt8]] {
        func problem(_ message: String) -> WebSocketTransport.OptionError {
            WebSocketTransport.OptionError(option: "secretsFile", message: message)
        }
        var bytes = [UInt8](repeating: 0, count: maximumBytes + 1)
        do {
            let file = try File(opening: path)
            let count = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
            bytes.removeSubrange(count...)
        } catch {
            throw .init(option: "secretsFile", message: "\(path) cannot be read: \(error)", isUnreadable: true)
        }
        let lines = bytes.split { $0 == UInt8(ascii: "\n") || $0 == UInt8(ascii: "\r") }
        guard bytes.count <= maximumBytes, (1...2).contains(lines.count) else {
            throw problem("\(path) must have one or two secrets, each on a line, as from “openssl rand -hex 32”")
        }
        let visible = UInt8(ascii: "!")...UInt8(ascii: "~")
        for (index, line) in lines.enumerated() {
            guard Secret.lengths.contains(line.count), line.allSatisfy(visible.contains) else {
                throw problem(
                    "secret \(index + 1) in \(path) must have 32 to 512 ASCII characters and no spaces, as from "
                        + "“openssl rand -hex 32”")
            }
        }
        return lines.map { Array($0) }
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
            "The file of the members' secrets has a mistake, so the old secrets stay valid.")
    }
}
