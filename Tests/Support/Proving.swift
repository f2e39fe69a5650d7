import FoundationEssentials

/// Whether `make prove` runs the tests. A slow test has all its cases then, and few in `make test`.
///
/// The suite of such a test must match one of the patterns that `make prove` runs.
public let isProving = ProcessInfo.processInfo.environment["SWIFT_RAFT_PROVE"] != nil
