/// The encoding or decoding of a state, which may be deeper than a command, and may take minutes.
final class StateCoding {
    /// The maximum depth of nested values. Coding is recursive, so the stack bounds it.
    static var depthLimit: Int { 256 }
    /// The number of steps between two reports, which take about a millisecond.
    private static var stepsPerReport: Int { 1024 }

    private let onProgress: () throws -> Void
    // No access lasts while other code runs, and each value would pay for the check.
    @exclusivity(unchecked) private var steps = 0

    init(onProgress: @escaping () throws -> Void) { self.onProgress = onProgress }

    /// Counts a value, or a comparison of two.
    func recordStep() throws {
        steps += 1
        if steps.isMultiple(of: Self.stepsPerReport) {
            try onProgress()
        }
    }
}

extension BinaryCoder {
    /// Returns an encoded state. Throws like `encode`.
    /// - Parameter onProgress: Called regularly. It may block, and cancels by an error.
    package static func encodeState(
        _ value: some Encodable, onProgress: @escaping () throws -> Void = {}
    ) throws -> [UInt8] {
        var bytes: [UInt8] = []
        try append(value, to: &bytes, state: StateCoding(onProgress: onProgress))
        return bytes
    }

    /// Decodes a state. Throws like `decode`.
    /// - Parameter onProgress: Called regularly. It may block, and cancels by an error.
    package static func decodeState<Value: Decodable>(
        _ type: Value.Type, from bytes: [UInt8], strictly: Bool, onProgress: @escaping () throws -> Void = {}
    ) throws -> Value {
        let state = StateCoding(onProgress: onProgress)
        return try bytes.withUnsafeBytes { raw in try decode(type, from: raw, strictly: strictly, state: state) }
    }
}
