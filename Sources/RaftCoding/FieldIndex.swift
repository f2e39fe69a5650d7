/// The ranges of the names in a keyed container, in their stored order. The value of a field follows its name.
struct FieldIndex: RandomAccessCollection {
    /// The offset of the first field.
    private let base: Int
    /// The distances of the first names from `base`, and their lengths, while each fits in a byte. So most structures
    /// need no allocation.
    private var distances: UInt64 = 0
    private var lengths: UInt64 = 0
    /// The remaining names.
    private var rest: [Range<Int>]?
    private(set) var endIndex = 0

    /// Finds the fields in `contents`, whatever their order.
    @inline(__always)
    init(_ contents: Range<Int>, of source: BinarySource) throws(BinaryCodingError) {
        base = contents.lowerBound
        var offset = base
        while offset < contents.upperBound {
            let field = try source.field(at: offset, limit: contents.upperBound)
            if endIndex < 8, field.name.upperBound &- base <= UInt8.max {
                distances |= UInt64(truncatingIfNeeded: field.name.lowerBound &- base) &<< (8 &* endIndex)
                lengths |= UInt64(truncatingIfNeeded: field.name.count) &<< (8 &* endIndex)
            } else {
                appendToRest(field.name)
            }
            endIndex &+= 1
            offset = field.end
        }
    }

    /// Finds the fields in `contents`, whose names must be valid UTF-8 and in ascending order.
    @inline(__always)
    init(sorted contents: Range<Int>, of source: BinarySource) throws(BinaryCodingError) {
        try self.init(contents, of: source)
        var previous: Range<Int>?
        for position in 0..<endIndex {
            let name = self[position]
            if let previous, !source.precedes(previous, name) {
                let start = try source.end(ofValueAt: previous.upperBound, limit: contents.upperBound)
                throw .malformed("holds a field out of order", at: start)
            }
            if !source.isASCII(name) { _ = try source.text(in: name) }
            previous = name
        }
    }

    var startIndex: Int { 0 }

    @inline(__always)
    subscript(position: Int) -> Range<Int> {
        if let rest, position >= endIndex - rest.count { return rest[position - (endIndex - rest.count)] }
        let start = base &+ Int(distances &>> (8 &* position) & 0xFF)
        return Range(uncheckedBounds: (start, start &+ Int(lengths &>> (8 &* position) & 0xFF)))
    }

    @inline(never)
    private mutating func appendToRest(_ name: Range<Int>) {
        var names = rest.take() ?? []
        names.append(name)
        rest = names
    }

    /// Returns the offset of the value of the field `name`, by a binary search.
    func find(_ name: String, in source: BinarySource) -> Int? {
        var name = name
        return name.withUTF8 { name in
            var low = 0
            var high = endIndex
            while low < high {
                let middle = (low + high) >> 1
                let found = self[middle]
                let order = BinarySource.order(source.slice(found), UnsafeRawBufferPointer(name))
                if order == 0 { return found.upperBound }
                if order < 0 { low = middle + 1 } else { high = middle }
            }
            return nil
        }
    }
}
