extension ConformanceProperty {
    package static let newMachine = ConformanceProperty(
        "new-machine", "A new state machine reports that it has applied nothing.", rules: "C5")
    package static let savedState = ConformanceProperty(
        "saved-state", "State, applied index and record are all durable after makeDurable has returned.", rules: "C5")
    package static let unsavedCommands = ConformanceProperty(
        "unsaved-commands", "Commands that were applied since the last makeDurable leave nothing on disk.", rules: "C5")
    package static let repeatedCommands = ConformanceProperty(
        "repeated-commands", "After a restart the commands since the last makeDurable have the same effect again.",
        rules: "C5")
    package static let restoredCopy = ConformanceProperty(
        "restored-copy",
        "A copy that is restored changes nothing on disk until makeDurable, which stores the whole restored state.",
        rules: "C5")
    package static let killedWhileSaving = ConformanceProperty(
        "killed-while-saving", "A process that is killed during makeDurable leaves the old state or the new one.",
        rules: "C5")
    package static let powerLostWhileSaving = ConformanceProperty(
        "power-lost-while-saving",
        "A power failure leaves the old state or the new one; after makeDurable the new one.",
        rules: "C5", "D1")
    package static let failedSave = ConformanceProperty(
        "failed-save", "If a system call fails, makeDurable throws, or the state is durable despite the failure.",
        rules: "D2")
}
