/// A user of the store's gateways. Names are compared by their bytes in UTF-8.
public struct KeyValueUser: Hashable, Sendable {
    public var name: String
    /// The hash of the password, which only gateways interpret. It is empty if the user has no password.
    public var passwordHash: [UInt8]
    /// The names of the user's roles. The role `root` allows everything, and need not exist.
    public var roles: [String]

    public init(name: String, passwordHash: [UInt8] = [], roles: [String] = []) {
        self.name = name
        self.passwordHash = passwordHash
        self.roles = roles
    }
}

/// A list of permissions that users can be granted by its name.
public struct KeyValueRole: Hashable, Sendable {
    public var name: String
    public var permissions: [KeyValuePermission]

    public init(name: String, permissions: [KeyValuePermission] = []) {
        self.name = name
        self.permissions = permissions
    }
}

/// The permission to read or to write the keys in a span.
public struct KeyValuePermission: Hashable, Sendable {
    /// The allowed use of the keys, with the numbers of etcd's API.
    public enum Kind: UInt8, Hashable, Sendable {
        case read, write, readWrite
    }

    public var kind: Kind
    public var span: KeySpan

    public init(_ kind: Kind, _ span: KeySpan) {
        self.kind = kind
        self.span = span
    }
}

/// A change of ``KeyValueAccess``.
///
/// Later releases may add cases, so a `switch` needs a `default`.
#if hasAttribute(nonexhaustive)
@nonexhaustive
#endif
public enum AccessChange: Hashable, Sendable {
    /// Enables authentication. The user `root` must have the role `root`.
    case enable
    /// Disables authentication, and revokes all tokens.
    case disable
    case addUser(String, passwordHash: [UInt8])
    /// Removes a user, and revokes the user's tokens.
    case deleteUser(String)
    /// Replaces a password, and revokes the user's tokens.
    case setPassword(user: String, passwordHash: [UInt8])
    case grantRole(String, user: String)
    case revokeRole(String, user: String)
    case addRole(String)
    /// Removes a role, and takes it from its users.
    case deleteRole(String)
    /// Adds a permission to a role, or replaces the one with the same span.
    case grantPermission(KeyValuePermission, role: String)
    case revokePermission(KeySpan, role: String)
    /// Adds a token by its SHA-256, if the user still has the hash against which the password was checked.
    case logIn(user: String, passwordHash: [UInt8], tokenDigest: [UInt8])
}

/// The client for which a gateway makes a request. The store finds its user when it checks the request.
public struct KeyValueCaller: Hashable, Sendable {
    enum Kind: UInt8 {
        case name = 1
        case token, login
    }

    /// The form in the log: a ``Kind`` and its value, or nothing for an anonymous caller.
    let bytes: [UInt8]

    /// A client that has not identified itself. It is rejected while authentication is on.
    public static var anonymous: Self { Self(bytes: []) }

    /// Returns the caller whose name the gateway has verified, such as by a certificate.
    public static func user(_ name: String) -> Self {
        // A name that is cut is still too long to be that of a user.
        name.isEmpty ? .anonymous : Self(bytes: [Kind.name.rawValue] + name.utf8.prefix(KeyValueAccess.nameBytes + 1))
    }

    /// Returns the caller that has presented the token with this SHA-256.
    public static func token(digest: some Sequence<UInt8>) -> Self {
        Self(bytes: [Kind.token.rawValue] + Array(digest))
    }

    static func login(_ number: Int64) -> Self { Self(bytes: [Kind.login.rawValue] + number.sortable) }

    /// The name of the user; nil unless the caller is known by its name. See ``KeyValueAccess/user(of:)``.
    public var name: String? {
        bytes.first == Kind.name.rawValue ? String(decoding: bytes.dropFirst(), as: UTF8.self) : nil
    }

    /// Whether the caller has presented a token.
    public var hasToken: Bool { bytes.first == Kind.token.rawValue }
}
