import Foundation
import RaftCore
import TestHelpers
import Testing

@testable import RaftKeyValue

@Suite("Corrupt files of the key-value database")
struct CorruptFileTests {
    private let disk: DrivenDatabase

    /// Makes one segment with a long and a short value, and a key that is deleted.
    init() throws {
        disk = try DrivenDatabase()
        try disk.put(1)
        for number in 2...3 { try disk.put(number, size: 30) }
        try disk.commit(.delete(key: DrivenMachine.key(3)))
        try disk.database.sync()()
    }

    private func code(_ body: () throws -> Any) -> StorageError.Code? {
        #expect(throws: StorageError.self) { _ = try body() }?.code
    }

    @Test("Each flipped byte is found, no wrong value is served, and no file changes (V15)")
    func flippedBytes() throws {
        let items = try disk.machine.items
        for (name, data) in try disk.files() {
            for place in stride(from: 0, to: data.count, by: isProving ? 1 : 5) {
                try disk.edit(name) { $0[place] ^= 1 << (place % 8) }
                let files = try disk.files()
                try disk.reopen()
                try #require((try? disk.machine.items) ?? items == items)
                try #require(
                    code(disk.body) == .corrupt && disk.database.health.corruption?.contains(name) == true,
                    "\(name) \(place)")
                disk.database.releaseSpace()
                try disk.database.sync()()
                disk.database.close()
                try #require(try disk.files() == files)
                try disk.edit(name) { $0 = data }
            }
        }
    }

    @Test("Corruption is an error of the storage for queries, commands and watches, and never a refusal (C11)")
    func noRefusal() throws {
        try disk.corruptValue(1)
        let key = DrivenMachine.key(1)
        #expect(code { try disk.database.answer(.get(key: key)) } == .corrupt)
        #expect(code { try disk.machine.events(in: .all, from: 1, withPrevious: false) } == .corrupt)
        let commands: [KeyValueCommand] = [
            .put(PutRequest(key: key, value: [], returnsPrevious: true)),
            .delete(DeleteRequest(.all, returnsPrevious: true)),
            .transaction(KeyValueTransaction(if: [KeyValueComparison(.key(key), .greater, to: .value([]))], then: [])),
        ]
        for command in commands {
            #expect(code { try disk.database.apply(command, at: .start) } == .corrupt)
            disk.database.rollback()
        }
        #expect(try disk.database.answer(.get(key: DrivenMachine.key(2))).value?.count == 30)
    }

    @Test("After a rollback that hits corruption, nothing is served (C13)")
    func rollback() throws {
        try disk.corruptValue(2)
        _ = try disk.database.apply(.put(key: DrivenMachine.key(2), value: []), at: .start)
        disk.database.rollback()
        #expect(code { try disk.machine } == .corrupt && disk.database.health.corruption != nil)
    }

    @Test("Garbage collection reports a corrupt segment, and leaves it alone")
    func garbageCollection() throws {
        try disk.corruptValue(1)
        try disk.put(2)
        try disk.commit(.compact(6))
        disk.database.releaseSpace()
        #expect(disk.database.health.corruption != nil && disk.folder.contents == ["root", "segment-1", "segment-2"])
    }

    @Test(
        "A missing or short file is corruption, and only a complete install replaces the rest",
        arguments: ["root", "segment-1"], [false, true])
    func install(name: String, isMissing: Bool) throws {
        let body = try disk.body()
        disk.database.close()
        try disk.edit(name) { $0 = $0.prefix(13) }
        if isMissing { try FileManager.default.removeItem(at: disk.url(name)) }
        let files = try disk.files()
        try disk.reopen()
        #expect(code { try disk.database.install(.reading(body.dropLast()), records: []) } == .corrupt)
        #expect(try disk.database.health.corruption != nil && disk.files() == files)
        try disk.database.install(.reading(body), records: [])
        #expect(try disk.database.health.corruption == nil && disk.body() == body && disk.folder.contents.count == 2)
    }

    @Test("A segment that is deleted while it is open is written again by a sync or a close", arguments: [false, true])
    func deletedWhileOpen(syncs: Bool) throws {
        try FileManager.default.removeItem(at: disk.url("segment-1"))
        if syncs {
            try disk.put(4)
            try disk.database.sync()()
            #expect(disk.folder.contents == ["root", "segment-2", "segment-3"])
        }
        let body = try disk.body()
        try disk.reopen()
        #expect(try disk.body() == body && disk.database.health.corruption == nil)
    }

    @Test("An idle database writes a deleted file again by itself (C18)", .slow, arguments: ["root", "segment-1"])
    func deletedWhileIdle(name: String) async throws {
        let body = try disk.body()
        disk.database.close()
        let database = KeyValueDatabase(at: disk.folder.path)
        _ = try database.open()
        try FileManager.default.removeItem(at: disk.url(name))
        let folder = disk.folder
        #expect(await eventually { folder.contents.count == 2 })
        database.close()
        try disk.reopen()
        #expect(try disk.body() == body)
    }

    @Test("A file of a later format is refused, and nothing changes (L13)", arguments: ["root", "segment-1"])
    func laterFormat(name: String) throws {
        let label = (name == "root" ? FileLabel.root : .segment).encoded(version: 2)
        try disk.edit(name) { $0.replaceSubrange(0..<label.count, with: label) }
        try Data().write(to: disk.url("segment-9"))
        let files = try disk.files()
        #expect(code(disk.reopen) == .tooNew && code(disk.database.salvagedState) == .tooNew)
        #expect(try disk.files() == files)
    }

    @Test("A salvage names the keys whose present values are corrupt, counts lost rows, and keeps all others")
    func salvage() throws {
        for number in 4...7 { try disk.put(number, size: 30) }
        try disk.put(4, size: 1)
        disk.database.close()
        for number in 1...4 { try disk.corruptValue(number) }
        try disk.corruptValue(6, offset: -50)
        let files = try disk.files()
        let salvage = try disk.database.salvagedState()
        let keys = [1, 2].map { #"the key "\0\u{0\#($0)}" is lost"# }
        #expect(salvage.losses.first?.hasPrefix("1 of the changes cannot be read") == true)
        #expect(Array(salvage.losses.dropFirst()) == keys + ["the history before revision 10 is lost"])
        var store = try DrivenMachine()
        try store.reload(from: salvage.view.body())
        #expect(try store.machine.items.map { $0.value[0] } == [4, 5, 7] && store.machine.revision == 10)
        #expect(try disk.files() == files)
    }
}
