#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The content of a stopped node's data directory, as `inspect` prints it.
///
/// The properties have the names of the JSON output.
package struct InspectionReport: Encodable, Hashable, Sendable {
    /// Data that differs from what was written.
    package struct Corruption: Encodable, Hashable, Sendable {
        /// The index of the corrupt log entry; nil if the corruption is not in an entry.
        package var index: UInt64?
        /// The reason, in one line.
        package var reason: String

        package init(index: UInt64? = nil, reason: String) {
            self.index = index
            self.reason = reason
        }
    }

    /// A position in the log.
    package struct Position: Encodable, Hashable, Sendable {
        package var index: UInt64
        package var term: UInt64

        package init(index: UInt64, term: UInt64) {
            self.index = index
            self.term = term
        }
    }

    /// The state that a node must not forget, such as its term and vote.
    package struct HardState: Encodable, Hashable, Sendable {
        package var cluster: String?
        package var member: String
        package var startCounter: UInt64
        package var term: UInt64
        package var votedFor: String?
        package var commitHint: UInt64
        /// The last index that is proven. Later entries must be confirmed by a leader (rule D3). nil if there are none.
        package var provenThrough: UInt64?

        package init(
            cluster: String?, member: String, startCounter: UInt64, term: UInt64, votedFor: String?, commitHint: UInt64,
            provenThrough: UInt64? = nil
        ) {
            self.cluster = cluster
            self.member = member
            self.startCounter = startCounter
            self.term = term
            self.votedFor = votedFor
            self.commitHint = commitHint
            self.provenThrough = provenThrough
        }
    }

    package struct Member: Encodable, Hashable, Sendable {
        package var id: UInt64
        /// The member's role: `voter`, `outgoing voter` or `learner`.
        package var role: String
        package var incarnation: String
        package var addresses: [String]

        package init(id: UInt64, role: String, incarnation: String, addresses: [String]) {
            self.id = id
            self.role = role
            self.incarnation = incarnation
            self.addresses = addresses
        }
    }

    /// A snapshot of the state machine that replaced log entries. Its whole body was read.
    package struct Snapshot: Encodable, Hashable, Sendable {
        /// The position of the last entry that it covers.
        package var last: Position
        /// The position of the configuration in effect at `last`.
        package var membershipAt: Position
        /// The size of the body in bytes.
        package var size: UInt64
        /// The CRC-32C of the body, in hexadecimal.
        package var checksum: String
        /// Whether the body exists and has the right size and checksum.
        package var isIntact: Bool

        package init(last: Position, membershipAt: Position, size: UInt64, checksum: String, isIntact: Bool) {
            self.last = last
            self.membershipAt = membershipAt
            self.size = size
            self.checksum = checksum
            self.isIntact = isIntact
        }
    }

    /// The log, with the hard state and the snapshot.
    package struct Log: Encodable, Hashable, Sendable {
        package var hardState: HardState?
        package var snapshot: Snapshot?
        /// The position before the first entry.
        package var base: Position
        package var last: Position
        package var entries: Int
        /// The size of the entries in bytes; nil if it is not known.
        package var entryBytes: Int?
        /// The last configuration in the log, or that of the snapshot if the log has none.
        package var membership: [Member]
        package var membershipAt: Position?

        package init(
            hardState: HardState?, snapshot: Snapshot? = nil, base: Position, last: Position,
            entries: Int, entryBytes: Int? = nil, membership: [Member], membershipAt: Position?
        ) {
            self.hardState = hardState
            self.snapshot = snapshot
            self.base = base
            self.last = last
            self.entries = entries
            self.entryBytes = entryBytes
            self.membership = membership
            self.membershipAt = membershipAt
        }
    }

    package var directory: String
    package var storage: String
    /// The version of the format on disk; nil for a storage other than LMDB.
    package var formatVersion: UInt32?
    package var clusterName: String?
    package var node: UInt64?
    /// Whether a write or a sync failed. The next start then verifies and copies all data before the node serves (rule
    /// D2).
    package var isDirty: Bool
    /// The size of the files, and the part of it that is in use; nil if they are not known.
    package var fileBytes: Int?
    package var usedBytes: Int?
    /// The log; nil if nothing was ever written, or if the directory is too corrupt to be read.
    package var log: Log?
    /// The corruption that was found; empty if every checksum matches.
    package var corruption: [Corruption]
    /// Findings that need not be corruption, one line for each.
    package var notices: [String] = []

    package init(
        directory: String, storage: String, formatVersion: UInt32? = nil, clusterName: String?, node: UInt64?,
        isDirty: Bool = false, fileBytes: Int? = nil, usedBytes: Int? = nil, log: Log? = nil,
        corruption: [Corruption] = []
    ) {
        self.directory = directory
        self.storage = storage
        self.formatVersion = formatVersion
        self.clusterName = clusterName
        self.node = node
        self.isDirty = isDirty
        self.fileBytes = fileBytes
        self.usedBytes = usedBytes
        self.log = log
        self.corruption = corruption
    }

    /// Whether no corruption was found.
    package var isIntact: Bool { corruption.isEmpty }

    /// Returns the report as one JSON object with sorted keys.
    package func json() throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        return String(decoding: try encoder.encode(self), as: UTF8.self) + "\n"
    }
}
