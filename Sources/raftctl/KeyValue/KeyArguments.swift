import ArgumentParser
import RaftKeyValue
import RaftPlatform

/// The number of a lease, in hexadecimal.
struct LeaseArgument: ExpressibleByArgument {
    let id: LeaseID

    init?(argument: String) {
        guard let number = Int64(ValueText.trimmed(argument), radix: 16), number != 0 else { return nil }
        id = LeaseID(rawValue: number)
    }
}

/// A revision, from 1.
struct RevisionArgument: ExpressibleByArgument {
    let revision: Revision

    init?(argument: String) {
        guard let number = ValueText.integer(argument, as: Revision.self), number > 0 else { return nil }
        revision = number
    }
}

extension KeySpan {
    /// Creates the span of one key, or of all keys that begin with it.
    init(_ key: String, isPrefix: Bool) { self = isPrefix ? .prefix(Array(key.utf8)) : .key(Array(key.utf8)) }
}
