import RaftCore

/// The permutations of node names under which states are equal. The engine treats members alike whatever their ids
/// are. (Only the first formation of a cluster looks at ids, and a model starts after it.)
struct Renaming: Sendable {
    /// The new slot of each node, for each permutation. The first permutation is the identity.
    let permutations: [[UInt64]]

    init(nodes: Int, isReducing: Bool) {
        var all: [[UInt64]] = [[]]
        for slot in 0..<nodes {
            all = all.flatMap { shorter in
                (0...shorter.count).reversed().map { place in
                    var longer = shorter
                    longer.insert(UInt64(slot), at: place)
                    return longer
                }
            }
        }
        permutations = isReducing ? all : [all[0]]
    }

    var count: Int { permutations.count }

    /// Returns one fingerprint for each renaming. It combines content that names no node, the nodes named in order,
    /// and values that are kept for each node.
    func fingerprints(content: UInt64, names: [Int?], slots: [UInt64] = []) -> [UInt64] {
        permutations.map { renamed in
            var fingerprint = content
            for name in names { fingerprint = Self.mix(fingerprint ^ (name.map { renamed[$0] + 1 } ?? 0)) }
            var sum: UInt64 = 0
            for (slot, value) in slots.enumerated() { sum &+= Self.mix(value &+ (renamed[slot] + 1) << 56) }
            return Self.mix(fingerprint &+ sum)
        }
    }

    static func mix(_ word: UInt64) -> UInt64 { StableHasher.mix(word &+ 0x9E37_79B9_7F4A_7C15) }
}
