import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import RaftSQLite
import Testing

/// The answers and outputs that a release gave when it wrote its kept data. All values are texts of JSON.
struct KeptOutcomes: Decodable {
    private struct Answer: Decodable {
        let query: String
        let answer: String
    }

    /// A command with an idempotency key or in a session, whose retry gets the result of its entry.
    private struct Retry: Decodable {
        let command: String
        let key: String?
        let session: Session?
        /// The output; nil if the command was refused.
        let output: String?
    }

    private struct Session: Decodable {
        let index: UInt64
        let nonce: UInt64
        let serial: UInt64
    }

    private let library: String?
    private let digest: String
    private let answers: [Answer]
    private let retries: [Retry]

    /// Whether this build has the library that has applied the entries, which alone can apply them again (rule C17).
    var hasSameLibrary: Bool {
        #if SQLite
        return library == nil || library == SQLiteMachine(at: "unopened").library
        #else
        return library == nil
        #endif
    }

    static func read(_ name: String, of release: String) throws -> KeptOutcomes {
        let file = URL(filePath: "\(KeptData.folder)/\(release)/\(name).json")
        return try JSONDecoder().decode(KeptOutcomes.self, from: Data(contentsOf: file))
    }

    /// Starts a node from kept data, and checks that it has the same results and the same state as the release had.
    static func expectAgain(_ name: String, from source: KeptData.Source, of release: String) async throws {
        let outcomes = try read(name, of: release)
        let kept = try await KeptData(name, source, of: release)
        // Until the version is raised, digests must be those of the earlier release (rule C10).
        kept.cluster.set(["raft.holdVersion": "true"])
        let halt = try await kept.start(from: source).halt
        try #require(halt == nil)

        let client = try kept.cluster.client()
        for retry in outcomes.retries {
            let output = try await output(of: retry, through: client)
            #expect(output == retry.output, "\(retry.command)")
        }
        await client.close()
        // These come after the retries, to show that none was applied again. Another SQLite answers differently, for
        // example `quote` of infinity, so only the digest shows its rows.
        for expected in outcomes.answers where outcomes.hasSameLibrary {
            let answer = try await kept.ask("query", expected.query)
            #expect(answer == expected.answer, "\(expected.query)")
        }
        let verified = try await kept.ask("verify", "--output=json")
        #expect(verified.contains(outcomes.digest))
    }

    private static func output(of retry: Retry, through client: RaftClient) async throws -> String? {
        let command = try await client.translate(Array(retry.command.utf8), .command)
        do throws(any Error) {
            let output: [UInt8]
            if let session = retry.session {
                let id = SessionID(index: LogIndex(session.index), nonce: session.nonce)
                let call = SessionCall(session: id, serial: session.serial, lowestUnanswered: 1)
                output = try await client.propose(command, as: call).output
            } else {
                output = try await client.makeSession().propose(command, idempotencyKey: retry.key)
            }
            return String(decoding: try await client.translate(output, .output), as: UTF8.self)
        } catch let error as RaftError where error.code == .refused {
            return nil
        }
    }
}
