import RaftCore

/// The disk space and memory of a state on disk (rule D15).
///
/// Each command adds to a history, which is a part of the replicated state. So equal disks fill at the same entry.
struct SimulatedSpace {
    static let total = 1 << 20
    static let reserve = total / 8
    /// The state machine's own command, which drops the whole history. No client uses its register.
    static let compaction = command(toRegister: 255)
    /// A command that takes the most space. No client uses its register.
    static let largeWrite = command(toRegister: 254)
    static let largestGrowth = 12 << 10

    /// The bytes that other programs have taken.
    var otherFiles = 0
    /// Whether those bytes count as the state's own, as if the state had outgrown a smaller disk.
    var countsOtherFilesAsState = false
    /// The bytes that the state releases when it is asked to.
    var writeAheadLog = 0
    /// The bytes that an operator has added, because even the reserve was exhausted.
    var addedBytes = 0
    var isLowOnMemory = false

    /// Returns the bytes that are free beside a history of this size. Negative if it does not fit.
    func available(beside history: Int) -> Int {
        Self.total + addedBytes - otherFiles - writeAheadLog - history
    }

    /// Adds space as an operator would. The amount grows with the history, because commands that were appended while
    /// nothing committed can need any multiple of the disk.
    mutating func enlarge(beside history: Int) {
        addedBytes = max(15 * Self.total, 2 * history)
    }

    /// Returns the traits of an encoded command. One in eight frees space.
    static func traits(of command: some Collection<UInt8>) -> CommandTraits {
        if command.elementsEqual(compaction) { return CommandTraits(freesSpace: true) }
        if command.elementsEqual(largeWrite) { return CommandTraits(maximumGrowth: largestGrowth) }
        if let write = HeavyWrite(command) { return write.traits }
        let hash = command.reduce(0) { ($0 * 31 + Int($1)) % 1009 }
        return hash % 8 == 0 ? CommandTraits(freesSpace: true) : CommandTraits(maximumGrowth: hash * 12)
    }

    /// Returns the size of the history after a command.
    static func history(_ bytes: Int, after command: [UInt8]) -> Int {
        if command == compaction { return 0 }
        if HeavyWrite(command) != nil { return bytes + HeavyWrite.growth }
        // Transactions are longer than the commands of the registers, and may not have declared any growth.
        guard command.count <= compaction.count else { return bytes }
        let traits = traits(of: command)
        return traits.freesSpace ? max(0, bytes - 100) : bytes + traits.maximumGrowth
    }

    /// A command of a client that frees a little space. No other client uses its register.
    static let deletion =
        (UInt8(100)...253).lazy.map(command(toRegister:)).first { traits(of: $0).freesSpace } ?? compaction

    private static func command(toRegister key: UInt8) -> [UInt8] {
        var bytes: [UInt8] = []
        RegisterMachine.encodeCommand(.write(key: key, value: nil), into: &bytes)
        return bytes
    }
}

/// The measurements of one process, and what its engine must learn from them.
struct SpaceWatch {
    private var isLowOnDisk = false
    /// The free bytes at the last measurement; nil before the first one.
    var available: Int?
    /// The result of the last measurement.
    private(set) var isLowOnSpace = false
    /// The value of `isLowOnSpace` that the engine has.
    var reported = false
    /// The changes of `isLowOnSpace` that have not reached the engine yet, oldest first.
    var unreported: [Bool] = []
    /// The number of large writes that the process has admitted, and not answered.
    var pendingWrites = 0

    /// The bytes that all members together may reserve: those beyond the reserve, and half of the reserve.
    var spareBytes: Int? { available.map { max(0, $0 - SimulatedSpace.reserve) + SimulatedSpace.reserve / 2 } }

    mutating func finishMeasurement(isLowOnMemory: Bool) {
        let reserve = SimulatedSpace.reserve
        isLowOnDisk = available ?? .max < (isLowOnDisk ? reserve + reserve / 8 : reserve)
        guard isLowOnSpace != (isLowOnDisk || isLowOnMemory) else { return }
        isLowOnSpace.toggle()
        unreported.append(isLowOnSpace)
    }
}
