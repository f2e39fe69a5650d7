import RaftKeyValue

/// The last known values of the watched keys, in byte order.
///
/// The keys are read in parts. Each part shows one moment.
struct WatchedKeys {
    /// A key that is new, changed or deleted.
    struct Change: Hashable {
        var key: [UInt8]
        /// The new value, or nil if the key was deleted.
        var value: [UInt8]?
    }

    private var seen: [KeyValueItem] = []
    /// The entries found by the current pass.
    private var found: [KeyValueItem] = []
    /// The number of items in `seen` that the current pass has compared.
    private var passed = 0

    /// Adds the next part of a pass over all keys.
    /// - Parameter isLast: Whether this part is the last one.
    /// - Returns: The changes since the previous pass, in the order of the keys.
    mutating func add(_ entries: [KeyValueItem], isLast: Bool) -> [Change] {
        var changes: [Change] = []
        for entry in entries {
            pass(&changes) { $0.lexicographicallyPrecedes(entry.key) }
            if passed < seen.count, seen[passed].key == entry.key {
                if seen[passed].value != entry.value { changes.append(Change(key: entry.key, value: entry.value)) }
                passed += 1
            } else {
                changes.append(Change(key: entry.key, value: entry.value))
            }
            found.append(entry)
        }
        if isLast {
            pass(&changes) { _ in true }
            endLook()
        }
        return changes
    }

    /// Ends a pass that failed. Keys that it did not reach keep their last known values.
    mutating func abandonLook() { endLook() }

    private mutating func pass(_ changes: inout [Change], while isGone: ([UInt8]) -> Bool) {
        while passed < seen.count, isGone(seen[passed].key) {
            changes.append(Change(key: seen[passed].key, value: nil))
            passed += 1
        }
    }

    private mutating func endLook() {
        seen = found + seen[passed...]
        found = []
        passed = 0
    }
}
