package import RaftCore
package import RaftMembership

/// The owner of a certificate, as one of the subject's alternative names.
package enum CertifiedIdentity: Hashable, Sendable {
    /// `raft://CLUSTER/members/3`
    case member(NodeID, cluster: String)
    /// `raft://CLUSTER/clients/write`
    case client(ClientRole, cluster: String)
    /// The name in `TLSFiles.members`, which all members share.
    case anyMember(name: String)

    /// Reads a URI. Nil if it does not name an owner.
    package init?(uri: String) {
        // A longer one is not a name. Unknown processes can send it, and it would be logged.
        guard uri.hasPrefix(Self.scheme), uri.utf8.count <= 512 else { return nil }
        let parts = uri.dropFirst(Self.scheme.count).split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 3, let cluster = Self.decode(parts[0]), !cluster.isEmpty else { return nil }
        switch parts[1] {
        case "members":
            // Only the usual way to write a number, so that an identity has one URI.
            guard let id = UInt64(parts[2]), id > 0, String(id) == parts[2] else { return nil }
            self = .member(NodeID(id), cluster: cluster)
        case "clients":
            guard let role = ClientRole.allCases.first(where: { "\($0)" == parts[2] }) else { return nil }
            self = .client(role, cluster: cluster)
        default: return nil
        }
    }

    /// The name of the cluster to which the owner belongs. Nil for a shared certificate, which does not say.
    package var cluster: String? {
        switch self {
        case .member(_, let cluster), .client(_, let cluster): cluster
        case .anyMember: nil
        }
    }

    /// Whether the owner is a member, and not a client.
    package var isMember: Bool {
        if case .client = self { false } else { true }
    }

    /// Returns whether `owner` may use a certificate with this identity.
    func covers(_ owner: CertifiedIdentity) -> Bool {
        if case .anyMember = self { owner.isMember } else { self == owner }
    }

    /// Returns why `name` cannot be the name of a shared certificate, or nil.
    package static func problem(withSharedName name: String) -> String? {
        guard name.isEmpty || name.contains("*") || name.hasPrefix(scheme) else { return nil }
        return "is not a name for a shared certificate: write a DNS name without a wildcard, or a URI that does not "
            + "begin with \(scheme)"
    }

    /// The member that owns the certificate. Nil for a client, and for a shared certificate.
    package var member: NodeID? {
        if case .member(let id, _) = self { id } else { nil }
    }

    /// The role in which the owner may use the cluster as a client. Members may do everything.
    package var role: ClientRole {
        if case .client(let role, _) = self { role } else { .operate }
    }

    private static let scheme = "raft://"

    /// Returns the name of a cluster for a URI: other characters than letters, digits and `-._~` as `%` and two
    /// hexadecimal digits.
    private static func encode(_ name: String) -> String {
        var text = ""
        for byte in name.utf8 {
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"),
                UInt8(ascii: "~"):
                text.unicodeScalars.append(Unicode.Scalar(byte))
            default: text += (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
            }
        }
        return text
    }

    /// Nil if the text is not the one that `encode` returns.
    private static func decode(_ text: Substring) -> String? {
        var bytes: [UInt8] = []
        var rest = text.utf8
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                bytes.append(byte)
                continue
            }
            guard let code = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16) else { return nil }
            bytes.append(code)
            rest = rest.dropFirst(2)
        }
        let name = String(decoding: bytes, as: UTF8.self)
        return encode(name) == text ? name : nil
    }
}

extension CertifiedIdentity: CustomStringConvertible {
    /// The alternative name.
    package var description: String {
        switch self {
        case .member(let id, let cluster): "\(Self.scheme)\(Self.encode(cluster))/members/\(id)"
        case .client(let role, let cluster): "\(Self.scheme)\(Self.encode(cluster))/clients/\(role)"
        case .anyMember(let name): name
        }
    }
}
