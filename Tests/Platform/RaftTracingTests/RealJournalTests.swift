#if Journald
import Glibc
import RaftTracing
import Testing

@testable import RaftTracingJournald

@Suite("A real journald accepts records", .enabled(if: PrivateJournal.isPossible, "needs root and journald"))
struct RealJournalTests {
    private static let id = "5f3a1c0de7b94d21a6c58e0f9b7d4a12"

    private static func event(_ message: String, _ fields: [TraceField]) -> TraceEvent {
        TraceEvent(
            level: .info, kind: EventKind("own.limits", id: id, level: .info, ""), message: message, fields: fields,
            time: 1_500_000)
    }

    @Test("Long names, all kinds of characters and large values can be read back")
    func limits() async throws {
        let everything = String(String.UnicodeScalarView((0..<0x300).compactMap(Unicode.Scalar.init)))
        let large = String(repeating: "0123456789abcdef", count: 1 << 17)
        let long = String(repeating: "x", count: 99)
        let events = [
            Self.event("one\ntwo = 2\u{0}\u{1b}[31m", [TraceField("everything", .string(everything))]),
            Self.event("", [TraceField(long, .string("")), TraceField("größe=\n", .string("\n"))]),
            Self.event("large", [TraceField("large", .string(large)), TraceField("after", .uint(7))]),
            Self.event(
                "many", (0..<500).map { TraceField("field.\($0)", .string("value \($0)")) }),
        ]
        let export = try await PrivateJournal.export("MESSAGE_ID=\(Self.id)") {
            for event in events {
                guard SystemJournal().write(JournalRecord(event, identifier: "raftd")) else { return false }
            }
            return true
        }
        let found = try JournalExport(export).entries
        try #require(found.count == events.count)
        for (event, entry) in zip(events, found) {
            #expect(entry["MESSAGE"] == Array(EscapedText.line(event.message).utf8))
            #expect(entry["PRIORITY"] == Array("6".utf8))
            for field in event.fields {
                let name = JournalFieldName.name(for: field.key)
                #expect(entry[name] == Array(EscapedText.line(field.value.description).utf8), "\(name)")
            }
        }
    }
}

/// The parser for `journalctl --output=export`: lines of `NAME=value`, or a name followed by eight bytes for the
/// length and the value.
private struct JournalExport {
    private(set) var entries: [[String: [UInt8]]] = []

    struct Malformed: Error {}

    init(_ bytes: [UInt8]) throws {
        var rest = bytes[...]
        var entry: [String: [UInt8]] = [:]
        while let end = rest.firstIndex(of: UInt8(ascii: "\n")) {
            let line = rest[rest.startIndex..<end]
            rest = rest[(end + 1)...]
            if line.isEmpty {
                if !entry.isEmpty { entries.append(entry) }
                entry = [:]
            } else if let equals = line.firstIndex(of: UInt8(ascii: "=")) {
                entry[String(decoding: line[..<equals], as: UTF8.self)] = Array(line[(equals + 1)...])
            } else {
                guard rest.count > 8 else { throw Malformed() }
                let size = rest.prefix(8).reversed().reduce(0) { $0 << 8 | Int($1) }
                rest = rest.dropFirst(8)
                guard size >= 0, rest.count > size else { throw Malformed() }
                entry[String(decoding: line, as: UTF8.self)] = Array(rest.prefix(size))
                rest = rest.dropFirst(size + 1)
            }
        }
        if !entry.isEmpty { entries.append(entry) }
    }
}

/// A separate journald in the mount namespace of one thread, so that the host's journal is not changed.
private enum PrivateJournal {
    struct Failure: Error { var reason: String }

    static let isPossible: Bool = {
        guard getuid() == 0, access("/lib/systemd/systemd-journald", X_OK) == 0 else { return false }
        return system("unshare --mount --propagation private true >/dev/null 2>&1") == 0
            && system("command -v journalctl >/dev/null") == 0
    }()

    /// The command that replaces the directories of journald with empty ones.
    private static let prepare = """
        mount -t tmpfs -o mode=755 tmpfs /run/systemd && mount -t tmpfs -o mode=755 tmpfs /run/log &&
        mkdir -p /run/systemd/journald.conf.d /run/systemd/journal /run/log/journal &&
        printf '[Journal]\\nStorage=volatile\\nReadKMsg=no\\nAudit=no\\nForwardToWall=no\\nForwardToSyslog=no\\n' \
            >/run/systemd/journald.conf.d/test.conf
        """

    /// Calls `write` in the namespace of the separate journald, and returns the records that match.
    static func export(_ match: String, _ write: @escaping @Sendable () -> Bool) async throws -> [UInt8] {
        try await withCheckedThrowingContinuation { continuation in
            OneThread.run { continuation.resume(with: Result { try inNamespace(match, write) }) }
        }
    }

    private static func inNamespace(_ match: String, _ write: () -> Bool) throws -> [UInt8] {
        // Swift's Glibc module does not have this function.
        guard let symbol = dlsym(nil, "unshare") else { throw Failure(reason: "there is no unshare") }
        let unshare = unsafeBitCast(symbol, to: (@convention(c) (Int32) -> Int32).self)
        let cloneFileSystem: Int32 = 0x200
        let cloneNamespace: Int32 = 0x20000
        guard unshare(cloneFileSystem | cloneNamespace) == 0 else { throw Failure(reason: "unshare: \(errno)") }
        guard mount("none", "/", nil, UInt(MS_REC | MS_PRIVATE), nil) == 0, system(prepare) == 0 else {
            throw Failure(reason: "the namespace was not created")
        }
        let started = try output("/lib/systemd/systemd-journald >/dev/null 2>&1 & echo $!")
        guard let journald = pid_t(String(decoding: started.dropLast(), as: UTF8.self)) else {
            throw Failure(reason: "journald was not started")
        }
        defer { kill(journald, SIGKILL) }
        let listens = "for i in $(seq 999); do [ -S /run/systemd/journal/socket ] && exit; sleep 0.01; done; exit 1"
        guard system(listens) == 0 else { throw Failure(reason: "journald does not listen") }
        guard write() else { throw Failure(reason: "a record was not written") }
        return try output("journalctl --sync && journalctl --quiet --no-pager --all --output=export '\(match)'")
    }

    private static func output(_ command: String) throws -> [UInt8] {
        guard let stream = popen(command, "r") else { throw Failure(reason: "popen: \(errno)") }
        defer { pclose(stream) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        while case let count = fread(&buffer, 1, buffer.count, stream), count > 0 { bytes += buffer[..<count] }
        return bytes
    }
}

/// A function that runs code on a new thread, which the mount namespace needs.
private enum OneThread {
    private final class Body: Sendable {
        let run: @Sendable () -> Void
        init(_ run: @escaping @Sendable () -> Void) { self.run = run }
    }

    static func run(_ body: @escaping @Sendable () -> Void) {
        var thread = pthread_t()
        let context = Unmanaged.passRetained(Body(body)).toOpaque()
        let error = pthread_create(
            &thread, nil,
            { context in
                if let context { Unmanaged<Body>.fromOpaque(context).takeRetainedValue().run() }
                return nil
            }, context)
        precondition(error == 0, "cannot start a thread for the test")
        pthread_detach(thread)
    }
}
#endif
