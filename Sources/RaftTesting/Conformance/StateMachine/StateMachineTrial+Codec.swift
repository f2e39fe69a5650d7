import RaftCore

extension StateMachineTrial {
    func commandCodec() throws {
        for (position, command) in loggedCommands().enumerated() {
            let bytes = try Machine.encoded(command)
            guard try Machine.encoded(command) == bytes else {
                throw failure("\(command) is encoded differently the second time")
            }
            let decoded: Machine.Command
            do {
                decoded = try decode(bytes, at: position % 8)
            } catch {
                throw failure("\(command) cannot be decoded from its own bytes: \(error)")
            }
            guard try Machine.encoded(decoded) == bytes else {
                throw failure("\(command) became \(decoded) when it was encoded and decoded")
            }
        }
    }

    /// Decodes a command that begins at `offset` in memory: entries in a log are not aligned.
    private func decode(_ bytes: [UInt8], at offset: Int) throws -> Machine.Command {
        let padded = [UInt8](repeating: 0xA5, count: offset) + bytes
        return try padded.withUnsafeBytes {
            try Machine.decodeCommand(UnsafeRawBufferPointer(rebasing: $0[offset...]))
        }
    }

    mutating func decoding() throws {
        let encoded = loggedCommands().compactMap { try? Machine.encoded($0) }
        for number in 0..<suite.options.decodings {
            let bytes = number == 0 ? [] : damaged(encoded)
            let first = outcome(bytes, at: 0)
            for offset in [0, 1, 2, 4, 7] where outcome(bytes, at: offset) != first {
                throw failure(
                    "decoding the same \(bytes.count) bytes gave a different result the second time",
                    history: [
                        "decode a command from the bytes \(bytes)", "decode it again, \(offset) bytes further on",
                    ])
            }
        }
    }

    /// Returns the bytes of the decoded command, or the text of the error.
    private func outcome(_ bytes: [UInt8], at offset: Int) -> Result<[UInt8], ErrorText> {
        Result {
            let command = try decode(bytes, at: offset)
            return (try? Machine.encoded(command)) ?? []
        }.mapError { ErrorText("\($0)") }
    }

    /// Returns one of `samples` with a change, or random bytes.
    mutating func damaged(_ samples: [[UInt8]]) -> [UInt8] {
        guard !samples.isEmpty, random.chance(700) else {
            return (0..<random.index(below: 64)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        }
        var bytes = random.pick(samples)
        switch random.index(below: 4) {
        case 0: bytes = Array(bytes.prefix(random.index(below: bytes.count + 1)))
        case 1 where !bytes.isEmpty: bytes[random.index(below: bytes.count)] ^= 1 << UInt8(random.index(below: 8))
        case 2: bytes.append(UInt8(truncatingIfNeeded: random.next()))
        default:
            guard bytes.count >= 8 else { break }
            // This may be a length or a count.
            let place = random.index(below: bytes.count - 3)
            for offset in 0..<4 { bytes[place + offset] = random.chance(500) ? 0xFF : 0x7F }
        }
        return bytes
    }

    mutating func queryDecoding() throws {
        let queries = try queries()
        let machine = try machine(after: commands())
        for _ in 0..<suite.options.decodings {
            let bytes = damaged(queries)
            guard answer(to: bytes, from: machine) == answer(to: bytes, from: machine) else {
                throw failure("a query of the bytes \(bytes) got a different answer the second time")
            }
        }
    }
}
