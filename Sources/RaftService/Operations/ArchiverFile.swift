import RaftClient
import RaftCore
import RaftFiles
import RaftPlatform
import Synchronization

/// The file `ARCHIVER` in a data directory, which says whether reports of an archiver are expected.
///
/// Members pass the latest report on in memory. Without this file, a restart of all nodes would end the warning of an
/// archiver that has stopped, and the archive would grow old in silence (rule H6).
final class ArchiverFile: Sendable {
    private struct State {
        /// The status that the file has.
        var saved: ArchiverStatus?
        var isSaving = false
    }

    private let path: String
    private let state: Mutex<State>

    /// Reads the file, if there is one.
    init(in directory: String) {
        let path = "\(directory)/ARCHIVER"
        self.path = path
        state = Mutex(State(saved: try? WireJSON.decode(ArchiverStatus.self, from: File(opening: path).contents())))
    }

    /// The status that the file has; nil if it has none.
    var saved: ArchiverStatus? { state.withLock { $0.saved } }

    /// Starts to write the file, if the archiver is new to it, or has been retired or resumed.
    ///
    /// Call it periodically: that retries a write that has failed, or that had to yield to an earlier one.
    /// - Parameter worker: A thread that may block, as the supervisor's must not: it has to report a hung disk.
    func save(_ latest: ArchiverStatus, on worker: WorkerThread) {
        // Positions and failures would be out of date at the next start.
        var report = ReportArchive(cluster: latest.report.cluster)
        report.isRetired = latest.report.isRetired
        let status = ArchiverStatus(report, term: latest.term, number: latest.number)
        let isDue = state.withLock { $0.saved?.report != report && !exchange(&$0.isSaving, with: true) }
        guard isDue else { return }
        worker.schedule { [self] in
            let isSaved = (try? write(status)) != nil
            state.withLock { $0 = State(saved: isSaved ? status : $0.saved) }
        }
    }

    private func write(_ status: ArchiverStatus) throws {
        let bytes = WireJSON.encode(status)
        _ = try StorageFile.replacing(path) { file in try bytes.withUnsafeBytes { try file.write($0, at: 0) } }
    }
}
