#if TLS
/// One value in the encoding DER, in which certificates are written.
///
/// It only reads fields that swift-nio-ssl does not offer. BoringSSL has parsed each certificate before, and it
/// alone checks signatures.
struct DER: Equatable, Sendable {
    let tag: UInt8
    let content: ArraySlice<UInt8>
    /// The whole value, with its tag and length.
    let bytes: ArraySlice<UInt8>

    /// Reads the value at the start of `input`; nil if it is incomplete.
    init?(_ input: ArraySlice<UInt8>) {
        var rest = input
        guard let tag = rest.popFirst(), let first = rest.popFirst() else { return nil }
        var length = Int(first)
        if first >= 0x80 {
            let count = Int(first & 0x7F)
            guard (1...3).contains(count), count <= rest.count else { return nil }
            length = rest.prefix(count).reduce(0) { $0 << 8 | Int($1) }
            rest = rest.dropFirst(count)
        }
        guard length <= rest.count else { return nil }
        self.tag = tag
        content = rest.prefix(length)
        bytes = input[..<content.endIndex]
    }

    /// The values in the content, up to the first one that is incomplete.
    var children: [DER] {
        var values: [DER] = []
        var rest = content
        while let value = DER(rest) {
            values.append(value)
            rest = rest.dropFirst(value.bytes.count)
        }
        return values
    }

    /// Returns the first value in the content that has this tag.
    subscript(tag tag: UInt8) -> DER? { children.first { $0.tag == tag } }
}
#endif
