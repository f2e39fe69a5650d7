/// A source of random numbers from the kernel, for seeds, identities and election timeouts.
package enum RandomSource {
    /// Returns 64 random bits. Can be called from any thread.
    ///
    /// Blocks only if the kernel has not collected enough randomness since the host started.
    package static func next() -> UInt64 {
        var value: UInt64 = 0
        let code = withUnsafeMutableBytes(of: &value) { bytes -> CInt in
            guard let start = bytes.baseAddress else { return -1 }
            return Platform.fillRandomly(start, count: bytes.count)
        }
        // Without random numbers, two clusters could get the same identity.
        precondition(code == 0, "getentropy failed with error \(errno)")
        return value
    }
}
