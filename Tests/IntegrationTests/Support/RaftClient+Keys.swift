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
        guard case .value(let value) = try answer.withUnsafeBytes({ try KeyValueAnswer(decoding: $0) }) else {
            return nil
        }
        return value.map { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns all keys with a prefix.
    func list(
        _ prefix: String, consistency: ReadGuarantee = .linearizable
    ) async throws -> [String: String] {
        var found: [String: String] = [:]
        var after: [UInt8]?
        while true {
            let answer = try await query(
                try KeyValueQuery.list(prefix: Array(prefix.utf8), limit: 10_000, after: after).encoded(),
                consistency)
            guard
                case .entries(let entries, let more) = try answer.withUnsafeBytes({ try KeyValueAnswer(decoding: $0) })
            else { return found }
            for entry in entries {
                found[String(decoding: entry.key, as: UTF8.self)] = String(decoding: entry.value, as: UTF8.self)
            }
            guard more, let last = entries.last else { return found }
            after = last.key
        }
    }
}
