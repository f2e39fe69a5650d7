import RaftCoding

extension FlightRecording.Event {
    /// Decodes the event in a slot, which may have any bytes. Returns nil if the slot is corrupt or incomplete.
    static func decode(_ slot: ArraySlice<UInt8>) -> Self? {
        slot.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try? reader.readEvent()
        }
    }
}

extension ByteReader {
    fileprivate mutating func readEvent() throws(WireError) -> FlightRecording.Event? {
        let number: UInt64 = try read()
        let time: UInt64 = try read()
        guard number > 0, let level = TraceLevel(rawValue: try read()) else { return nil }
        let fieldCount: UInt8 = try read()
        let isTruncated = try read(UInt8.self) != 0
        guard try read(UInt8.self) == 0 else { return nil }
        let kind = try readText()
        let module = try readText()
        var fields: [TraceField] = []
        for _ in 0..<fieldCount { fields.append(TraceField(try readText(), try readValue())) }
        return FlightRecording.Event(
            number: number, time: time, level: level, kind: kind, module: module, fields: fields,
            message: (try? readText()) ?? "", isTruncated: isTruncated)
    }

    private mutating func readValue() throws(WireError) -> TraceValue {
        switch try readByte(below: 4) {
        case 0: .int(try read())
        case 1: .uint(try read())
        case 2: .string(try readText())
        default: .bool(try read(UInt8.self) != 0)
        }
    }

    /// Reads a length in one byte, then UTF-8, which may have been cut inside a character.
    private mutating func readText() throws(WireError) -> String {
        String(decoding: try readRaw(Int(try read(UInt8.self))), as: UTF8.self)
    }
}
