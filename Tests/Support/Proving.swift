import FoundationEssentials

/// Whether `make prove` runs the tests. A slow test has all its cases then, and few in `make test`.
///
/// `make prove` runs the tests of each file that has this name in it.
public let isProving = ProcessInfo.processInfo.environment["SWIFT_RAFT_PROVE"] != nil
