/// Finds the correct name for a misspelled one.
package enum Suggestion {
    /// Returns the candidate that is most similar to `name`; nil if none is similar.
    package static func nearest(to name: String, among candidates: [String]) -> String? {
        // A long name may have more mistakes than a short one.
        let limit = max(2, name.count / 4)
        var best: (candidate: String, distance: Int)?
        for candidate in candidates {
            var distance = distance(folded(name), folded(candidate))
            // The key may be right, but without its section or in a wrong section.
            if last(name) == last(candidate), last(name).count > 3 { distance = min(distance, 2) }
            if distance <= limit, distance < best?.distance ?? .max { best = (candidate, distance) }
        }
        return best?.candidate
    }

    /// Returns the name without differences that are often mixed up: case, hyphens and underscores.
    private static func folded(_ name: String) -> [Character] {
        name.lowercased().filter { $0 != "_" && $0 != "-" }.prefix(100).map(\.self)
    }

    private static func last(_ name: String) -> String {
        String(folded(name.lastIndex(of: ".").map { String(name[name.index(after: $0)...]) } ?? name))
    }

    /// Returns the number of changes that turn one name into the other: insertions, deletions, replacements, and swaps
    /// of neighbours.
    private static func distance(_ left: [Character], _ right: [Character]) -> Int {
        if left.isEmpty || right.isEmpty { return max(left.count, right.count) }
        var beforeLast: [Int] = []
        var last = Array(0...right.count)
        for i in 1...left.count {
            var row = [i] + Array(repeating: 0, count: right.count)
            for j in 1...right.count {
                let replaced = last[j - 1] + (left[i - 1] == right[j - 1] ? 0 : 1)
                row[j] = min(replaced, last[j] + 1, row[j - 1] + 1)
                if i > 1, j > 1, left[i - 1] == right[j - 2], left[i - 2] == right[j - 1] {
                    row[j] = min(row[j], beforeLast[j - 2] + 1)
                }
            }
            beforeLast = last
            last = row
        }
        return last[right.count]
    }
}
