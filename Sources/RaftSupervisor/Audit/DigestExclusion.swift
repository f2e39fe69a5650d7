package import RaftCore
package import RaftMembership

/// The reason why a member's digest does not count in a comparison (rules C16, H7).
package enum DigestExclusion: Hashable, Sendable {
    case otherFormat(than: NodeID)
    case otherLibrary(than: NodeID)
    /// The digests differ, and this one might differ from that of an equal state too.
    case irreproducible
    /// The digests differ, and only a retest can show whether this one is reproducible.
    case untested

    /// The result that counts in place of the digest.
    package var digest: StateDigest {
        let prefix = "its digest is not comparable with that of node"
        return switch self {
        case .otherFormat(let node):
            .missing(reason: "\(prefix) \(node), whose release has another `digestFormat`, or other dropped fields")
        case .otherLibrary(let node): .missing(reason: "\(prefix) \(node), whose release has another library")
        case .irreproducible: .missing(reason: "the digests differ, but are not reproducible: see raftctl status")
        case .untested: .pending(reason: "the digests differ, but are not known to be reproducible yet")
        }
    }
}

extension StateAudit {
    /// Returns the members whose digests at an entry do not count, each with the reason.
    package func excludedDigests(
        at index: LogIndex, of members: [(status: RaftStatus, digests: [IndexedDigest])]
    ) -> [NodeID: DigestExclusion] {
        let values = members.compactMap { member in
            member.digests.first { $0.index == index && $0.format != nil }.map { (status: member.status, digest: $0) }
        }
        guard let reference = values.first(where: { !isOtherRelease($0.status.executable) }) ?? values.first else {
            return [:]
        }
        var excluded: [NodeID: DigestExclusion] = [:]
        for (status, digest) in values {
            // The format of a `Codable` state depends on the types in it, so it must not excuse one executable.
            if status.executable != reference.status.executable, digest.format != reference.digest.format {
                excluded[status.node] = .otherFormat(than: reference.status.node)
            } else if digest.isScrub, status.library != reference.status.library {
                excluded[status.node] = .otherLibrary(than: reference.status.node)
            }
        }

        // A state that cannot be decoded is no valid equal of one that the established release can decode.
        let isDecodable = values.contains { $0.digest.isReproducible == true && !isOtherRelease($0.status.executable) }

        // Equal digests need no proof. Different ones are evidence only if equal states would have equal digests.
        // Those that are known to prove nothing go first, because the rest may then agree without a retest.
        let doubts: [(Bool?, DigestExclusion)] = [(false, .irreproducible), (nil, .untested)]
        for (isReproducible, exclusion) in doubts {
            let compared = values.filter { excluded[$0.status.node] == nil }
            guard Set(compared.map { $0.digest.digest }).count > 1 else { break }
            for (status, digest) in compared where digest.isReproducible == isReproducible {
                guard !isDecodable || digest.isUndecodable == nil else { continue }
                excluded[status.node] = exclusion
            }
        }
        return excluded
    }
}
