/// The encoding or decoding of a state, which may be deeper than a command, and may take minutes.
final class StateCoding {
    /// The maximum depth of nested values. Coding is recursive, so the stack bounds it.
    static var depthLimit: Int { 256 }
    /// The number of steps between two reports, which take about a millisecond.
    private static var stepsPerReport: Int { 1024 }

    private let onProgress: (_ offset: Int) throws -> Void
    // No access lasts while other code runs, and each value would pay for the check.
    @exclusivity(unchecked) private var steps = 0

    init(onProgress: @escaping (_ offset: Int) throws -> Void) { self.onProgress = onProgress }

    /// Counts a value, or a comparison of two.
    /// - Parameter offset: The position of a value that is decoded.
    func recordStep(at offset: Int = 0) throws {
        steps += 1
        if steps.isMultiple(of: Self.stepsPerReport) {
            try onProgress(offset)
        }
    }
}

extension BinaryCoder {
    /// Encodes a state, and lends its bytes to `body`, because they are too many to copy. Throws like `encode`.
    /// - Parameter onProgress: Called regularly. It may block, and cancels by an error.
    package static func withEncodedState<Result>(
        _ value: some Encodable, onProgress: @escaping () throws -> Void = {},
        _ body: (UnsafeRawBufferPointer) throws -> Result
    ) throws -> Result {
        var direct: [UInt8] = []
        if try DirectPath.write(value, to: &direct) { return try direct.withUnsafeBytes(body) }
        return try BinaryEncodingContext.withBytes(of: value, state: StateCoding { _ in try onProgress() }, body)
    }

    /// Decodes a state. Throws like `decode`.
    /// - Parameter onProgress: Called regularly, with about the number of bytes that are decoded. It may block, and
    ///   cancels by an error.
    package static func decodeState<Value: Decodable>(
        _ type: Value.Type, from bytes: UnsafeRawBufferPointer, strictly: Bool,
        onProgress: @escaping (Int) throws -> Void = { _ in }
    ) throws -> Value {
        // Fields are not read in their stored order, and an `EvolvedCodable` value has offsets of its own.
        var furthest = 0
        let state = StateCoding { offset in
            furthest = min(max(furthest, offset), bytes.count)
            try onProgress(furthest)
        }
        return try decode(type, from: bytes, strictly: strictly, state: state)
    }
}
