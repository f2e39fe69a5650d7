import Glibc
import Synchronization
import TestHelpers
import Testing

@testable import RaftTracing

@Suite("The flight recorder keeps the latest events of all levels")
struct FlightRecorderTests {
    private let sink = MemorySink(capacity: 100)

    private func tracer(_ recorder: FlightRecorder, level: TraceLevel = .notice) -> RaftTracer {
        let clock = Mutex<UInt64>(0)
        return RaftTracer(
            sink: sink, level: level, fields: [.cluster("demo"), .node(7)], recorder: recorder,
            clock: {
                clock.withLock {
                    $0 += 1
                    return $0
                }
            })
    }

    private func recording(_ recorder: FlightRecorder) throws -> FlightRecording {
        let part = recorder.read(from: 1, maximumBytes: .max)
        #expect(part.next == nil)
        return try FlightRecording(part.header + part.slots)
    }

    @Test("Events below the sink's level are recorded with their fields and context, but without a message")
    func everyLevel() throws {
        let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7)
        let tracer = tracer(recorder).with(.peer(3)).scoped(to: "core")
        for level in TraceLevel.allCases {
            tracer.event(.sample(level), "a message", fields: [.term(3), .index(.max)])
        }
        #expect(sink.events.map(\.level) == [.notice, .warning, .error, .critical])
        let found = try recording(recorder)
        #expect(found.cluster == "demo" && found.node == 7 && found.unreadable == 0)
        #expect(found.events.map(\.level) == TraceLevel.allCases)
        #expect(found.events.map(\.number) == Array(1...7) && found.events.map(\.time) == Array(1...7))
        #expect(found.events.map(\.message) == ["", "", "", "a message", "a message", "a message", "a message"])
        for event in found.events {
            #expect(event.kind == "sample.level.\(event.level)" && event.module == "core" && !event.isTruncated)
            #expect(event.fields == [.peer(3), .term(3), .index(.max)])
        }
    }

    @Test("No message is created for an event that only the recorder receives")
    func messages() throws {
        let tracer = tracer(try FlightRecorder(events: 64, cluster: "demo", node: 7))
        tracer.info(
            .sample(.info),
            { () -> String in
                Issue.record("the message was created")
                return ""
            }())
        #expect(tracer.isEnabled(.trace) && tracer.level == .notice)
    }

    @Test("Values of all types can be read back, and a field of the event replaces one of the context")
    func values() throws {
        let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7)
        let kind = EventKind("own.kind.x", id: "", level: .info, fields: "a b c d e term", "It happened.")
        let fields: [TraceField] = [
            TraceField("a", .int(-5)), TraceField("b", .uint(.max)), TraceField("c", "text “ü”"), TraceField("d", true),
            TraceField("e", false), .term(2),
        ]
        tracer(recorder).with(.term(1)).event(kind, "", fields: fields)
        #expect(try recording(recorder).events.map(\.fields) == [fields])
    }

    @Test("All fields of this package can be read back with their keys")
    func keys() throws {
        let fields: [TraceField] = [
            .cluster("c"), .node(1), .identity("i"), .term(3), .role("leader"), .index(4), .peer(5),
            .address("memory:1"), .reason("r"), .count(-6), .message("m"), .state("probe"), .outcome("done"),
            .module("core"), .level(.info), .bytes(7), .path("/p"),
        ]
        #expect(fields.map(\.position) == Array(1...UInt8(KeyBlocks.keys.count)))
        #expect(fields.map(\.key) == KeyBlocks.keys)
        let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7)
        let clean = RaftTracer(sink: sink, level: .critical, recorder: recorder)
        for field in fields {
            let kind = EventKind(
                "own.kind.\(field.position)", id: "", level: .info, fields: "\(field.key)", "It happened.")
            clean.event(kind, "", fields: [field])
            // The same key as a plain string, which has no position in `KeyBlocks`.
            clean.event(kind, "", fields: [TraceField(field.key, field.value)])
        }
        #expect(try recording(recorder).events.map(\.fields) == fields.flatMap { [[$0], [$0]] })
    }

    @Test("Fields that do not fit into a slot are omitted, and the event is marked as truncated")
    func fullSlot() throws {
        for own in [false, true] {
            let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7)
            let fields = (0..<20).map { own ? TraceField("raft.term", .uint($0)) : .term($0) }
            RaftTracer(sink: sink, level: .critical, recorder: recorder).event(.sample(.info), "", fields: fields)
            let found = try #require(try recording(recorder).events.first)
            #expect(
                found.isTruncated && found.fields.count > 8 && found.fields == Array(fields.prefix(found.fields.count)))
        }
    }

    @Test("A full recorder drops the oldest events", arguments: [1, 63, 64, 65, 200])
    func ring(count: UInt64) throws {
        let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7)
        let tracer = tracer(recorder)
        for number in 1...count { tracer.debug(.sample(.debug), "", fields: [.term(number)]) }
        let found = try recording(recorder)
        #expect(found.events.map(\.number) == Array(max(1, Int(count) - 63)...Int(count)).map(UInt64.init))
        #expect(found.events.allSatisfy { $0["raft.term"] == .uint($0.number) })
    }

    @Test("A recording can be read in parts")
    func parts() throws {
        let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7)
        let tracer = tracer(recorder)
        for number in 1...100 { tracer.debug(.sample(.debug), "", fields: [.term(UInt64(number))]) }
        var bytes: [UInt8] = []
        var next: UInt64? = 1
        var parts = 0
        while let first = next {
            let part = recorder.read(from: first, maximumBytes: 10 * FlightSlot.size + 5)
            bytes += bytes.isEmpty ? part.header + part.slots : part.slots
            next = part.next
            parts += 1
        }
        #expect(parts == 7)
        #expect(try FlightRecording(bytes).events.map(\.number) == Array(37...100))
        #expect(recorder.read(from: 101, maximumBytes: 1000).slots.isEmpty)
    }

    @Test(
        "Long texts are truncated without corrupting the next event",
        arguments: [0, 1, 100, 190, 191, 230, 255, 256, 5000])
    func truncation(length: Int) throws {
        let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7)
        let tracer = tracer(recorder, level: .trace)
        let long = String(repeating: "x", count: length)
        let kind = EventKind("own.kind.x", id: "", level: .info, fields: "reason term", "It happened.")
        tracer.info(kind, long, fields: [.reason(long), .term(9)])
        tracer.info(kind, "next", fields: [.term(10)])
        let found = try recording(recorder).events
        #expect(found.count == 2 && found[1].message == "next" && !found[1].isTruncated)
        guard case .string(let reason) = found[0]["raft.reason"] else {
            Issue.record("no reason")
            return
        }
        #expect(long.hasPrefix(reason) && long.hasPrefix(found[0].message))
        let isWhole = reason == long && found[0]["raft.term"] == .uint(9) && found[0].message == long
        #expect(found[0].isTruncated == !isWhole)
    }

    @Test("Short texts of any length are recorded exactly", arguments: 0...40)
    func short(length: Int) throws {
        let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7)
        let text = String("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ".prefix(length))
        let kind = EventKind("own.kind.x", id: "", level: .info, fields: "reason term", "It happened.")
        tracer(recorder, level: .trace).info(kind, text, fields: [.reason(text), .term(9)])
        let found = try recording(recorder).events
        #expect(found.map(\.message) == [text] && found.map(\.fields) == [[.reason(text), .term(9)]])
        #expect(found.allSatisfy { !$0.isTruncated })
    }

    @Test("An event with very long names is readable", arguments: [100, 254, 255, 300])
    func longNames(length: Int) throws {
        let recorder = try FlightRecorder(events: 64, cluster: String(repeating: "c", count: 500), node: 7)
        let name = String(repeating: "n", count: length)
        tracer(recorder).scoped(to: name).info(
            EventKind(name, id: "", level: .info, fields: "term", ""), "", fields: [.term(1)])
        let found = try recording(recorder)
        #expect(found.cluster.count == 88)
        #expect(found.events.count == 1 && name.hasPrefix(found.events[0].kind))
        #expect(found.events[0].isTruncated)
    }

    @Test("A file can be read while it is written, and the previous file is kept")
    func file() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/a.trace"
        for term in 1...3 as ClosedRange<UInt64> {
            let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7, path: path)
            tracer(recorder).debug(.sample(.debug), "", fields: [.term(term)])
            // The recorder is still open, so that it has not flushed anything.
            let bytes = try #require(rawFile(path))
            #expect(try FlightRecording(bytes).events.map { $0["raft.term"] } == [.uint(term)])
            withExtendedLifetime(recorder) {}
        }
        #expect(try FlightRecording(rawFile(path + ".previous") ?? []).events.map { $0["raft.term"] } == [.uint(2)])
    }

    @Test("If the file system cannot take an event, recording goes on in memory (D4)")
    func refusedStore() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/a.trace"
        let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7, path: path)
        // Raises the same signal as a full copy-on-write disk.
        #expect(truncate(path, 0) == 0)
        tracer(recorder).debug(.sample(.debug), "", fields: [.term(5)])
        let part = recorder.read(from: 1, maximumBytes: .max)
        #expect(try FlightRecording(part.header + part.slots).events.map { $0["raft.term"] } == [.uint(5)])
    }

    @Test("A file in use is not replaced, and a process that fails to start restores the previous file")
    func names() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/a.trace"
        func record(_ term: UInt64) throws -> FlightRecorder {
            let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7, path: path)
            tracer(recorder).debug(.sample(.debug), "", fields: [.term(term)])
            return recorder
        }
        func terms(_ name: String) throws -> [TraceValue?] {
            try FlightRecording(rawFile(name) ?? []).events.map { $0["raft.term"] }
        }
        var running: FlightRecorder? = try record(1)
        #expect(throws: FlightRecorderError.self) { try record(2) }
        #expect(try terms(path) == [.uint(1)])
        withExtendedLifetime(running) {}
        running = nil
        // Two starts that fail.
        for term in 3...4 as ClosedRange<UInt64> {
            let failing = try record(term)
            #expect(try terms(path + ".previous") == [.uint(1)])
            failing.restorePreviousFile()
        }
        #expect(try terms(path) == [.uint(1)])
    }

    @Test("A file that cannot be created is an error of one line")
    func noFile() {
        for (path, reason) in [
            ("/nowhere/a.trace", "No such file or directory"), ("/proc/a.trace", "cannot create /proc/a.trace"),
        ] {
            do {
                _ = try FlightRecorder(events: 64, cluster: "demo", node: 7, path: path)
                Issue.record("\(path) was created")
            } catch {
                #expect("\(error)".contains(reason) && !"\(error)".contains("\n"), "\(error)")
            }
        }
    }

    @Test("A symbolic link is not replaced by a recording")
    func notAFile() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/a.trace"
        #expect(symlink("/dev/null", path) == 0)
        #expect(throws: FlightRecorderError.self) {
            try FlightRecorder(events: 64, cluster: "demo", node: 7, path: path)
        }
        var status = stat()
        #expect(lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFLNK)
    }

    @Test("An event that was incomplete when the process ended is skipped and counted")
    func incomplete() throws {
        let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7)
        let tracer = tracer(recorder)
        for number in 1...3 { tracer.debug(.sample(.debug), "", fields: [.term(UInt64(number))]) }
        let part = recorder.read(from: 1, maximumBytes: .max)
        var bytes = part.header + part.slots
        for offset in 0..<8 { bytes[FlightRecording.headerSize + FlightSlot.size + offset] = 0 }
        let found = try FlightRecording(bytes)
        #expect(found.events.map(\.number) == [1, 3] && found.unreadable == 1)
    }

    @Test("Corrupt recordings are read without a crash")
    func corrupt() throws {
        let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 7)
        let tracer = tracer(recorder, level: .trace)
        for level in TraceLevel.allCases { tracer.event(.sample(level), "message", fields: [.term(1), .index(2)]) }
        let part = recorder.read(from: 1, maximumBytes: .max)
        let intact = part.header + part.slots
        var random = UInt64(0x9E37_79B9_7F4A_7C15)
        func next() -> UInt64 {
            random ^= random << 13
            random ^= random >> 7
            random ^= random << 17
            return random
        }
        for _ in 0..<3000 {
            var bytes = Array(intact.prefix(Int(next() % UInt64(intact.count + 1))))
            for _ in 0..<(next() % 8) where !bytes.isEmpty {
                bytes[Int(next() % UInt64(bytes.count))] = UInt8(truncatingIfNeeded: next())
            }
            guard let found = try? FlightRecording(bytes) else { continue }
            #expect(found.events.count + found.unreadable <= TraceLevel.allCases.count + 1)
        }
        #expect(throws: FlightRecordingError.self) { try FlightRecording([]) }
        #expect(throws: FlightRecordingError.self) { try FlightRecording([UInt8](repeating: 0, count: 1000)) }
    }

    private func rawFile(_ path: String) -> [UInt8]? {
        let descriptor = open(path, O_RDONLY)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: 1 << 20)
        let count = read(descriptor, &bytes, bytes.count)
        return count < 0 ? nil : Array(bytes[..<count])
    }
}

@Suite("Each module has its own level")
struct ModuleLevelTests {
    private let sink = MemorySink(capacity: 100)

    @Test("The level can be set for one module or for all modules")
    func modules() {
        let tracer = RaftTracer(sink: sink, level: .info)
        let storage = tracer.scoped(to: "storage")
        let transport = tracer.scoped(to: "transport").with(.node(3))
        #expect(tracer.setLevel(.debug, of: "transport"))
        #expect(!tracer.setLevel(.debug, of: "nothing"))
        for each in [tracer, storage, transport, tracer.scoped(to: "transport")] {
            each.debug(.sample(.debug), "\(each.level ?? .critical)")
        }
        #expect(sink.events.map(\.message) == ["debug", "debug"])
        #expect(tracer.levels.map(\.module) == ["", "storage", "transport"])
        #expect(tracer.levels.map(\.level) == [.info, .info, .debug])
        storage.setLevel(.error)
        #expect(tracer.levels.map(\.level) == [.error, .error, .error])
        // A new module has the current level.
        #expect(tracer.scoped(to: "clients").level == .error)
    }

    @Test("The silent tracer has no modules")
    func silent() {
        #expect(RaftTracer.silent.scoped(to: "core").level == nil)
        #expect(!RaftTracer.silent.setLevel(.trace, of: ""))
        #expect(RaftTracer.silent.recorder == nil && RaftTracer.silent.levels.isEmpty)
    }
}
