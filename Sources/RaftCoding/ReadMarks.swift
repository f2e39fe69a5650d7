/// The values that a strict decoding has read, so that it finds those whose data would be lost.
struct ReadMarks {
    /// One bit for each byte. That of a value's tag is set once the value is decoded and checked. The next one is set
    /// for a container that is opened, whose header is longer than its tag.
    private let bits: UnsafeMutableRawBufferPointer

    /// Allocates the marks, which the caller must deallocate. An array would cost as much as decoding a field.
    init(byteCount: Int) {
        bits = .allocate(byteCount: byteCount / 8 + 1, alignment: 1)
        bits.initializeMemory(as: UInt8.self, repeating: 0)
    }

    func deallocate() { bits.deallocate() }

    func markDecoded(at offset: Int) { mark(offset) }
    func markOpened(at offset: Int) { mark(offset + 1) }

    private func mark(_ offset: Int) { bits[offset >> 3] |= 1 &<< (offset & 7) }
    private func isMarked(_ offset: Int) -> Bool { bits[offset >> 3] & 1 &<< (offset & 7) != 0 }

    /// Returns the values inside the container at `offset` that are neither read nor nil. It is empty for other values.
    func unread(inside offset: Int, of source: BinarySource) throws(BinaryCodingError) -> [StoredValue] {
        guard !isMarked(offset) else { return [] }
        var found: [StoredValue] = []
        try source.forEachElement(inside: offset) { element throws(BinaryCodingError) in
            let start = element.value.lowerBound
            if isMarked(start) || source.buffer[start] == BinaryTag.nothing { return }
            let isOpened = source.isContainer(at: start) && isMarked(start + 1)
            let inner = isOpened ? try unread(inside: start, of: source) : [StoredValue(path: [], range: element.value)]
            for value in inner {
                found.append(StoredValue(path: [try source.name(of: element)] + value.path, range: value.range))
            }
        }
        return found
    }
}

/// A value inside a container.
struct StoredValue {
    /// The names of fields, and the positions in sequences, that lead to it.
    let path: [String]
    let range: Range<Int>
}

extension BinarySource {
    /// A field, or a value of a sequence.
    fileprivate struct Element {
        let position: Int
        let name: Range<Int>?
        let value: Range<Int>
    }

    func isContainer(at offset: Int) -> Bool {
        buffer[offset] == BinaryTag.fields || buffer[offset] == BinaryTag.sequence
    }

    fileprivate func name(of element: Element) throws(BinaryCodingError) -> String {
        if let name = element.name { try text(in: name) } else { "\(element.position)" }
    }

    @inline(__always)
    fileprivate func forEachElement(
        inside offset: Int, _ body: (Element) throws(BinaryCodingError) -> Void
    ) throws(BinaryCodingError) {
        let tag = try byte(at: offset)
        guard isContainer(at: offset) else { return }
        let contents = try contents(of: tag, at: offset)
        var next = contents.lowerBound
        var position = 0
        while next < contents.upperBound {
            let name = tag == BinaryTag.fields ? try block(at: next, limit: contents.upperBound) : nil
            let start = name?.upperBound ?? next
            next = try end(ofValueAt: start, limit: contents.upperBound)
            try body(Element(position: position, name: name, value: start..<next))
            position += 1
        }
    }

    /// Returns the range of the value at `path` inside the one at `offset`; nil if there is none.
    func range(of path: ArraySlice<String>, inside offset: Int) throws(BinaryCodingError) -> Range<Int>? {
        var found: Range<Int>?
        try forEachElement(inside: offset) { element throws(BinaryCodingError) in
            guard found == nil, try name(of: element) == path.first else { return }
            found = path.count == 1 ? element.value : try range(of: path.dropFirst(), inside: element.value.lowerBound)
        }
        return found
    }
}
