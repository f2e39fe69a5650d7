import RaftCoding

/// A view that can test whether its digest is reproducible, at many times the cost of that digest.
///
/// Both functions call `onProgress` regularly. It may block, and cancels them by an error.
protocol RoundTripView: SnapshotView {
    /// Returns whether decoded copies have the same encoding; nil if the state cannot be decoded.
    func survivesRoundTrips(onProgress: @escaping () throws -> Void) throws -> Bool?

    /// Returns the ``SnapshotView/digestFormat``, which takes as long as the digest.
    func computeDigestFormat(onProgress: @escaping () throws -> Void) throws -> Int
}

extension RoundTripView {
    var hasReproducibleDigest: Bool { (try? survivesRoundTrips(onProgress: {})) ?? false }
    var digestFormat: Int { (try? computeDigestFormat(onProgress: {})) ?? 0 }
}

/// A snapshot of a `Codable` state machine, which is encoded as a whole.
struct CodableView<Machine: Codable & Sendable>: RoundTripView {
    let machine: Machine

    func write(to sink: SnapshotSink) throws { try sink.encode(machine) }

    /// Returns a hash of the fields that are declared as dropped, because the previous release still writes them.
    func computeDigestFormat(onProgress: @escaping () throws -> Void) throws -> Int {
        let paths = try FieldChange.droppedPaths(in: machine, onProgress: onProgress).joined(separator: " ")
        return paths.isEmpty ? 0 : Int(Array(paths.utf8).withUnsafeBytes(XXH64.hash) >> 33)
    }

    func survivesRoundTrips(onProgress: @escaping () throws -> Void) throws -> Bool? {
        do {
            return try BinaryCoder.withEncodedState(machine, onProgress: onProgress) { bytes in
                // The coder sorts sets, but a custom `encode(to:)` can bypass that. A small set often keeps its order
                // by chance, so this takes many copies. Its seed depends on its address, so they stay alive if memory
                // allows.
                let kept = (16 << 20) / bytes.count
                var copies: [Machine] = []
                for _ in 0..<16 {
                    let copy = try BinaryCoder.decodeState(Machine.self, from: bytes, strictly: false) { _ in
                        try onProgress()
                    }
                    copies = copies.suffix(kept) + [copy]
                    let isSame = try BinaryCoder.withEncodedState(copy, onProgress: onProgress) {
                        $0.elementsEqual(bytes)
                    }
                    guard isSame else { return false }
                }
                return true
            }
        } catch {
            // `init(from:)` may throw any error. If this one was a cancellation, it is thrown again.
            try onProgress()
            return nil
        }
    }
}
