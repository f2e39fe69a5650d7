/// A stored state machine whose upgrades need care: it depends on a library, or has migrations that may fail (rules
/// C10, C17).
///
/// Each requirement has a default.
public protocol UpgradeAwareStateMachine: StoredStateMachine {
    /// A library on which results depend, with its version, such as `SQLite 3.40.1`. Default: nil.
    ///
    /// The cluster records it, and a member with another one halts (rule C17): see ``Raft/switchLibrary(to:)``. The
    /// status shows it, and clients do not retry a query that may have crashed in it. It must be constant: any thread
    /// reads it, also before ``StoredStateMachine/open()``.
    var library: String? { get }

    /// A hash of the results of some fixed probes, which tells builds of one ``library`` apart. Default: nil.
    ///
    /// The cluster records its leader's, and a member with another one halts. So the probes must never change for a
    /// version of the library. Like ``library``, it must be constant.
    var libraryFingerprint: UInt64? { get }

    /// Returns the highest version to which the state can be changed. Default: ``StateMachineCodec/version``.
    ///
    /// A node calls it once, after ``StoredStateMachine/open()``, and reports the result to the other members. The
    /// cluster raises its version no further (rule C10). Dry-run new migrations here, without changing the state, and
    /// report one that fails in ``StateHealth/problems``.
    func usableVersion() -> Int
}

extension UpgradeAwareStateMachine {
    public var library: String? { nil }
    public var libraryFingerprint: UInt64? { nil }
    public func usableVersion() -> Int { Self.version }
}
