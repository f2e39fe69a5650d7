/// A stored property that pins a large struct in memory. Without it, the compiler copies the whole struct to the
/// stack when it is created, and for each call of a nonmutating method.
struct FixedPlacement: Hashable, Sendable {
    /// An existential has no fixed layout, so the compiler accesses a value that contains one by its address.
    private let content: (any Sendable)? = nil

    static func == (lhs: Self, rhs: Self) -> Bool { true }
    func hash(into hasher: inout Hasher) {}
}

/// A property wrapper that stores a large, rarely used value on the heap, so that the value that contains it stays
/// small.
@propertyWrapper
package struct Boxed<Value> {
    // An array with one element gives copy-on-write semantics.
    private var content: [Value]

    package init(wrappedValue: Value) { content = [wrappedValue] }

    package var wrappedValue: Value {
        _read { yield content[0] }
        _modify { yield &content[0] }
    }
}

extension Boxed: Equatable where Value: Equatable {}
extension Boxed: Hashable where Value: Hashable {}
extension Boxed: Sendable where Value: Sendable {}

extension Array {
    /// Reverses the array in place. It moves the elements, while `reverse` copies them.
    mutating func reverseInPlace() {
        if count < 2 { return }
        withUnsafeMutableBufferPointer { buffer in
            guard let base = buffer.baseAddress else { return }
            var low = base
            var high = base + (buffer.count - 1)
            while low < high {
                let element = low.move()
                low.moveInitialize(from: high, count: 1)
                high.initialize(to: element)
                low += 1
                high -= 1
            }
        }
    }

    /// Removes the element at `position`. Usually this is the last one, for which this method takes a quarter of the
    /// time of `remove(at:)`.
    mutating func removeElement(at position: Int) {
        if position == count - 1 { removeLast() } else { remove(at: position) }
    }

    /// Removes all elements and keeps the capacity. For one or two elements, the usual case, this takes a quarter of
    /// the time of `removeAll(keepingCapacity:)`.
    mutating func clear() {
        guard count <= 4 else { return removeAll(keepingCapacity: true) }
        while !isEmpty { removeLast() }
    }
}
