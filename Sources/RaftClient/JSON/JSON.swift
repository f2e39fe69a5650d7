/// A JSON object for operators and their scripts. A member that is nil is written as `null`, so that each document of
/// one kind has the same members.
package struct JSON: Encodable, ExpressibleByDictionaryLiteral {
    private struct Member: Encodable {
        let value: any Encodable

        func encode(to encoder: any Encoder) throws {
            var container = encoder.singleValueContainer()
            try container.encode(value)
        }
    }

    package var members: [String: any Encodable]

    package init(dictionaryLiteral members: (String, any Encodable)...) {
        self.members = Dictionary(uniqueKeysWithValues: members)
    }

    /// Adds a member. One that is nil is written as `null`, whereas an assignment to `members` would remove it.
    package mutating func add(_ name: String, _ value: some Encodable) { members[name] = value }

    package func encode(to encoder: any Encoder) throws { try members.mapValues(Member.init).encode(to: encoder) }
}
