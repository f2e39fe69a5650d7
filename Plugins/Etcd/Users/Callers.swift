#if Etcd
import Crypto
import FoundationEssentials
import RaftCore
import RaftKeyValue

/// Checks the callers of reads, and renews their tokens. The store does both for commands, when it applies them.
final class Callers {
    private let node: LoopNode
    /// The users and tokens that were seen last. They may be old, so they never allow or reject a request.
    private var known = KeyValueAccess()
    private var isRefreshing = false
    private var renewing: Set<KeyValueCaller> = []

    init(_ node: LoopNode) { self.node = node }

    /// Returns whether a caller was a user, or needed none, in the last state that was seen.
    func isKnownUser(_ caller: KeyValueCaller) -> Bool { known.admits(caller) }

    /// Returns the name of a call's user in the last state that was seen, for the audit log.
    ///
    /// A denied command may lack it in the first second after another event loop has enabled authentication.
    func userName(of call: Call) -> String? { (call.user ?? known.user(of: call.caller))?.name }

    func remember(_ access: KeyValueAccess) { if access.isEnabled || known.isEnabled { known = access } }

    /// Returns the reason why a call may not read a state; nil if it may.
    func rejection(of call: Call, needing right: KeyValueRight?, in machine: KeyValueMachine) -> EtcdError? {
        remember(machine.access)
        if call.unauthenticatedBytes != nil, known.admits(call.caller) {
            call.connection.server.unauthenticated.remove(call)
        }
        guard let right else { return nil }
        call.accessVersion = machine.access.version
        guard machine.access.isEnabled else { return nil }
        if machine.access.needsRenewal(call.caller), machine.access.admits(call.caller) { renew(call.caller) }
        if call.method.isEndless {
            call.caller = machine.access.lasting(call.caller)
            call.user = call.user ?? machine.access.user(of: call.caller)
        }
        do { try machine.require(right, of: call.caller) } catch { return EtcdError(error) }
        return nil
    }

    /// Returns the right that a linearizable read should check before a call proposes a command; usually nil.
    ///
    /// So a client without a user cannot fill the log, a stream finds its user while its token is valid, and a
    /// candidate does not join a queue that it may not read.
    func rightToCheckFirst(for call: Call) -> KeyValueRight? {
        if call.accessVersion == nil, call.method.isEndless, known.isEnabled || call.caller.hasToken {
            return call.right
        }
        return known.admits(call.caller) || call.method == .authenticate ? nil : .anyUser
    }

    /// Reads the users again, because the store has rejected a caller.
    func refresh() {
        guard !exchange(&isRefreshing, with: true) else { return }
        node.copyState(linearizable: false) { [self] result in
            isRefreshing = false
            if case .success(let machine) = result { known = machine.access }
        }
    }

    private func renew(_ caller: KeyValueCaller) {
        guard renewing.insert(caller).inserted else { return }
        // Any command renews a token, and this one does nothing else. After a failure the next read retries.
        node.run {
            try await $0.propose(.checked(.keepAlive([]), caller: caller))
        } then: { [self] _ in
            renewing.remove(caller)
        }
    }
}

/// The proofs of identity on one connection.
struct Credentials {
    private let certified: KeyValueCaller
    /// The token of the last call, because the next one mostly has the same.
    private var last: (token: String, caller: KeyValueCaller)?

    /// - Parameter commonName: The common name of the client's verified certificate.
    init(commonName: String?) { certified = commonName.map(KeyValueCaller.user) ?? .anonymous }

    /// Returns the caller of a request: its token, or else the certificate.
    mutating func caller(withToken token: String?) -> KeyValueCaller {
        guard let token, !token.isEmpty else { return certified }
        if let last, last.token == token { return last.caller }
        let caller = KeyValueCaller.token(digest: Self.digest(of: token))
        last = (token, caller)
        return caller
    }

    static func digest(of token: String) -> [UInt8] { Array(SHA256.hash(data: [UInt8](token.utf8))) }

    /// Returns 32 random bytes in hexadecimal.
    static func makeToken() -> String {
        SymmetricKey(size: .bits256).withUnsafeBytes { bytes in
            bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
        }
    }
}

extension KeyValueAccess {
    /// A number that rises with each change of rights. The revision alone stays when authentication is turned on.
    var version: UInt64 { revision << 1 | (isEnabled ? 1 : 0) }
}
#endif
