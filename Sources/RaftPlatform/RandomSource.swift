/// A source of random numbers from the kernel, for seeds, identities and election timeouts.
package enum RandomSource {
    /// Returns 64 random bits. Can be called from any thread.
    ///
    /// Blocks only if the kernel has not collected enough randomness since the host started.
    package static func next() -> UInt64 {
        // Unlike `getentropy`, this falls back to `/dev/urandom` where a sandbox denies the system call.
        var generator = SystemRandomNumberGenerator()
        return generator.next()
    }
}
