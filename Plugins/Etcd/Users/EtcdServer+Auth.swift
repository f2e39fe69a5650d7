#if Etcd
import FoundationEssentials
import RaftKeyValue
import RaftService
import SwiftProtobuf

extension EtcdServer {
    // MARK: Passwords

    func authenticate(_ request: PBUser, for call: Call) {
        batches.read(linearizable: true, for: call) { [self] machine in
            guard machine.access.isEnabled else { throw EtcdError.authenticationOff }
            let user = try? machine.access.user(request.name)
            let hash = user?.passwordHash ?? []
            let decoy = try machine.access.user("root").passwordHash
            try options.passwords.check(request.password, against: hash, decoy: decoy, for: call) { [self] isRight in
                guard isRight else {
                    call.connection.audit.recordFailedLogin(
                        user: user?.name, reason: user == nil ? "the user is unknown" : "the password is wrong")
                    throw EtcdError.wrongPassword
                }
                logIn(request.name, passwordHash: hash, for: call)
            }
        }
    }

    private func logIn(_ user: String, passwordHash: [UInt8], for call: Call) {
        let token = Credentials.makeToken()
        let login = AccessChange.logIn(
            user: user, passwordHash: passwordHash, tokenDigest: Credentials.digest(of: token))
        batches.propose(.access(login), for: call) { [self] result in
            var reply = PBTokenReply()
            do { reply.header = node.header.at(try result.get().revision) } catch { return call.fail(error) }
            reply.token = token
            call.finish(with: reply)
        }
    }

    func addUser(_ request: PBUser, for call: Call) {
        // The read rejects other callers than root before they cost a hash.
        batches.read(linearizable: true, for: call) { [self] _ in
            let add = { [self] (hash: [UInt8]) in
                try changeAccess(.addUser(request.name, passwordHash: hash), for: call)
            }
            if request.options.noPassword { return try add([]) }
            try hash(request.password, orDecode: request.hashedPassword, for: call, then: add)
        }
    }

    func changePassword(_ request: PBNewPassword, for call: Call) {
        batches.read(linearizable: true, for: call) { [self] machine in
            let set = { [self] (hash: [UInt8]) in
                try changeAccess(.setPassword(user: request.name, passwordHash: hash), for: call)
            }
            // As in etcd, a user who was added without a password stays so, and an empty one matches no login.
            if try machine.access.user(request.name).passwordHash.isEmpty { return try set([]) }
            if request.password.isEmpty, request.hashedPassword.isEmpty { return try set([UInt8(ascii: "*")]) }
            try hash(request.password, orDecode: request.hashedPassword, for: call, then: set)
        }
    }

    private func hash(
        _ password: String, orDecode given: String, for call: Call, then: @escaping ([UInt8]) throws -> Void
    ) throws {
        guard !given.isEmpty else { return try options.passwords.hash(password, for: call, then: then) }
        guard let hash = Data(base64Encoded: given)?.array, PasswordHasher.isValid(hash) else {
            let cost = PasswordHasher.maximumCost
            throw EtcdError(
                .invalidArgument, "hashedPassword must be a bcrypt hash with a cost up to \(cost), in base64")
        }
        try then(hash)
    }

    // MARK: Other changes

    func changeAccess(_ change: AccessChange, for call: Call) throws {
        // A name that is too long must not fail the batch that it would be a part of.
        let command = KeyValueCommand.access(change)
        _ = try command.encoded()
        // The read finds the caller's name. It also rejects other callers than root, who could flood the audit log.
        batches.read(linearizable: true, for: call) { [self] _ in
            let record = call.beginOperation(command.auditSummary)
            batches.propose(command, for: call) { [self] result in
                record(result.etcdError)
                reply(result, to: call)
            }
        }
    }

    func grantRole(_ request: PBGrantRole, for call: Call) throws {
        try changeAccess(.grantRole(request.role, user: request.user), for: call)
    }

    func revokeRole(_ request: PBRevokeRole, for call: Call) throws {
        try changeAccess(.revokeRole(request.role, user: request.name), for: call)
    }

    func grantPermission(_ request: PBGrantPermission, for call: Call) throws {
        guard request.hasPerm, let permission = KeyValuePermission(request.perm) else {
            // etcd tells a lack of rights first.
            return batches.read(linearizable: true, for: call) { _ in
                throw EtcdError.etcd(.invalidArgument, "permission not given")
            }
        }
        try changeAccess(.grantPermission(permission, role: request.name), for: call)
    }

    func revokePermission(_ request: PBRole, for call: Call) throws {
        let span = KeySpan(key: request.key.array, rangeEnd: request.rangeEnd.array)
        try changeAccess(.revokePermission(span, role: request.role), for: call)
    }

    // MARK: Reading

    func reportAuthStatus(for call: Call) {
        batches.read(linearizable: true, for: call) { [self] machine in
            var reply = PBAuthStatusReply()
            reply.header = node.header.at(machine.revision)
            reply.enabled = machine.access.isEnabled
            reply.authRevision = machine.access.revision
            call.finish(with: reply)
        }
    }

    func listUsers(for call: Call) {
        readAccess(for: call) { (reply: inout PBUsersReply, header, access) in
            reply.header = header
            reply.users = access.users.map(\.name)
        }
    }

    func listRoles(for call: Call) {
        readAccess(for: call) { (reply: inout PBRolesReply, header, access) in
            reply.header = header
            reply.roles = access.roles.map(\.name)
        }
    }

    func describeUser(_ request: PBName, for call: Call) {
        call.right = .user(request.name)
        readAccess(for: call) { (reply: inout PBRolesReply, header, access) in
            reply.header = header
            reply.roles = try access.user(request.name).roles
        }
    }

    func describeRole(_ request: PBRole, for call: Call) {
        call.right = .role(request.role)
        readAccess(for: call) { (reply: inout PBPermissionsReply, header, access) in
            reply.header = header
            reply.perm = try access.role(request.role).permissions.map { PBPermission($0) }
        }
    }

    /// Completes a call with a reply that the worker fills in, because it can have megabytes.
    private func readAccess<Reply: Message>(
        for call: Call, _ fill: @escaping @Sendable (inout Reply, PBHeader, KeyValueAccess) throws -> Void
    ) {
        batches.read(linearizable: true, for: call) { [self] _ in
            worker.finish(call) { [header = node.header] machine, _ -> Reply in
                try Reply.with { try fill(&$0, header.at(machine.revision), machine.access) }
            }
        }
    }
}
#endif
