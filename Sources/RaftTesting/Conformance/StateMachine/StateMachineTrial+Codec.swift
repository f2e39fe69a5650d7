import RaftCore

/// A check that has commands. Both suites of state machines check their codec in the same way.
protocol CodecTrial {
    associatedtype Machine: StateMachine

    /// The number of byte strings that are decoded.
    var decodings: Int { get }
    /// Returns the commands that can be encoded.
    func loggedCommands() -> [Machine.Command]
    func failure(_ message: String, history: [String]?) -> ConformanceFailure
}

extension CodecTrial {
    func commandCodec() throws {
        for (position, command) in loggedCommands().enumerated() {
            let bytes = try Machine.encoded(command)
            guard try Machine.encoded(command) == bytes else {
                throw failure("\(command) is encoded differently the second time", history: [])
            }
            let decoded: Machine.Command
            do {
                decoded = try decode(bytes, at: position % 8)
            } catch {
                throw failure("\(command) cannot be decoded from its own bytes: \(error)", history: [])
            }
            guard try Machine.encoded(decoded) == bytes else {
                throw failure("\(command) became \(decoded) when it was encoded and decoded", history: [])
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

    func decoding(using random: SeededRandom) throws {
        var random = random
        let encoded = loggedCommands().compactMap { try? Machine.encoded($0) }
        for number in 0..<decodings {
            let bytes = number == 0 ? [] : random.corrupt(oneOf: encoded)
            let first = outcome(bytes, at: 0)
            for offset in [0, 1, 2, 4, 7] where outcome(bytes, at: offset) != first {
                throw failure(
                    "decoding the same \(bytes.count) bytes gave a different result the second time",
                    history: [
                        "decode a command from the bytes \(bytes)", "decode it again, \(offset) bytes further on",
                    ])
            }
            try checkTraits(of: bytes)
        }
        for bytes in encoded { try checkTraits(of: bytes) }
    }

    /// Compares the shortcut by which a node checks the command of a client with the decoded command.
    private func checkTraits(of bytes: [UInt8]) throws {
        let command = try? decode(bytes, at: 0)
        let traits = try? bytes.withUnsafeBytes { try Machine._traits(ofEncoded: $0) }
        guard traits == command.map(Machine.traits(of:)) else {
            throw failure(
                "_traits(ofEncoded:) does not give the traits of the decoded command",
                history: ["decode a command from the bytes \(bytes)"])
        }
    }

    /// Returns the bytes of the decoded command, or the text of the error.
    private func outcome(_ bytes: [UInt8], at offset: Int) -> Result<[UInt8], ErrorText> {
        Result {
            let command = try decode(bytes, at: offset)
            return (try? Machine.encoded(command)) ?? []
        }.mapError { ErrorText("\($0)") }
    }
}

extension SeededRandom {
    /// Returns one of `samples` with a change, or random bytes.
    mutating func corrupt(oneOf samples: [[UInt8]]) -> [UInt8] {
        guard !samples.isEmpty, chance(700) else {
            return (0..<index(below: 64)).map { _ in UInt8(truncatingIfNeeded: next()) }
        }
        var bytes = pick(samples)
        switch index(below: 4) {
        case 0: bytes = Array(bytes.prefix(index(below: bytes.count + 1)))
        case 1 where !bytes.isEmpty: bytes[index(below: bytes.count)] ^= 1 << UInt8(index(below: 8))
        case 2: bytes.append(UInt8(truncatingIfNeeded: next()))
        default:
            guard bytes.count >= 8 else { break }
            // This may be a length or a count.
            let place = index(below: bytes.count - 3)
            for offset in 0..<4 { bytes[place + offset] = chance(500) ? 0xFF : 0x7F }
        }
        return bytes
    }
}

extension StateMachineTrial: CodecTrial {
    var decodings: Int { suite.options.decodings }

    mutating func queryDecoding() throws {
        let queries = try queries()
        let machine = try machine(after: steps())
        for _ in 0..<suite.options.decodings {
            let bytes = random.corrupt(oneOf: queries)
            guard answer(to: bytes, from: machine) == answer(to: bytes, from: machine) else {
                throw failure("a query of the bytes \(bytes) got a different answer the second time")
            }
        }
    }
}
