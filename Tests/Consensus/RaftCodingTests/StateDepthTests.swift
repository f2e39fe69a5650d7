import RaftCoding
import RaftCore
import Testing

@Suite("The depth of a state")
struct StateDepthTests {
    /// A prefix tree with one word. Each letter takes two levels, and so do the root and its dictionary.
    private struct Trie: Codable, Equatable {
        var children: [String: Trie] = [:]

        init(letters: Int) {
            if letters > 0 {
                children["a"] = Trie(letters: letters - 1)
            }
        }
    }

    private func write(_ state: some Encodable) throws -> [UInt8] {
        var bytes: [UInt8] = []
        let sink = SnapshotSink { bytes += $0 }
        try sink.encode(state)
        try sink.flush()
        return bytes
    }

    private func restore<State: Decodable>(_ type: State.Type, from bytes: [UInt8]) throws -> State {
        try SnapshotSource(count: UInt64(bytes.count)) { _ in bytes }.decode(type)
    }

    @Test("A state that is nested 256 deep is written and restored, although a command must not be")
    func deepest() throws {
        let trie = Trie(letters: 127)
        let bytes = try write(trie)
        #expect(try restore(Trie.self, from: bytes) == trie)
        #expect(throws: BinaryCodingError.self) { try BinaryCoder.encode(trie) }
        #expect(throws: BinaryCodingError.self) { try BinaryCoder.decode(Trie.self, from: bytes) }
    }

    @Test("A deeper state is neither written nor restored")
    func tooDeep() throws {
        let trie = Trie(letters: 127)
        let writeError = #expect(throws: BinaryCodingError.self) { try write([trie]) }
        #expect(writeError?.code == .tooDeep)
        let element = try write(trie)
        let array: [UInt8] = [0x08] + withUnsafeBytes(of: UInt32(element.count).littleEndian) { [UInt8]($0) } + element
        let restoreError = #expect(throws: BinaryCodingError.self) { try restore([Trie].self, from: array) }
        #expect(restoreError?.code == .tooDeep)
    }
}
