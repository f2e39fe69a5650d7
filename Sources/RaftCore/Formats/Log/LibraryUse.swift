package import RaftMembership

/// The library with which a cluster applies its entries, such as `SQLite 3.40.1` (rule C17). It is a part of the
/// replicated state.
package struct LibraryUse: Hashable, Sendable {
    package var used: String
    /// The library to which the cluster is switching; nil if it is not. Commands are refused meanwhile.
    package var next: String?
    /// The entry of the last change of `used` or `next`.
    package var since: LogIndex
    /// The fingerprint of the build of `used`; nil until a leader has recorded it. The `SessionTable` encodes it.
    package var fingerprint: UInt64?

    /// Returns whether a member with this library can continue from here.
    func admits(_ library: String, fingerprint own: UInt64?) -> Bool {
        library == next || library == used && !excludesBuild(of: library, with: own)
    }

    /// Returns whether a library is the one in use, but of a build with other results.
    func excludesBuild(of library: String, with own: UInt64?) -> Bool {
        library == used && fingerprint != nil && own != nil && fingerprint != own
    }

    /// Writes the library in use (a string), the next one (a string, empty for none), and the entry (8).
    func encode(to writer: inout ByteWriter) {
        writer.writeString(used)
        writer.writeString(next ?? "")
        writer.write(since.rawValue)
    }
}

extension LibraryUse {
    init(from reader: inout ByteReader) throws(WireError) {
        used = try reader.readString()
        let name = try reader.readString()
        next = name.isEmpty ? nil : name
        since = LogIndex(try reader.readBounded())
    }
}

/// An entry that changes the library of a cluster.
package enum LibraryChange: Hashable, Sendable {
    /// Records the library of a leader, unless the cluster has one.
    case first(String)
    /// Begins a switch to this library, or gives another goal to one that has begun.
    case begin(String)
    case cancel
    /// Completes the switch that began at this entry, unless it was cancelled.
    case end(LogIndex)
    /// Records the fingerprint of a leader's library, if the cluster uses that library and has none for it.
    case fingerprint(UInt64, of: String)

    private static let maximumNameBytes = 100

    /// Returns the state after this change at `index`.
    /// - Throws: `RaftError` code `changeRejected` if an operator has asked for something impossible.
    func applied(to use: LibraryUse?, at index: LogIndex) throws(RaftError) -> LibraryUse? {
        switch self {
        case .first(let library): return use ?? LibraryUse(used: library, since: index)
        case .fingerprint(let fingerprint, let library):
            guard var recorded = use, recorded.used == library, recorded.fingerprint == nil else { return use }
            recorded.fingerprint = fingerprint
            return recorded
        case .end(let begin):
            guard let next = use?.next, use?.since == begin else { return use }
            return LibraryUse(used: next, since: index)
        case .cancel:
            guard let use, use.next != nil else {
                throw RaftError(.changeRejected, "the cluster is not switching its library: there is nothing to cancel")
            }
            return LibraryUse(used: use.used, since: index, fingerprint: use.fingerprint)
        case .begin(let library):
            guard let use else {
                throw RaftError(.changeRejected, "the state machine names no library, or keeps no state on disk")
            }
            guard library != use.used else {
                let advice = use.next == nil ? "" : ": cancel the switch to keep it"
                throw RaftError(.changeRejected, "the cluster uses \(library) already\(advice)")
            }
            // A version without the name would stop all writes, and no member could complete the switch.
            guard library.split(separator: " ").first == use.used.split(separator: " ").first,
                library.utf8.count <= Self.maximumNameBytes
            else {
                throw RaftError(.changeRejected, "that is not a valid library: write it like '\(use.used)'")
            }
            guard library != use.next else { return use }
            return LibraryUse(used: use.used, next: library, since: index, fingerprint: use.fingerprint)
        }
    }

    /// Writes the kind (1 byte: 1 first, 2 begin, 3 cancel, 4 end, 5 fingerprint), and the name (a string), the entry
    /// (8), or the fingerprint (8) and the name.
    func encode(to writer: inout ByteWriter) {
        switch self {
        case .first(let library):
            writer.write(UInt8(1))
            writer.writeString(library)
        case .begin(let library):
            writer.write(UInt8(2))
            writer.writeString(library)
        case .cancel: writer.write(UInt8(3))
        case .end(let begin):
            writer.write(UInt8(4))
            writer.write(begin.rawValue)
        case .fingerprint(let fingerprint, let library):
            writer.write(UInt8(5))
            writer.write(fingerprint)
            writer.writeString(library)
        }
    }

    init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.read(UInt8.self) {
        case 1: self = .first(try reader.readString())
        case 2: self = .begin(try reader.readString())
        case 3: self = .cancel
        case 4: self = .end(LogIndex(try reader.readBounded()))
        case 5: self = .fingerprint(try reader.read(UInt64.self), of: try reader.readString())
        default: throw .outOfBounds(reader.offset - 1)
        }
    }
}

/// The refusal of a command while the cluster switches its library (rule C17). Retry the command later.
///
/// Get it from a ``RaftError`` with `refusal(as: SwitchingLibrary.self)`.
public struct SwitchingLibrary: Error, Hashable, Sendable, Codable, CustomStringConvertible {
    /// The library to which the cluster is switching.
    public let library: String

    public var description: String {
        "the cluster is switching to \(library), and rejects commands until a voter runs with it: retry later"
    }
}
