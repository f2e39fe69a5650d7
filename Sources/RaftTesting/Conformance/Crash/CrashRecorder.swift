/// Records the system calls with which a module changes its files, and injects failures into them.
///
/// The product `RaftCrashRecorder` has one, `.systemCalls`. It is a separate product because it must be linked into the
/// test executable.
public struct CrashRecorder: Sendable {
    /// Starts to record what happens in a directory, given by its absolute path. Returns nil if it cannot.
    package let start: @Sendable (_ directory: String) -> CallRecording?

    /// The reason why a property is skipped without a recorder.
    static let isMissing = "the options have no recorder: link RaftCrashRecorder"

    package init(start: @escaping @Sendable (_ directory: String) -> CallRecording?) {
        self.start = start
    }
}

extension CrashRecorder? {
    /// Starts to record the system calls that change files in `directory`.
    /// - Throws: `CheckSkipped` if there is no recorder.
    func startRecording(in directory: String) throws -> CallRecording {
        guard let self else { throw CheckSkipped(CrashRecorder.isMissing) }
        guard let recording = self.start(directory) else { throw ScratchError("the recorder cannot be started") }
        return recording
    }
}

/// A recording of system calls that is running.
package struct CallRecording: Sendable {
    /// Returns the calls so far.
    package let calls: @Sendable () -> [FileCall]
    /// Lets calls fail from now on; with nil, no more.
    package let fail: @Sendable (CallFault?) -> Void
    /// Stops the recording. Nothing else may be called afterwards.
    package let stop: @Sendable () -> Void

    package init(
        calls: @escaping @Sendable () -> [FileCall], fail: @escaping @Sendable (CallFault?) -> Void,
        stop: @escaping @Sendable () -> Void
    ) {
        self.calls = calls
        self.fail = fail
        self.stop = stop
    }
}
