import RaftCore
import RaftMembership
import RaftPlatform

/// One check of a storage: the storage in a directory of its own, and a model of what it must hold.
final class StorageTrial {
    let property: ConformanceProperty
    let options: StorageConformanceOptions
    let openStorage: @Sendable (String) throws -> any LogStorage
    let scratch: ScratchDirectory
    var random: SeededRandom
    private(set) var storage: any LogStorage
    var model = StorageModel()
    /// The operations so far, in words.
    private(set) var history = ["open a new storage"]
    private var isOpen = true

    init(
        _ property: ConformanceProperty, options: StorageConformanceOptions,
        open: @escaping @Sendable (String) throws -> any LogStorage
    ) throws {
        self.property = property
        self.options = options
        openStorage = open
        random = SeededRandom(seed: options.seed)
        scratch = try ScratchDirectory("storage")
        storage = try Self.open(in: scratch.path + "/data", property, open)
    }

    /// The directory of the storage.
    var directory: String { scratch.path + "/data" }

    private static func open(
        in directory: String, _ property: ConformanceProperty, _ open: (String) throws -> any LogStorage
    ) throws -> any LogStorage {
        mkdir(directory, 0o700)
        do {
            return try open(directory)
        } catch {
            throw ConformanceFailure(property, "the storage cannot be opened: \(error)")
        }
    }

    /// Starts another check of the same property, in another directory.
    func another() throws -> StorageTrial { try StorageTrial(property, options: options, open: openStorage) }

    // MARK: Outcomes

    func failure(_ message: String) -> ConformanceFailure {
        ConformanceFailure(property, message, history: history)
    }

    func addToHistory(_ operation: String) { history.append(operation) }

    /// Checks that `body` throws a `StorageError` with `code`.
    func expect(_ code: StorageError.Code, from what: String, _ body: () throws -> Void) throws {
        do {
            try body()
        } catch let error as StorageError {
            guard error.code == code else { throw failure("\(what) threw \(error.code) instead of \(code): \(error)") }
            return
        } catch {
            throw failure("\(what) threw an error other than StorageError: \(error)")
        }
        throw failure("\(what) did not throw")
    }

    // MARK: Abilities

    /// - Throws: `CheckSkipped` if the storage keeps no files.
    func requireFiles() throws {
        if !options.keepsFiles { throw CheckSkipped("the options say that the storage keeps no files") }
    }

    /// - Throws: `CheckSkipped` if system calls cannot be recorded.
    func requireRecorder() throws {
        try requireFiles()
        if options.recorder == nil { throw CheckSkipped(CrashRecorder.isMissing) }
    }

    // MARK: Operations

    func close() {
        guard isOpen else { return }
        isOpen = false
        storage.close()
    }

    /// Closes the storage and reopens it, as a restart does.
    func reopen() throws {
        guard options.keepsFiles else { return }
        close()
        addToHistory("close and open again")
        storage = try Self.open(in: directory, property, openStorage)
        isOpen = true
    }

    func commit(_ batches: StorageBatch...) throws { try commit(batches) }

    func commit(_ batches: [StorageBatch]) throws {
        addToHistory("commit \(batches.summary)")
        do {
            try storage.commit(batches)
        } catch {
            throw failure("a valid commit threw: \(error)")
        }
        for batch in batches { model.apply(batch) }
    }

    /// Commits, and compares the storage with the model before and after reopening.
    func commitAndCheck(_ what: String, _ batches: StorageBatch...) throws {
        try commit(batches)
        try check("after \(what)")
        try reopen()
        try check("after \(what) and reopening")
    }

    /// Compares the storage with the model.
    func check(_ when: String) throws {
        let difference: String?
        do {
            difference = try model.difference(from: storage)
        } catch {
            throw failure("\(when), reading threw: \(error)")
        }
        if let difference { throw failure("\(when), \(difference)") }
    }
}

extension [StorageBatch] {
    /// The batches in words.
    var summary: String { isEmpty ? "nothing" : map(\.summary).joined(separator: "; ") }
}

extension StorageBatch {
    fileprivate var summary: String {
        var parts: [String] = []
        if let truncateAfter { parts.append("truncate after \(truncateAfter)") }
        if !repairs.isEmpty { parts.append("repair entries \(repairs.firstIndex) to \(repairs.lastIndex)") }
        if !entries.isEmpty {
            parts.append("append entries \(entries.firstIndex) to \(entries.lastIndex) (\(entries.byteCount) bytes)")
        }
        if let snapshot { parts.append("snapshot of \(snapshot.last)") }
        if let purgeThrough { parts.append("purge through \(purgeThrough)") }
        if let hardState { parts.append("hard state of term \(hardState.term)") }
        return parts.isEmpty ? "nothing" : parts.joined(separator: ", ")
    }
}
