/// The result of a conformance suite: an outcome for every property of the module.
///
/// ```swift
/// let suite = StorageConformance { directory in try MyStorage(at: directory) }
/// try await suite.check().requireConformance()
/// ```
///
/// The report is an error too: ``requireConformance()`` throws it, so that a failed test shows all of it.
public struct ConformanceReport: Error, Sendable, CustomStringConvertible {
    /// The result for one property.
    package enum Outcome: Hashable, Sendable {
        /// Every check passed.
        case held
        /// A check failed.
        case broken(ConformanceFailure)
        /// There was nothing to check, for this reason, such as "the state machine does not support snapshots".
        case skipped(String)
    }

    /// The kind of module, such as "storage".
    package let subject: String
    /// The seed of all random choices. The same seed makes the same choices again.
    package let seed: UInt64
    /// The properties with their outcomes, in the order in which they were checked.
    package private(set) var outcomes: [(property: ConformanceProperty, outcome: Outcome)] = []

    /// Whether no property is broken. Properties that were skipped do not count.
    public var isConforming: Bool { failures.isEmpty }

    /// The broken properties, in the order in which they were checked.
    package var failures: [ConformanceFailure] {
        outcomes.compactMap { if case .broken(let failure) = $0.outcome { failure } else { nil } }
    }

    /// The properties that were skipped, each with the reason.
    public var skipped: [String] {
        outcomes.compactMap { property, outcome in
            if case .skipped(let reason) = outcome { "\(property): \(reason)" } else { nil }
        }
    }

    /// Throws this report if a property is broken. Otherwise prints which properties were skipped, with the reasons.
    public func requireConformance() throws {
        if !isConforming { throw self }
        for line in skipped { print("The \(subject) conforms; skipped: \(line)") }
    }

    /// A table of all properties, and then each failure with its history.
    public var description: String {
        let width = outcomes.map(\.property.name.count).max() ?? 0
        let rows = outcomes.map { property, outcome in
            let (word, text) =
                switch outcome {
                case .held: ("held   ", property.summary)
                case .broken: ("BROKEN ", property.summary)
                case .skipped(let reason): ("skipped", reason)
                }
            return "  \(word)  \(property.name)\(String(repeating: " ", count: width - property.name.count))  \(text)"
        }
        let count = failures.count
        let result = count == 0 ? "conforms" : "breaks \(count) of \(outcomes.count) properties"
        return (["The \(subject) \(result) (seed \(seed))."] + rows + failures.map { "\n\($0)" })
            .joined(separator: "\n")
    }
}

/// Thrown by a check that has nothing to check.
struct CheckSkipped: Error {
    let reason: String
    init(_ reason: String) { self.reason = reason }
}

extension ConformanceReport {
    /// Checks `properties` in order.
    ///
    /// - Parameters:
    ///   - basics: the properties that all later ones need, beside the first one. If one is broken, the later ones are
    ///     skipped, because they would only report the same mistake again.
    ///   - names: the properties to check; nil for all.
    ///   - check: throws `ConformanceFailure` or `CheckSkipped`; any other error counts as a failure.
    init(
        of subject: String, seed: UInt64, _ properties: [ConformanceProperty], basics: [ConformanceProperty] = [],
        only names: [String]?, check: @Sendable (ConformanceProperty) async throws -> Void
    ) async {
        self.subject = subject
        self.seed = seed
        if let unknown = names?.first(where: { name in !properties.contains { $0.name == name } }) {
            let known = properties.map(\.name).joined(separator: ", ")
            preconditionFailure("unknown property '\(unknown)' of a \(subject); accepted: \(known)")
        }
        let basics = properties.prefix(1) + basics
        var missing: ConformanceProperty?
        for property in properties where names?.contains(property.name) ?? true {
            if let missing {
                outcomes.append((property, .skipped("this needs \(missing), which is broken")))
                continue
            }
            let outcome: Outcome
            do {
                try await check(property)
                outcome = .held
            } catch let failure as ConformanceFailure {
                outcome = .broken(failure)
            } catch let error as CheckSkipped {
                outcome = .skipped(error.reason)
            } catch {
                outcome = .broken(ConformanceFailure(property, "unexpected error: \(error)"))
            }
            outcomes.append((property, outcome))
            if case .broken = outcome, basics.contains(property) { missing = property }
        }
    }
}
