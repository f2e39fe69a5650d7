import Foundation
import RaftPlatform
import RaftTracing
import TestHelpers
import Testing

@Suite("The catalogue of event kinds is complete and valid")
struct EventKindTests {
    @Test("Ids are 32 lower-case hexadecimal digits and distinct, and so are names")
    func identities() {
        let digits = Set("0123456789abcdef")
        for kind in EventKind.all {
            #expect(kind.messageID.count == 32 && kind.messageID.allSatisfy(digits.contains), "\(kind.name)")
        }
        #expect(Set(EventKind.all.map(\.messageID)).count == EventKind.all.count)
        #expect(Set(EventKind.all.map(\.name)).count == EventKind.all.count)
    }

    @Test(
        "Names are lower-case words with dots, and meanings are one line that ends with a full stop",
        arguments: EventKind.all)
    func form(kind: EventKind) {
        let words = kind.name.split(separator: ".", omittingEmptySubsequences: false)
        #expect(words.count == 3 && words.first == "raft")
        #expect(words.allSatisfy { !$0.isEmpty && $0.allSatisfy { "a"..."z" ~= $0 } })
        #expect(!kind.meaning.isEmpty && kind.meaning.hasSuffix(".") && !kind.meaning.contains("\n"))
    }

    @Test("All declared kinds are listed once, in the order of their declaration")
    func complete() throws {
        let folder = packageDirectory + "/Sources/RaftTracing/Kinds/"
        let declared = try [
            "Elections", "Membership", "Snapshots", "Peers", "Log", "Safety", "Storage", "Clients", "Node", "Steps",
        ].flatMap { topic in
            let source = try #require(readFile(folder + "EventKind+\(topic).swift"))
            return source.split(separator: "\n").compactMap { line -> String? in
                line.firstMatch(of: /package static var (\w+): EventKind/).map { String($0.output.1) }
            }
        }
        let listed = EventKind.all.map(\.swiftName)
        #expect(declared == listed)
        #expect(declared.count >= 36)
    }

    @Test("All fields of a kind are in the catalogue of fields, and none is repeated", arguments: EventKind.all)
    func fields(kind: EventKind) {
        let declared = Set(TraceField.catalogue.map(\.key))
        let fields = kind.fields.split(separator: " ").map(String.init)
        #expect(declared.isSuperset(of: fields) && Set(fields).count == fields.count)
    }

    @Test("Calls use the level of their kind, and kinds that stop a node are critical", .slow)
    func levels() throws {
        let root = packageDirectory + "/Sources/"
        let levels = Dictionary(uniqueKeysWithValues: EventKind.all.map { ($0.swiftName, $0.level.name) })
        var calls = 0
        for file in try FileManager.default.subpathsOfDirectory(atPath: root) where file.hasSuffix(".swift") {
            let source = try #require(readFile(root + file))
            // The kind can be a choice between two: `isFull ? .diskFull : .diskFreed`.
            for call in source.matches(
                of:
                    #/
                    \b\w*[tT]racer\.(trace|debug|info|notice|warning|error|critical)
                    \(\s*(?:[^,()]*\ \?\ )?\.(\w+)(?:\ :\ \.(\w+))?,
                    /#
            ) {
                for kind in [call.output.2, call.output.3].compactMap({ $0 }) {
                    #expect(levels[String(kind)] == String(call.output.1), "\(file): \(call.output.0)")
                    calls += 1
                }
            }
            // Driver.fail passes its kind on.
            guard file.hasPrefix("RaftCore/Node/Driver/") else { continue }
            for call in source.matches(of: /\bfail\(\s*"[^\n]*(?:\n[^\n]*")?, \.(node\w+|storage\w+)/) {
                #expect(levels[String(call.output.1)] == "critical", "\(file): \(call.output.0)")
                calls += 1
            }
        }
        #expect(calls > EventKind.all.count)
    }

    @Test("The guide and the catalogue for journald are up to date")
    func documents() throws {
        try GeneratedText(section: "events", of: "Sources/RaftTracing/Documentation.docc/Events.md")
            .expect(EventCatalogue.markdown)
        try GeneratedText(file: "packaging/raftd.catalog").expect(EventCatalogue.journal)
    }

    @Test("Message ids never change")
    func fixed() {
        #expect(EventKind.roleChanged.messageID == "a3db6c32a80a4149adb1e2f17306167f")
        #expect(EventKind.leaderElected.messageID == "fe231fb5abfc4434a7d7c1a2f7459fff")
        #expect(EventKind.recordsDropped.messageID == "c5efe699b5af4a558dc9e9570597b577")
    }
}

extension EventKind {
    /// The name of the Swift property, such as `roleChanged` for `raft.role.changed`.
    fileprivate var swiftName: String {
        let words = name.split(separator: ".").dropFirst()
        return words.enumerated().map { $0 == 0 ? String($1) : $1.prefix(1).uppercased() + $1.dropFirst() }.joined()
    }
}
