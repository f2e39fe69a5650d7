package import RaftMembership

/// The highest version that a release of a state machine knows, and the version of each command.
package struct MachineRelease: Sendable {
    package let version: Int
    /// Whether entries need the log's time (rule K3).
    package private(set) var usesTime = false
    package private(set) var library: String?
    /// The name of the state machine, for members, clients and backups.
    package private(set) var name = ""
    /// Decodes a command, and returns the version that it needs (rule C9).
    package let versionOfCommand: @Sendable (UnsafeRawBufferPointer) throws -> Int
    /// Decodes a command, and returns the version and the role that it needs (rule N3).
    private var needsOfCommand: @Sendable (UnsafeRawBufferPointer) throws -> (version: Int, role: ClientRole)
    /// Returns the longest time that an encoded command can take.
    private(set) var longestTime: @Sendable (UnsafeRawBufferPointer) -> Duration = { _ in .zero }

    package init(version: Int, versionOfCommand: @escaping @Sendable (UnsafeRawBufferPointer) throws -> Int) {
        self.version = version
        self.versionOfCommand = versionOfCommand
        needsOfCommand = { (try versionOfCommand($0), .write) }
    }

    package init<Machine: StateMachine>(of machine: Machine) {
        if let wrapper = machine as? any MachineWrapper {
            self = wrapper.release
            return
        }
        self = MachineRelease(version: Machine.version) { try Machine._version(ofEncoded: $0) }
        needsOfCommand = { try Machine._needs(ofEncoded: $0) }
        longestTime = { Machine.longestTime(ofEncoded: $0) }
        usesTime = Machine.usesTime
        library = machine.stored.flatMap { type(of: $0).library }
        name = Machine.name
    }

    /// The versions that this release knows, with the name of the state machine.
    package var versions: Versions {
        var scalars = name.unicodeScalars
        while String(scalars).utf8.count > MembershipCodec.maximumNameBytes { scalars.removeLast() }
        return Versions(machine: version, name: String(scalars))
    }

    /// Returns the version that an encoded command needs.
    /// - Throws: `RaftError` if the command has more than `limit` bytes, or cannot be decoded.
    func version(of payload: [UInt8], atMost limit: Int) throws(RaftError) -> Int {
        try Self.checkSize(of: payload, atMost: limit)
        do {
            return try payload.withUnsafeBytes { try versionOfCommand($0) }
        } catch {
            throw undecodable(error)
        }
    }

    /// Returns the version that the encoded command of a client needs.
    /// - Throws: `RaftError` if the command is too large, cannot be decoded, or needs more than the client's `role`.
    func version(of payload: [UInt8], atMost limit: Int, role: ClientRole) throws(RaftError) -> Int {
        try Self.checkSize(of: payload, atMost: limit)
        let needs: (version: Int, role: ClientRole)
        do { needs = try payload.withUnsafeBytes { try needsOfCommand($0) } } catch { throw undecodable(error) }
        guard role >= needs.role else {
            let message =
                "this command needs the role \(needs.role), but the certificate of this client has the role \(role): "
                + "use one with the role \(needs.role)"
            throw RaftError(.refused, message, outcome: .rejected)
        }
        return needs.version
    }

    @inline(never)
    private func undecodable(_ error: any Error) -> RaftError {
        let reason = Self.reason(forUndecodable: "command", error, name: name, version: version)
        return RaftError(.refused, reason, outcome: .rejected)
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

/// A state machine that passes everything on to another state machine, whose type is known only at run time.
package protocol MachineWrapper {
    var release: MachineRelease { get }
    /// The wrapped state machine if it keeps its state on disk.
    var wrappedStore: (any StoredStateMachine)? { get }
    /// Returns this wrapper with a copy of that state machine in its place.
    func wrapping(_ copy: any StoredStateMachine) -> Self
}
