import RaftCore
import Testing

@testable import RaftKeyValue

@Suite("Puts that are applied without decoding")
struct PlainPutTests {
    /// Applies a command with and without decoding it first, and expects equal results and states.
    private func compare(_ bytes: [UInt8], on store: inout DrivenMachine) throws {
        var other = store
        var output = KeyValueOutput?.none
        let entry = store.entry
        let command = try? bytes.withUnsafeBytes { try KeyValueMachine.decodeCommand($0) }
        let traits = try? bytes.withUnsafeBytes { try KeyValueMachine._traits(ofEncoded: $0) }
        let result = Result {
            try bytes.withUnsafeBytes { try store.machine._apply(encoded: $0, at: entry) { output = $0 } }
        }
        #expect(traits == command.map(KeyValueMachine.traits(of:)))
        guard let command else {
            #expect(throws: UndecodableCommand.self) { try result.get() }
            return
        }
        let expected = Result { try other.machine.apply(command, at: entry) }
        #expect(output == (try? expected.get()))
        if case .failure(let error) = expected {
            let refusal = #expect(throws: CommandRefused.self) { try result.get() }
            #expect(refusal.flatMap(DrivenMachine.code) == DrivenMachine.code(of: error))
        }
        #expect(try store.snapshotBytes() == other.snapshotBytes())
    }

    @Test("A put has the same effect with and without decoding, also on a lease and on a full store")
    func effects() throws {
        var store = try DrivenMachine(KeyValueLimits(sizeBytes: 4000))
        try store.apply(.grant(5, timeToLive: .seconds(60)))
        try store.put(0, lease: 5)
        for (number, size) in [0, 1, 256, 257, 4000, 1].enumerated() {
            let put = KeyValueCommand.put(key: DrivenMachine.key(number / 2), value: Array(repeating: 9, count: size))
            let bytes = try put.encoded()
            #expect(bytes.withUnsafeBytes { PlainPut($0) != nil })
            try compare(bytes, on: &store)
        }
        #expect(store.machine.keys(of: 5).isEmpty && store.refusal(of: .put(key: [1], value: [])) == .storeFull)
    }

    @Test(
        "A put that is changed, cut or extended is treated as the decoder treats it (C7, C9)",
        arguments: [nil, .anonymous, .user("app"), AccessTests.token] as [KeyValueCaller?])
    func corrupt(caller: KeyValueCaller?) throws {
        var store = try AccessTests.store()
        // The token is renewed from now on.
        try store.wait(.seconds(1800))
        let command = KeyValueCommand.put(key: [1, 2], value: [3, 4, 5])
        let put = try (caller.map { .checked(command, caller: $0) } ?? command).encoded()
        #expect(put.withUnsafeBytes { PlainPut($0) != nil })
        for place in put.indices {
            try compare(Array(put[..<place]), on: &store)
            for byte in [0, 1, 2, 8, 15, 255] as [UInt8] {
                try compare(Array(put[..<place]) + [byte] + put[(place + 1)...], on: &store)
            }
        }
        try compare(put + [0], on: &store)
    }

    @Test(
        "A put with an empty key, or with a key or value above the limit, is not plain",
        arguments: [(0, 1), (KeyValueLimits.keyBytes + 1, 0), (1, KeyValueLimits.valueBytes + 1)])
    func limits(keyBytes: Int, valueBytes: Int) throws {
        var writer = KeyValueFormat.writer(kind: 1)
        writer.writeBool(false)
        writer.writeKey(Array(repeating: 1, count: keyBytes))
        writer.writeValue(Array(repeating: 1, count: valueBytes))
        var store = try DrivenMachine()
        try compare(writer.bytes, on: &store)
        #expect(store.machine.count == 0)
    }

    @Test("Neither a prefetch nor the freeing of dropped history changes the state, or a copy of it (S7)")
    func reuse() throws {
        // Keys are long, because dropped pages are reused only after 4 MiB of others.
        let padding = [UInt8](repeating: 1, count: 10_000)
        var store = try DrivenMachine(KeyValueLimits(historyBytes: 2_000_000))
        var reloaded = store
        var copies = [(DrivenMachine, [UInt8])]()
        for number in 0..<1200 {
            let value = [UInt8](repeating: UInt8(number % 256), count: number % 90 == 0 ? 300 : 20)
            let put = KeyValueCommand.put(key: DrivenMachine.key(number % 7) + padding, value: value)
            try put.encoded().withUnsafeBytes { bytes in
                [bytes, UnsafeRawBufferPointer(rebasing: bytes.prefix(number % 12))].withUnsafeBufferPointer {
                    store.machine._prefetch(encoded: $0)
                }
            }
            try store.apply(put)
            try reloaded.apply(put)
            // A state that was just restored has no dropped page.
            if number % 30 == 0 { try reloaded.reload() }
            if number % 500 == 499 { copies.append((store, try store.snapshotBytes())) }
        }
        #expect(store.machine.compactedRevision > 640)
        #expect(try store.snapshotBytes() == reloaded.snapshotBytes())
        for (copy, bytes) in copies { #expect(try copy.snapshotBytes() == bytes) }
    }
}
