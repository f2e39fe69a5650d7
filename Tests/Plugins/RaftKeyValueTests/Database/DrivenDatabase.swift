import Foundation
import RaftCore
import TestHelpers
import Testing

@testable import RaftKeyValue

/// An open database in a temporary folder. By default it saves and cleans before a call returns.
final class DrivenDatabase {
    let folder: TemporaryDirectory
    private(set) var database: KeyValueDatabase

    init(_ limits: KeyValueLimits = KeyValueLimits(), segmentBytes: Int = 4000, isSynchronous: Bool = true) throws {
        folder = try TemporaryDirectory()
        database = KeyValueDatabase(
            StoreCheckpointer(at: folder.path, segmentBytes: segmentBytes, isSynchronous: isSynchronous))
        _ = try database.open()
        try commit(.setLimits(limits))
    }

    deinit { database.close() }

    var machine: KeyValueMachine { get throws { try database.withReader { $0 } } }

    func body() throws -> [UInt8] { try #require(try database.snapshot()).body() }

    func commit(_ command: KeyValueCommand, at time: Duration = .zero) throws {
        _ = try database.apply(command, at: EntryPosition(index: 1, time: time))
        try database.commit([])
    }

    /// Puts the key of a number, with a value that repeats the number.
    func put(_ number: Int, size: Int = 300) throws {
        try commit(.put(key: DrivenMachine.key(number), value: Array(repeating: UInt8(number), count: size)))
    }

    func reopen() throws {
        database.close()
        let old = database.checkpointer
        database = KeyValueDatabase(
            StoreCheckpointer(at: old.path, segmentBytes: old.segmentBytes, isSynchronous: old.isSynchronous))
        _ = try database.open()
    }

    // MARK: Files

    func url(_ name: String) -> URL { URL(fileURLWithPath: "\(folder.path)/\(name)") }

    func files() throws -> [String: Data] {
        try Dictionary(uniqueKeysWithValues: folder.contents.map { ($0, try Data(contentsOf: url($0))) })
    }

    func size() throws -> Int { try files().values.reduce(0) { $0 + $1.count } }

    /// Changes a file in place, so that an open database sees it.
    func edit(_ name: String, _ change: (inout Data) throws -> Void) throws {
        var data = try Data(contentsOf: url(name))
        try change(&data)
        try data.write(to: url(name))
    }

    /// Corrupts the value that `put` has written for a number, or a byte at a distance from it.
    func corruptValue(_ number: Int, offset: Int = 0) throws {
        for name in folder.contents where name != "root" {
            try edit(name) { data in
                guard let found = data.range(of: Data(repeating: UInt8(number), count: 20)) else { return }
                data[found.lowerBound + 10 + offset] ^= 1
            }
        }
    }
}
