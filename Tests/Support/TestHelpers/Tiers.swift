import FoundationEssentials
public import Testing

/// Whether `make prove` runs the tests. A randomised test has all its cases then, and few otherwise.
///
/// `make prove` runs the tests of each file that has this name in it.
public let isProving = ProcessInfo.processInfo.environment["SWIFT_RAFT_PROVE"] != nil

private let runsSlowTests = isProving || ProcessInfo.processInfo.environment["SWIFT_RAFT_SLOW"] == "1"

extension Trait where Self == ConditionTrait {
    /// Marks a test that takes over a second in a debug build, or a suite of such tests.
    ///
    /// `make test` and `swift test` skip it. `make test-all` runs it, and so does `make test TESTS=NAME`.
    public static var slow: Self { .enabled(if: runsSlowTests, "slow: set SWIFT_RAFT_SLOW=1") }
}
