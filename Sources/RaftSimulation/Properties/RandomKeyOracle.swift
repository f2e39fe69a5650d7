import RaftCore
import RaftMembership

/// The keys for random values that state machines have got, to check that they agree and are renewed (rule C23).
struct RandomKeyOracle {
    private var keys: [LogIndex: RandomKey] = [:]
    /// The term in which each key was first used.
    private var terms: [RandomKey: Term] = [:]

    /// Returns what is wrong with the key that a state machine gets for an entry; nil if it is right.
    mutating func fault(in entry: EntryPosition, of term: Term, under versions: Versions) -> String? {
        let subject = "entry \(entry.index) at feature level \(versions.features)"
        guard let key = entry.randomKey else { return versions.hasRandomKeys ? "\(subject) has no key" : nil }
        guard versions.hasRandomKeys else { return "\(subject) has a key" }
        if let known = keys.updateValue(key, forKey: entry.index), known != key {
            return "\(subject) has another key than on another node"
        }
        guard let first = terms.updateValue(term, forKey: key), first != term else { return nil }
        return "\(subject) has the key of term \(first), but belongs to term \(term)"
    }
}

extension SafetyProperties {
    func checkRandomKey(of entry: EntryPosition, on node: NodeID) {
        guard let term = committedTerms.term(at: entry.index) else { return }
        let versions = configuration(in: committedTerms, through: entry.index).membership.versions
        if let fault = randomKeys.fault(in: entry, of: term, under: versions) {
            fail("C23", "node \(node): \(fault)")
        }
    }
}
