import Synchronization

/// A table of what was computed about types, for all threads.
///
/// The runtime takes longer to cast a type, or to look up a generic one, than a small value takes to decode. A hit in
/// this table takes no lock and writes nothing, so threads do not slow each other. Like the metadata of the types
/// themselves, entries are never freed.
struct TypeCache: @unchecked Sendable {
    // An entry is complete before it is published with release ordering, and never changes afterwards.
    private struct Entry {
        let type: ObjectIdentifier
        let value: UnsafeRawPointer
        let next: UnsafePointer<Entry>?
    }

    private typealias Bucket = Atomic<UnsafePointer<Entry>?>

    /// A prime, because the addresses of types are aligned.
    private static var bucketCount: UInt { 251 }

    private let buckets = UnsafeMutablePointer<Bucket>.allocate(capacity: Int(bucketCount))

    init() {
        for index in 0..<Int(Self.bucketCount) { (buckets + index).initialize(to: Atomic(nil)) }
    }

    /// Returns the value for `type`. Threads that miss at the same time each call `compute`.
    /// - Precondition: `Value` is the same in all calls for one `type`.
    @inline(__always)
    func value<Value>(for type: Any.Type, compute: () -> Value) -> Value {
        let id = ObjectIdentifier(type)
        let bucket = buckets + Int(UInt(bitPattern: id) % Self.bucketCount)
        var next = bucket.pointee.load(ordering: .acquiring)
        while let entry = next, entry.pointee.type != id { next = entry.pointee.next }
        let value = next?.pointee.value ?? insert(compute, for: id, into: bucket)
        return value.assumingMemoryBound(to: Value.self).pointee
    }

    @inline(never)
    private func insert<Value>(
        _ compute: () -> Value, for type: ObjectIdentifier, into bucket: UnsafeMutablePointer<Bucket>
    ) -> UnsafeRawPointer {
        let value = UnsafeMutablePointer<Value>.allocate(capacity: 1)
        value.initialize(to: compute())
        let entry = UnsafeMutablePointer<Entry>.allocate(capacity: 1)
        while true {
            let first = bucket.pointee.load(ordering: .acquiring)
            entry.initialize(to: Entry(type: type, value: value, next: first))
            if bucket.pointee.compareExchange(expected: first, desired: entry, ordering: .releasing).exchanged {
                return UnsafeRawPointer(value)
            }
        }
    }
}
