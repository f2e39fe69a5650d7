/// The states in which a crash can leave a directory, made from the system calls that were recorded there.
struct CrashStates {
    let before: DirectoryImage
    /// By path, the inodes of the files in `before`.
    let inodes: [String: UInt64]
    let calls: [FileCall]

    /// A crash, and the files that it leaves.
    struct State {
        /// The crash in words.
        var crash: String
        var image: DirectoryImage
        /// The number of calls that had returned.
        var count: Int
        /// Whether the recorded work had returned.
        var isAfterReturn: Bool
    }

    /// Does `work`, which changes files in `directory`, and records its system calls.
    /// - Parameters:
    ///   - recorder: if nil, this throws `CheckSkipped`.
    ///   - scratchFiles: the files to ignore, as patterns of the shell.
    static func record<Value>(
        in directory: String, with recorder: CrashRecorder?, ignoring scratchFiles: [String], _ work: () throws -> Value
    ) throws -> (value: Value, states: CrashStates) {
        let before = try DirectoryImage(of: directory, skipping: scratchFiles)
        let inodes = before.inodes(in: directory)
        let recording = try recorder.startRecording(in: directory)
        defer { recording.stop() }
        let value = try work()
        let states = CrashStates(before: before, inodes: inodes, calls: recording.calls())
        try states.requireCompleteness(in: directory, ignoring: scratchFiles)
        return (value, states)
    }

    /// Checks that the calls explain the files in `directory`: otherwise they were written in a way that the recorder
    /// cannot see.
    func requireCompleteness(in directory: String, ignoring scratchFiles: [String]) throws {
        let found = try DirectoryImage(of: directory, skipping: scratchFiles)
        guard let name = end.without(scratchFiles).firstDifference(from: found) else { return }
        throw ScratchError(
            """
            the \(calls.count) recorded system calls do not explain the content of \(name): link RaftCrashRecorder \
            into the test executable, and write with write, pwrite, writev or pwritev, not with stdio or shared maps
            """)
    }

    /// The files without a crash.
    var end: DirectoryImage { replay(calls.count) { _ in .kept } }

    /// Visits the states that a process leaves when it is killed before, during or after each call. The system keeps
    /// everything that was written.
    func killed(_ visit: (State) throws -> Void) rethrows {
        for count in 0...calls.count {
            let crash = "killed \(place(count))"
            try visit(
                State(
                    crash: crash, image: replay(count) { _ in .kept }, count: count,
                    isAfterReturn: count == calls.count))
            guard count < calls.count, case .write(_, let bytes, _) = calls[count].kind, bytes.count > 1 else {
                continue
            }
            // A signal can cut a write short.
            let half = bytes.count / 2
            let image = replay(count + 1) { $0 == count ? .cutTo(half) : .kept }
            try visit(
                State(
                    crash: "\(crash), \(half) bytes of which were written", image: image, count: count,
                    isAfterReturn: false))
        }
    }

    /// Visits the states that a power failure at each call leaves. Synced data is there. Of the rest, some is lost and
    /// some is torn at a sector: data in any order, but names from the latest on, as in a journaling file system.
    /// - Parameters:
    ///   - start: the number of calls that had returned at least.
    ///   - end: the number of calls that had returned at most; nil for all.
    ///   - most: the number of unsynced writes that are lost or torn one by one at each call.
    func powerLost(
        from start: Int = 0, through end: Int? = nil, most: Int, using random: inout SeededRandom,
        _ visit: (State) throws -> Void
    ) rethrows {
        for count in start...(end ?? calls.count) {
            // The call at `count` may have begun.
            let begun = min(count + 1, calls.count)
            let loose = (0..<begun).filter { !isDurable($0, at: count) }
            let data = loose.filter { calls[$0].changesData }
            let names = loose.filter { calls[$0].changesNames }
            let isAfterReturn = count == calls.count
            func state(_ what: String, _ fate: (Int) -> CrashedDisk.Fate) -> State {
                State(
                    crash: "power lost \(place(count)), \(what)", image: replay(begun, fate),
                    count: count, isAfterReturn: isAfterReturn)
            }
            if loose.isEmpty {
                try visit(state("with everything synced") { _ in .kept })
                continue
            }
            try visit(state("unsynced writes lost") { data.contains($0) ? .lost : .kept })
            try visit(state("everything unsynced lost") { loose.contains($0) ? .lost : .kept })
            for position in names {
                try visit(
                    state("\(calls[position]) and later names lost") {
                        names.contains($0) && $0 >= position ? .lost : .kept
                    })
            }
            for position in pick(most, of: data, using: &random) {
                let call = calls[position]
                try visit(state("\(call) lost") { $0 == position ? .lost : .kept })
                try visit(state("only \(call) was written") { data.contains($0) && $0 != position ? .lost : .kept })
                guard case .write(_, let bytes, _) = call.kind else { continue }
                try visit(state("zeros instead of \(call)") { $0 == position ? .zeroed : .kept })
                let sectors = (bytes.count - 1) / Self.sector
                guard sectors > 0 else { continue }
                let cut = Self.sector * (1 + random.index(below: sectors))
                try visit(state("\(call) torn at byte \(cut)") { $0 == position ? .cutTo(cut) : .kept })
                try visit(
                    state("\(call) without its first \(cut) bytes") { $0 == position ? .missing(first: cut) : .kept })
            }
        }
    }

    /// The number of bytes that a disk writes whole or not at all.
    private static let sector = 512

    private func place(_ count: Int) -> String {
        count == calls.count ? "after it returned" : "at call \(count + 1) of \(calls.count), \(calls[count])"
    }

    private func pick(_ most: Int, of positions: [Int], using random: inout SeededRandom) -> [Int] {
        guard most > 2 else { return [] }
        guard positions.count > most else { return positions }
        // Always the last ones: mostly they are the commit record.
        return Array(positions.dropLast(2).shuffled(using: &random).prefix(most - 2)) + positions.suffix(2)
    }

    /// Returns whether a sync that returned before the call at `count` covers the call at `position`.
    private func isDurable(_ position: Int, at count: Int) -> Bool {
        let call = calls[position]
        guard position < count else { return false }
        if case .write(_, _, isDurable: true) = call.kind { return true }
        guard call.changesData || call.changesNames else { return true }
        var open = Set(call.changesNames ? call.directories : [])
        for later in calls[(position + 1)..<max(position + 1, count)] {
            switch later.kind {
            case .syncAll: return true
            // The system forgets what a failed sync did not write: later syncs do not write it either.
            case .failed(.sync) where call.changesData && later.file == call.file: return false
            case .sync where call.changesData && later.file == call.file: return true
            case .syncDirectory where call.changesNames:
                open.remove(later.path)
                if open.isEmpty { return true }
            default: break
            }
        }
        return false
    }

    private func replay(_ count: Int, _ fate: (Int) -> CrashedDisk.Fate) -> DirectoryImage {
        var disk = CrashedDisk(before, inodes: inodes)
        for position in 0..<count { disk.replay(calls[position], fate(position)) }
        return disk.image
    }

    // MARK: The next process

    /// Chooses calls during which the process is killed, so that the system has data that is not on disk.
    ///
    /// All renames are among them, because a storage relies on a name before that is durable.
    func kills(most: Int, using random: inout SeededRandom) -> [Int] {
        let renames = calls.indices.filter { if case .rename = calls[$0].kind { true } else { false } }
        let others = calls.indices.filter {
            (calls[$0].changesData || calls[$0].changesNames) && !renames.contains($0)
        }
        return renames + (renames.count < most ? pick(most - renames.count, of: others, using: &random) : [])
    }

    /// Returns the work as it is when the process is killed during the call at `position`: in memory, and not synced.
    func cutOff(at position: Int) -> CrashStates {
        var cut = Array(calls[...position])
        if case .write(let offset, let bytes, isDurable: true) = cut[position].kind {
            cut[position].kind = .write(offset: offset, bytes: bytes, isDurable: false)
        }
        return CrashStates(before: before, inodes: inodes, calls: cut)
    }

    /// Returns this work followed by that of a second process.
    /// - Parameter inodes: by path, the inodes in the recording of the second process.
    func followed(by later: [FileCall], inodes laterInodes: [String: UInt64]) -> CrashStates {
        var disk = CrashedDisk(before, inodes: inodes)
        for call in calls { disk.replay(call, .kept) }
        var known: [UInt64: UInt64] = [:]
        for (path, inode) in disk.inodes {
            if let later = laterInodes[path] { known[later] = inode }
        }
        let translated = later.map { call in
            var call = call
            // The others are new files, whose numbers must differ from those of older ones.
            if call.file != 0 { call.file = known[call.file] ?? call.file | 1 << 63 }
            return call
        }
        return CrashStates(before: before, inodes: inodes, calls: calls + translated)
    }
}
