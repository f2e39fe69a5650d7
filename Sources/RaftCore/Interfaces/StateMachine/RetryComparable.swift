/// A command with parts that differ between two attempts of one request, such as a timestamp or a random id.
///
/// A retry with an idempotency key must have the same command as the first attempt. Conform your command to say which
/// parts do not count.
public protocol RetryComparable {
    /// This command with constants in place of those parts. Only its encoding is compared; it is never applied.
    var withoutVolatileParts: Self { get }
}

extension StateMachineCodec {
    /// Returns the hash that distinguishes a retry from another command with the same idempotency key.
    package static func fingerprint(of command: UnsafeRawBufferPointer) -> UInt64 {
        guard Command.self is any RetryComparable.Type,
            let comparable = (try? decodeCommand(command)) as? any RetryComparable,
            let stable = comparable.withoutVolatileParts as? Command, let bytes = try? encoded(stable)
        else { return XXH64.hash(command) }
        return bytes.withUnsafeBytes(XXH64.hash)
    }
}
