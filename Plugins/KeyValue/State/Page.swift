import Synchronization

/// Some bytes for each of a run of positions, side by side in one allocation. It holds changes or unsaved values.
///
/// A page only grows, and each copy of a store knows where it ends for that copy. So the original can append
/// to a page that it shares, and a commit copies nothing. Only the second one that appends at a position needs a copy.
///
/// `@unchecked Sendable`: `claim` gives each position to one caller, atomically. That caller writes the bytes and their
/// end before any copy of its store has the position, and they never change again.
final class Page: @unchecked Sendable {
    /// The first position.
    let first: Int
    /// The total capacity, in bytes.
    let capacity: Int
    private let slots: Int
    /// The offset at which each position begins, and at which the last one ends. The bytes follow.
    private let offsets: UnsafeMutablePointer<UInt32>
    /// The first position that is not claimed.
    private let end: Atomic<Int>

    init(first: Int, slots: Int, capacity: Int) {
        self.first = first
        self.slots = slots
        self.capacity = capacity
        end = Atomic(first)
        offsets = UnsafeMutableRawPointer.allocate(byteCount: 4 * (slots + 1) + capacity, alignment: 4)
            .bindMemory(to: UInt32.self, capacity: slots + 1)
        offsets[0] = 0
    }

    deinit { UnsafeMutableRawPointer(offsets).deallocate() }

    private var base: UnsafeMutableRawPointer { UnsafeMutableRawPointer(offsets + slots + 1) }

    func bytes(before position: Int) -> Int { Int(offsets[position - first]) }

    func start(of position: Int) -> UnsafeRawPointer { UnsafeRawPointer(base + bytes(before: position)) }

    subscript(position: Int) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: start(of: position), count: bytes(before: position + 1) - bytes(before: position))
    }

    func hasCapacity(at position: Int, bytes count: Int) -> Bool {
        position - first < slots && bytes(before: position) + count <= capacity
    }

    /// Returns the place for the bytes of the caller's next position. Nil if they do not fit, or if it is taken.
    @inline(__always)
    func claim(_ position: Int, bytes count: Int) -> UnsafeMutableRawPointer? {
        guard hasCapacity(at: position, bytes: count),
            end.compareExchange(expected: position, desired: position + 1, ordering: .relaxed).exchanged
        else { return nil }
        let offset = bytes(before: position)
        offsets[position - first + 1] = UInt32(offset + count)
        return base + offset
    }

    /// Returns a page that has only the earlier positions.
    func copy(before position: Int, capacity: Int) -> Page {
        precondition(capacity >= bytes(before: position))
        let page = Page(first: first, slots: slots, capacity: capacity)
        page.offsets.update(from: offsets, count: position - first + 1)
        page.base.copyMemory(from: base, byteCount: bytes(before: position))
        page.end.store(position, ordering: .relaxed)
        return page
    }
}
