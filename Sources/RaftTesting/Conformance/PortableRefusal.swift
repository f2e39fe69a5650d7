import RaftCore

/// A refusal without the names of types, so that those of two releases can be compared.
///
/// A test keeps the former release with its own copies of all types, which have other names. These names are in the
/// encoded refusal, and in the description that Swift derives for an error.
struct PortableRefusal: Error, Equatable, CustomStringConvertible {
    let description: String
    /// The encoded value; nil if the refusal has only a reason.
    private let value: [UInt8]?
    /// The reason; nil if Swift derives it from the value.
    private let ownReason: String?

    init(_ refusal: CommandRefused) {
        var bytes: [UInt8] = []
        guard let error = refusal.original, (try? BinaryCoder.append(error, to: &bytes)) != nil else {
            description = refusal.description
            value = nil
            ownReason = refusal.description
            return
        }
        description = "the value \(error)"
        value = bytes
        ownReason = type(of: error) is any CustomStringConvertible.Type ? "\(error)" : nil
    }

    static func == (one: Self, other: Self) -> Bool { one.value == other.value && one.ownReason == other.ownReason }
}
