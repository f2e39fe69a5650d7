import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership
import Testing

extension RaftClient {
    /// Writes a value.
    /// - Returns: The log index of the write.
    func put(_ key: String, _ value: String) async throws -> LogIndex {
        let command = try KeyValueCommand.put(key: Array(key.utf8), value: Array(value.utf8)).encoded()
        let (_, index) = try await proposeForIndex(command)
        return try #require(index)
    }

    func get(_ key: String, consistency: ReadGuarantee = .linearizable) async throws -> String? {
        let answer = try await query(
            try KeyValueQuery.get(key: Array(key.utf8)).encoded(), consistency)
        let value = try answer.withUnsafeBytes { try KeyValueAnswer(decoding: $0) }.value
        return value.map { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns all keys with a prefix.
    func list(
        _ prefix: String, consistency: ReadGuarantee = .linearizable
    ) async throws -> [String: String] {
        var found: [String: String] = [:]
        var next: RangeRequest? = RangeRequest(.prefix(Array(prefix.utf8)))
        while let request = next {
            let answer = try await query(try KeyValueQuery.range(request).encoded(), consistency)
            guard case .range(let page) = try answer.withUnsafeBytes({ try KeyValueAnswer(decoding: $0) }) else {
                break
            }
            for item in page.items {
                found[String(decoding: item.key, as: UTF8.self)] = String(decoding: item.value, as: UTF8.self)
            }
            next = request.next(after: page)
        }
        return found
    }
}
