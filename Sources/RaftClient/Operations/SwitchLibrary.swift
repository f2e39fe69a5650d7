public import RaftCore

/// Begins or cancels the switch to another library of the state machine (rule C17).
package struct SwitchLibrary: OperatorCall {
    package struct Reply: Codable {
        package init() {}
    }

    package static let name = "switch_library"
    package static let policy = CallPolicy(role: .operate, target: .leader, isChange: true)

    /// The next library; nil to cancel the switch.
    package var library: String?
}

extension RaftClient {
    /// Starts the switch to another library of the state machine, such as `SQLite 3.45.1` (rule C17).
    ///
    /// Commands are refused with `SwitchingLibrary` until a voter is restarted with that library.
    public func switchLibrary(to library: String) async throws(RaftError) {
        _ = try await call(SwitchLibrary(library: library))
    }

    /// Cancels a library switch that has not completed, so that commands are applied again.
    public func cancelLibrarySwitch() async throws(RaftError) { _ = try await call(SwitchLibrary(library: nil)) }
}
