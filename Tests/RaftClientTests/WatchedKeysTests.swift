import RaftKeyValue
import Testing

@testable import raftctl

@Suite("raftctl watch prints the changes between two reads")
struct WatchedKeysTests {
    private var keys = WatchedKeys()

    private mutating func look(_ parts: [[String: String]]) -> [String] {
        var lines: [String] = []
        for (number, part) in parts.enumerated() {
            let entries = part.sorted { $0.key < $1.key }.map {
                KeyValueItem(key: Array($0.key.utf8), value: Array($0.value.utf8))
            }
            for change in keys.add(entries, isLast: number == parts.count - 1) {
                let key = String(decoding: change.key, as: UTF8.self)
                lines.append(change.value.map { key + "=" + String(decoding: $0, as: UTF8.self) } ?? key)
            }
        }
        return lines
    }

    @Test("It prints new, changed and removed keys in the order of the keys")
    mutating func changes() {
        #expect(look([["b": "1", "d": "1"]]) == ["b=1", "d=1"])
        #expect(look([["b": "1", "d": "1"]]) == [])
        #expect(look([["a": "1", "b": "2", "c": "1"]]) == ["a=1", "b=2", "c=1", "d"])
        #expect(look([[:]]) == ["a", "b", "c"])
        #expect(look([[:]]) == [])
        #expect(look([["b": "2"]]) == ["b=2"])
    }

    @Test("Reading in pages finds the same changes, also if the last key of a page was removed")
    mutating func parts() {
        #expect(look([["a": "1", "b": "1"], ["c": "1", "d": "1"]]) == ["a=1", "b=1", "c=1", "d=1"])
        #expect(look([["a": "1"], ["c": "2"], ["e": "1"]]) == ["b", "c=2", "d", "e=1"])
        #expect(look([["a": "1"], [:]]) == ["c", "e"])
    }

    @Test("After an incomplete read no change is lost or printed twice")
    mutating func abandoned() {
        _ = look([["a": "1", "b": "1", "c": "1"]])
        #expect(keys.add([KeyValueItem(key: Array("b".utf8), value: Array("2".utf8))], isLast: false).count == 2)
        keys.abandonLook()
        #expect(look([["b": "2", "c": "1"]]) == [])
        #expect(look([["b": "2"]]) == ["c"])
    }
}
