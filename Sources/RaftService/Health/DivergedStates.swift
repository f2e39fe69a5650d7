import RaftBackups
import RaftClient
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import RaftTracing

/// The files of the states that a node has set aside before their repair (rule H4).
enum DivergedStates {
    /// The end of the name of a state that was set aside while none had a majority.
    static let undecided = "-undecided.backup"

    /// Returns the files of earlier states that are deleted when another state has been set aside.
    ///
    /// The first file shows the cause best, and the latest have the most writes. A state that no majority has found
    /// wrong may be the only right one, so only an operator deletes it.
    static func obsoleteFiles(among names: [String]) -> [String] {
        let wrong = names.filter { !$0.hasSuffix(undecided) }.sorted { ($0.count, $0) < ($1.count, $1) }
        return Array(wrong.dropFirst().dropLast())
    }
}

extension Raft {
    /// Sets the state aside if that is possible, and logs why if it is not.
    func setStateAside(foundAt index: LogIndex) async {
        // A state cannot be read just after a start, or while four backups are open.
        for attemptsLeft in (0..<5).reversed() {
            do {
                return try await writeState(foundAt: index)
            } catch is RaftError where attemptsLeft > 0 {
                try? await Task.sleep(for: .seconds(1))
            } catch {
                return tracer.warning(
                    .snapshotFailed, "the diverged state of this node was not kept for diagnosis: \(error)",
                    fields: [.reason("\(error)")])
            }
        }
    }

    /// Writes the state to a backup file in the data directory, unless it is there or has been replaced already.
    private func writeState(foundAt index: LogIndex) async throws {
        let status = await status()
        guard let directory = dataDirectory, status.copiedAt ?? .zero < index else { return }
        let earlier = try File.names(in: directory).filter { $0.hasPrefix("diverged-") && $0.hasSuffix(".backup") }
        // A node that is too far behind to know the finding cannot tell whether a majority has made it.
        let isFoundWrong = status.isQuarantined && !status.membership.audit.isUndecided
        let name = "diverged-\(index)" + (isFoundWrong ? ".backup" : DivergedStates.undecided)
        guard !earlier.contains(name) else { return }
        let backup = try await openBackup()
        // The repair needs space too: for the leader's snapshot, and for the state that is built from it.
        guard let space = File.diskSpace(at: directory),
            space.available - 2 * space.reserve(atMost: options.diskReserve) >= 3 * backup.fileSize
        else { throw StorageError(.full, "\(directory) has too little free space") }
        let file = try BackupFileWriter(to: "\(directory)/\(name)")
        do {
            _ = try await backup.write(to: file, taken: WallClock.nanoseconds() / 1_000_000) { _, _ in }
        } catch {
            file.discard()
            throw error
        }
        for name in DivergedStates.obsoleteFiles(among: earlier) {
            try? File.remove("\(directory)/\(name)")
        }
    }
}
