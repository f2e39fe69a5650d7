import RaftCore

// The format of a change of users or roles: a byte for its kind, its names and hashes as keys, and the rest.

extension ByteWriter {
    mutating func write(_ change: AccessChange) throws(KeyValueError) {
        switch change {
        case .enable: try write(kind: 0)
        case .disable: try write(kind: 1)
        case .addUser(let user, let hash): try write(kind: 2, names: [user], hashes: [hash])
        case .deleteUser(let user): try write(kind: 3, names: [user])
        case .setPassword(let user, let hash): try write(kind: 4, names: [user], hashes: [hash])
        case .grantRole(let role, let user): try write(kind: 5, names: [role, user])
        case .revokeRole(let role, let user): try write(kind: 6, names: [role, user])
        case .addRole(let role): try write(kind: 7, names: [role])
        case .deleteRole(let role): try write(kind: 8, names: [role])
        case .grantPermission(let permission, let role):
            try write(kind: 9, names: [role])
            try write(permission)
        case .revokePermission(let span, let role):
            try write(kind: 10, names: [role])
            try write(span)
        case .logIn(let user, let hash, let digest): try write(kind: 11, names: [user], hashes: [hash, digest])
        }
    }

    mutating func write(_ permission: KeyValuePermission) throws(KeyValueError) {
        write(permission.kind.rawValue)
        try write(permission.span)
    }

    private mutating func write(kind: UInt8, names: [String] = [], hashes: [[UInt8]] = []) throws(KeyValueError) {
        write(kind)
        for field in names.map({ [UInt8]($0.utf8) }) + hashes {
            try KeyValueAccess.check(name: field)
            writeKey(field)
        }
    }
}

extension ByteReader {
    mutating func readAccessChange() throws -> AccessChange {
        switch try read(UInt8.self) {
        case 0: return .enable
        case 1: return .disable
        case 2: return .addUser(try readName(), passwordHash: try readField())
        case 3: return .deleteUser(try readName())
        case 4: return .setPassword(user: try readName(), passwordHash: try readField())
        case 5: return .grantRole(try readName(), user: try readName())
        case 6: return .revokeRole(try readName(), user: try readName())
        case 7: return .addRole(try readName())
        case 8: return .deleteRole(try readName())
        case 9:
            let role = try readName()
            return .grantPermission(try readPermission(), role: role)
        case 10:
            let role = try readName()
            return .revokePermission(try readSpan(), role: role)
        case 11: return .logIn(user: try readName(), passwordHash: try readField(), tokenDigest: try readField())
        case let kind: throw KeyValueError.unknownKind(kind)
        }
    }

    mutating func readPermission() throws -> KeyValuePermission { KeyValuePermission(try readCase(), try readSpan()) }

    private mutating func readName() throws -> String {
        guard let name = String(validating: try readField(), as: UTF8.self) else {
            throw KeyValueError.malformed("has a name that is not UTF-8")
        }
        return name
    }

    private mutating func readField() throws -> [UInt8] {
        let field = try readKey()
        try KeyValueAccess.check(name: field)
        return field
    }
}
