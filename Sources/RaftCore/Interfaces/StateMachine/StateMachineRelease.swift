import RaftCoding
package import RaftMembership

/// The highest version that a release of a state machine knows, and the traits of each command.
package struct StateMachineRelease: Sendable {
    package let version: Int
    package var library: String?
    var libraryFingerprint: UInt64?
    /// Whether the state machine is a ``HeavyCommandStateMachine``.
    package var hasHeavyCommands = false
    /// The name of the state machine, for members, clients and backups.
    package private(set) var name = ""
    /// Decodes a command, and returns its traits (rule C9).
    package var traitsOfCommand: @Sendable (UnsafeRawBufferPointer) throws -> CommandTraits
    /// Returns the hash by which a retry with an idempotency key is recognised (rule W12).
    private(set) var fingerprint: @Sendable (UnsafeRawBufferPointer) -> UInt64 = { XXH64.hash($0) }
    /// Returns the summary of a command for the audit log; nil unless it is an ``AuditedCommand``.
    package private(set) var auditSummary: @Sendable (UnsafeRawBufferPointer) -> String? = { _ in nil }

    package init(version: Int, traitsOfCommand: @escaping @Sendable (UnsafeRawBufferPointer) throws -> CommandTraits) {
        self.version = version
        self.traitsOfCommand = traitsOfCommand
    }

    package init<Machine: StateMachine>(of machine: Machine) {
        if let wrapper = machine as? any StateMachineWrapper {
            self = wrapper.release
            return
        }
        self = StateMachineRelease(version: Machine.version) { try Machine._traits(ofEncoded: $0) }
        fingerprint = { Machine.fingerprint(of: $0) }
        if Machine.Command.self is any AuditedCommand.Type {
            auditSummary = { (try? Machine.decodeCommand($0) as? any AuditedCommand)?.auditSummary }
        }
        let upgradeAware = machine.stored as? any UpgradeAwareStateMachine
        library = upgradeAware?.library
        libraryFingerprint = upgradeAware?.libraryFingerprint
        name = Machine.name
        hasHeavyCommands = machine is any HeavyCommandStateMachine
    }

    /// The versions that this release knows, with the name of the state machine.
    package var versions: Versions {
        var scalars = name.unicodeScalars
        while String(scalars).utf8.count > MembershipCodec.maximumNameBytes { scalars.removeLast() }
        return Versions(machine: version, name: String(scalars))
    }

    /// Returns the traits of an encoded command.
    /// - Throws: `RaftError` if the command has more than `limit` bytes, or cannot be decoded.
    package func traits(of payload: [UInt8], atMost limit: Int) throws(RaftError) -> CommandTraits {
        try Self.checkSize(of: payload, atMost: limit)
        do { return try payload.withUnsafeBytes { try traitsOfCommand($0) } } catch { throw undecodable(error) }
    }

    /// Returns the error for a forwarded command that this release cannot decode; nil if it can (rule T4).
    @inline(never)
    func rejection(of command: UnsafeRawBufferPointer, from sender: NodeID) -> RaftError? {
        do {
            _ = try traitsOfCommand(command)
            return nil
        } catch {
            let reason =
                "write rejected: node \(sender) runs another release than the leader, and a command that is added or "
                + "changed needs a new `version`; the leader would halt, because \(UndecodableCommand(error))"
            return RaftError(.refused, reason, outcome: .rejected)
        }
    }

    @inline(never)
    private func undecodable(_ error: any Error) -> RaftError {
        let reason = Self.reason(forUndecodable: "command", error, name: name, version: version)
        let remedy = (error as? BinaryCodingError)?.remedy.map { "; \($0)" } ?? ""
        return RaftError(.refused, reason + remedy, outcome: .rejected)
    }

    /// Explains a request that cannot be decoded. Its bytes do not show whether it is newer or only wrong.
    static func reason(forUndecodable request: String, _ error: any Error, name: String, version: Int) -> String {
        "the \(request) cannot be decoded, probably because the client is newer than this node, which has version "
            + "\(version) of the state machine \(name): upgrade all members before their clients (\(error))"
    }

    static func checkSize(of payload: [UInt8], atMost limit: Int) throws(RaftError) {
        guard payload.count <= limit else {
            throw RaftError(.tooLarge, "a command of \(payload.count) bytes exceeds the limit of \(limit)")
        }
    }

    /// Returns the reason why this release cannot apply the entries of this configuration; nil if it can (rule C10).
    func obstacle(to membership: Membership) -> String? {
        membership.versions.mismatch(with: versions, of: "this node") ?? obstacle(to: membership.machineVersion)
    }

    /// Returns the reason why this release cannot apply entries while the cluster uses version `used`; nil if it can
    /// (rule C10).
    func obstacle(to used: Int) -> String? {
        guard used > version else { return nil }
        return "the cluster uses version \(used) of the state machine, and this program knows only version \(version): "
            + "upgrade this node"
    }
}

/// A state machine that delegates to another state machine, whose type is known only at run time.
package protocol StateMachineWrapper {
    var release: StateMachineRelease { get }
    /// The wrapped state machine if it keeps its state on disk.
    var wrappedStore: (any StoredStateMachine)? { get }
    /// The declared errors of the wrapped state machine.
    var wrappedErrors: DeclaredErrors { get }
    /// Returns this wrapper with a copy of that state machine in its place.
    func wrapping(_ copy: any StoredStateMachine) -> Self
}
