import RaftCore

/// The users, roles and tokens of a store, with the semantics of etcd.
///
/// They restrict only what a gateway does for a ``KeyValueCaller``: see ``KeyValueCommand/checked(_:caller:)`` and
/// ``KeyValueMachine/require(_:of:)``. A copy costs a few references.
public struct KeyValueAccess: Sendable {
    /// A name in UTF-8. Whether two strings are equal depends on the version of Unicode, which members may not share.
    typealias Name = [UInt8]

    /// A user as the store keeps it.
    struct Account {
        let name: Name
        /// The number by which tokens and open streams name the user. A new number revokes all of them at once.
        var login: Int64
        var passwordHash: [UInt8]
        /// The names of the roles, in order.
        var roles: [Name] = []

        var isRoot: Bool { roles.contains(KeyValueAccess.root) }
        var bytes: Int { roles.reduce(KeyValueAccess.overhead + name.count + passwordHash.count) { $0 + 8 + $1.count } }
    }

    /// The size of the longest name or hash.
    static var nameBytes: Int { 1024 }
    /// The size of all users and roles above which none are added.
    static var maximumBytes: Int { 8 << 20 }
    /// The size that a user, a role or a permission counts for beside its names and keys.
    static var overhead: Int { 64 }
    static let root = Name("root".utf8)

    /// Whether authentication is on. If not, every caller may do everything.
    public private(set) var isEnabled = false
    /// The `authRevision` of etcd's API. Each change raises it, except a login and enabling authentication.
    public private(set) var revision: UInt64 = 1

    private var accounts: [Int64: Account] = [:]
    private var logins: [Name: Int64] = [:]
    private var lastLogin: Int64 = 0
    private(set) var grants: [Name: Grants] = [:]
    private var bytes = 0
    var tokens = TokenTable()

    /// Creates the state of a new store: no users, and authentication is off.
    public init() {}

    /// Creates a state from the users and roles of another store.
    /// - Throws: ``KeyValueError`` if a name repeats, a limit is exceeded, or authentication is on without `root`.
    public init(isEnabled: Bool, revision: UInt64, users: [KeyValueUser], roles: [KeyValueRole]) throws(KeyValueError) {
        // The last change of a store can take it beyond its limit, and its export must still be imported.
        let limit = 2 * Self.maximumBytes
        for role in roles {
            try apply(.addRole(role.name), at: 0, limit: limit)
            for span in role.permissions.map(\.span) {
                try KeyValueLimits.check(bound: max(span.key.count, span.rangeEnd.count))
            }
            setGrants(Grants(role.permissions), of: Name(role.name.utf8))
        }
        for user in users {
            try apply(.addUser(user.name, passwordHash: user.passwordHash), at: 0, limit: limit)
            var account = try account(named: user.name)
            account.roles = Set(user.roles.map { Name($0.utf8) }).sorted { $0.lexicographicallyPrecedes($1) }
            for role in account.roles { try Self.check(name: role) }
            store(account)
        }
        try checkQuota(limit)
        if isEnabled { try apply(.enable, at: 0) }
        self.revision = min(max(1, revision), 1 << 62)
    }

    // MARK: Reading

    /// All users, in the order of their names.
    public var users: [KeyValueUser] { sortedAccounts.map(KeyValueUser.init) }

    /// All roles, in the order of their names.
    public var roles: [KeyValueRole] {
        sortedGrants.map { KeyValueRole(name: String(decoding: $0, as: UTF8.self), permissions: $1.permissions) }
    }

    /// Returns a user, or throws ``KeyValueError/Code/userNotFound``.
    public func user(_ name: String) throws(KeyValueError) -> KeyValueUser { KeyValueUser(try account(named: name)) }

    /// Returns a role, or throws ``KeyValueError/Code/roleNotFound``.
    public func role(_ name: String) throws(KeyValueError) -> KeyValueRole {
        guard let found = grants[Name(name.utf8)] else { throw KeyValueError(.roleNotFound, "the role does not exist") }
        return KeyValueRole(name: name, permissions: found.permissions)
    }

    private func account(named name: String) throws(KeyValueError) -> Account {
        guard let login = logins[Name(name.utf8)], let account = accounts[login] else {
            throw KeyValueError(.userNotFound, "the user does not exist")
        }
        return account
    }

    private var sortedAccounts: [Account] { accounts.values.sorted { $0.name.lexicographicallyPrecedes($1.name) } }

    private var sortedGrants: [(key: Name, value: Grants)] {
        grants.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }

    // MARK: Callers

    /// Returns whether the caller is a known user, or authentication is disabled.
    public func admits(_ caller: KeyValueCaller) -> Bool {
        !isEnabled || caller.bytes.withUnsafeBytes { (try? account(of: $0)) != nil }
    }

    /// Returns the caller for an open stream. It survives token expiry, but not revocation.
    public func lasting(_ caller: KeyValueCaller) -> KeyValueCaller {
        caller.bytes.withUnsafeBytes { token(of: $0) }.map { .login($0.login) } ?? caller
    }

    /// Returns the caller's user by its name, which survives a new password; nil if the caller is no user.
    public func user(of caller: KeyValueCaller) -> KeyValueCaller? {
        let account = caller.bytes.withUnsafeBytes { try? self.account(of: $0) }
        return account.map { KeyValueCaller(bytes: [KeyValueCaller.Kind.name.rawValue] + $0.name) }
    }

    /// Returns whether the caller's token is in the second half of its hour. Any command of the caller renews it then.
    public func needsRenewal(_ caller: KeyValueCaller) -> Bool {
        caller.bytes.withUnsafeBytes { token(of: $0) }.map { $0.end <= tokens.agedThrough } ?? false
    }

    mutating func renewToken(of caller: UnsafeRawBufferPointer, at now: Int64) {
        guard let token = token(of: caller), token.end <= tokens.agedThrough else { return }
        tokens.issue([UInt8](caller[1...]), login: token.login, at: now)
    }

    /// Returns the user of an encoded caller.
    func account(of caller: UnsafeRawBufferPointer) throws(KeyValueError) -> Account {
        guard let kind = caller.first else { throw KeyValueError(.emptyUserName, "the request has no user; log in") }
        if kind == KeyValueCaller.Kind.name.rawValue {
            guard let login = logins[Name(caller[1...])], let account = accounts[login] else { throw .permissionDenied }
            return account
        }
        let isLasting = kind == KeyValueCaller.Kind.login.rawValue && caller.count == 9
        let login = isLasting ? Int64(sortable: caller, at: 1) : token(of: caller)?.login
        guard let login, let account = accounts[login] else {
            throw KeyValueError(.invalidToken, "the token is unknown or has ended; log in again")
        }
        return account
    }

    private func token(of caller: UnsafeRawBufferPointer) -> TokenTable.Token? {
        guard caller.first == KeyValueCaller.Kind.token.rawValue else { return nil }
        return tokens[UnsafeRawBufferPointer(rebasing: caller[1...])]
    }

    // MARK: Changes

    /// Makes a change, or throws and changes nothing.
    mutating func apply(_ change: AccessChange, at now: Int64, limit: Int = maximumBytes) throws(KeyValueError) {
        switch change {
        case .enable:
            guard let root = try? account(named: "root") else {
                throw KeyValueError(.rootUserMissing, "authentication needs the user root; add it first")
            }
            guard root.isRoot else { throw KeyValueError(.rootRoleMissing, "the user root needs the role root first") }
            return isEnabled = true
        case .disable:
            guard isEnabled else { return }
            isEnabled = false
            tokens = TokenTable()
            for account in sortedAccounts { storeWithNewLogin(account) }
        case .logIn(let user, let hash, let digest):
            guard isEnabled else { throw KeyValueError(.authenticationOff, "authentication is off") }
            guard digest.count == TokenTable.digestBytes else { throw .malformed("has a digest that is not a SHA-256") }
            guard let account = try? account(named: user), !hash.isEmpty, account.passwordHash == hash else {
                throw KeyValueError(.wrongPassword, "the user or the password has changed; log in again")
            }
            return tokens.issue(digest, login: account.login, at: now)
        case .addUser(let user, let hash):
            let name = Name(user.utf8)
            guard !name.isEmpty else { throw KeyValueError(.emptyUserName, "the name of the user is empty") }
            guard logins[name] == nil else { throw KeyValueError(.userExists, "the user exists already") }
            for field in [name, hash] { try Self.check(name: field) }
            try checkQuota(limit)
            storeWithNewLogin(Account(name: name, login: 0, passwordHash: hash))
        case .deleteUser(let user):
            try protectRoot(user)
            removeAccount(try account(named: user).name)
        case .setPassword(let user, let hash):
            var account = try account(named: user)
            try Self.check(name: hash)
            account.passwordHash = hash
            storeWithNewLogin(account)
        case .grantRole(let role, let user):
            var account = try account(named: user)
            let name = Name(role.utf8)
            if name != Self.root { _ = try self.role(role) }
            guard !account.roles.contains(name) else { return }
            try checkQuota(limit)
            account.roles.insert(name, at: account.roles.count { $0.lexicographicallyPrecedes(name) })
            store(account)
        case .revokeRole(let role, let user):
            try protectRoot(role, user)
            var account = try account(named: user)
            guard let index = account.roles.firstIndex(of: Name(role.utf8)) else {
                throw KeyValueError(.roleNotGranted, "the user does not have the role")
            }
            account.roles.remove(at: index)
            store(account)
        case .addRole(let role):
            let name = Name(role.utf8)
            guard !name.isEmpty else { throw KeyValueError(.emptyRoleName, "the name of the role is empty") }
            guard grants[name] == nil else { throw KeyValueError(.roleExists, "the role exists already") }
            try Self.check(name: name)
            try checkQuota(limit)
            setGrants(Grants([]), of: name)
        case .deleteRole(let role):
            try protectRoot(role)
            let name = Name(try self.role(role).name.utf8)
            setGrants(nil, of: name)
            for var account in accounts.values where account.roles.contains(name) {
                account.roles.removeAll { $0 == name }
                store(account)
            }
        case .grantPermission(let permission, let role):
            let span = permission.span
            guard !span.key.isEmpty, !span.isEmpty else {
                throw KeyValueError(.invalidAccessChange, "a permission needs a key, and its end must be after the key")
            }
            var permissions = try self.role(role).permissions
            let index = permissions.firstIndex { $0.span == span }
            if index == nil { try checkQuota(limit) }
            // An imported role can have a span twice.
            permissions.removeAll { $0.span == span }
            permissions.insert(permission, at: index ?? permissions.count)
            setGrants(Grants(permissions), of: Name(role.utf8))
        case .revokePermission(let span, let role):
            let permissions = try self.role(role).permissions
            guard permissions.contains(where: { $0.span == span }) else {
                throw KeyValueError(.permissionNotGranted, "the role has no permission with exactly this span")
            }
            setGrants(Grants(permissions.filter { $0.span != span }), of: Name(role.utf8))
        }
        revision &+= 1
    }

    static func check(name: Name) throws(KeyValueError) {
        guard name.count > nameBytes else { return }
        throw KeyValueError(
            .keyTooLong, "a name or hash of a user or role has \(name.count) bytes; at most \(nameBytes) are allowed")
    }

    private func checkQuota(_ limit: Int) throws(KeyValueError) {
        guard bytes > limit else { return }
        throw KeyValueError(
            .tooManyKeys, "users and roles have \(bytes) bytes, and their limit is \(limit); delete some")
    }

    /// Throws if authentication is on and all names are `root`.
    private func protectRoot(_ names: String...) throws(KeyValueError) {
        guard isEnabled, names.allSatisfy({ $0.utf8.elementsEqual(Self.root) }) else { return }
        throw KeyValueError(.invalidAccessChange, "the user root must keep the role root while authentication is on")
    }

    private mutating func storeWithNewLogin(_ account: Account) {
        var account = account
        lastLogin &+= 1
        account.login = lastLogin
        store(account)
    }

    private mutating func store(_ account: Account) {
        removeAccount(account.name)
        logins[account.name] = account.login
        accounts[account.login] = account
        bytes += account.bytes
    }

    private mutating func removeAccount(_ name: Name) {
        guard let login = logins.removeValue(forKey: name), let old = accounts.removeValue(forKey: login) else {
            return
        }
        bytes -= old.bytes
    }

    private mutating func setGrants(_ new: Grants?, of role: Name) {
        if let old = grants[role] { bytes -= role.count + old.bytes }
        if let new { bytes += role.count + new.bytes }
        grants[role] = new
    }

    // MARK: Snapshots

    /// Whether nothing has ever changed, so that a snapshot can leave this state out.
    var isNew: Bool { revision == 1 && lastLogin == 0 && grants.isEmpty }

    /// An upper bound for the size of ``encoded()``.
    var encodedBytes: Int { 64 + bytes + 48 * tokens.count }

    /// Returns the switch, three numbers, and the lists of users, roles and tokens, in the ``KeyValueFormat``.
    func encoded() throws(KeyValueError) -> [UInt8] {
        var writer = ByteWriter(capacity: encodedBytes)
        writer.writeBool(isEnabled)
        writer.write(revision)
        writer.write(lastLogin)
        writer.write(tokens.agedThrough)
        writer.writeCount(accounts.count)
        for account in sortedAccounts {
            writer.writeKey(account.name)
            writer.write(account.login)
            writer.writeKey(account.passwordHash)
            writer.writeCount(account.roles.count)
            for role in account.roles { writer.writeKey(role) }
        }
        writer.writeCount(grants.count)
        for (name, role) in sortedGrants {
            writer.writeKey(name)
            writer.writeCount(role.permissions.count)
            for permission in role.permissions { try writer.write(permission) }
        }
        writer.writeCount(tokens.count)
        tokens.scan { digest, token in
            writer.write(digest)
            writer.write(token.login)
            writer.write(token.end)
        }
        return writer.bytes
    }

    init(decoding encoded: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(encoded)
        isEnabled = try reader.readBool()
        revision = try reader.read()
        lastLogin = try reader.read()
        tokens = TokenTable(agedThrough: try reader.read())
        for _ in 0..<(try reader.read(UInt32.self)) {
            let account = Account(
                name: try reader.readKey(), login: try reader.read(), passwordHash: try reader.readKey(),
                roles: try reader.readList { try $0.readKey() })
            guard account.login <= lastLogin, accounts[account.login] == nil else {
                throw KeyValueError.malformed("has an invalid login")
            }
            store(account)
        }
        for _ in 0..<(try reader.read(UInt32.self)) {
            let name = try reader.readKey()
            setGrants(Grants(try reader.readList { try $0.readPermission() }), of: name)
        }
        for _ in 0..<(try reader.read(UInt32.self)) {
            let digest = [UInt8](try reader.readRaw(TokenTable.digestBytes))
            tokens.set(digest, to: TokenTable.Token(login: try reader.read(), end: try reader.read()))
        }
        try reader.finish()
    }
}

extension KeyValueUser {
    fileprivate init(_ account: KeyValueAccess.Account) {
        self.init(
            name: String(decoding: account.name, as: UTF8.self), passwordHash: account.passwordHash,
            roles: account.roles.map { String(decoding: $0, as: UTF8.self) })
    }
}
