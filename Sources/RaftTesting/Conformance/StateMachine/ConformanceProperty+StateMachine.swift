extension ConformanceProperty {
    package static let refusals = ConformanceProperty(
        "refusals", "Applying a command throws nothing but refusals.", rules: "C7")
    package static let commandCodec = ConformanceProperty(
        "command-codec", "A command that is encoded and decoded has the same bytes again, wherever they lie in memory.")
    package static let decoding = ConformanceProperty(
        "decoding",
        "A decoded command, its role and its version depend on its bytes alone. No input crashes the decoder.",
        rules: "C7")
    package static let equalOutputs = ConformanceProperty(
        "equal-outputs", "The same commands give the same outputs on every node.")
    package static let equalStates = ConformanceProperty(
        "equal-states", "The same commands lead to the same state on every node.")
    package static let equalAnswers = ConformanceProperty(
        "equal-answers", "The same query has the same answer on every node.")
    package static let throughTheLog = ConformanceProperty(
        "through-the-log", "A command has the same effect after it was encoded and decoded.")
    package static let copiesStay = ConformanceProperty(
        "copies-stay", "A copy does not change when the original state machine applies more commands.")
    package static let originalsStay = ConformanceProperty(
        "originals-stay", "The state machine does not change when a copy of it applies more commands.")
    package static let refusedChangesNothing = ConformanceProperty(
        "refused-changes-nothing", "A refused command changes nothing.")
    package static let skipping = ConformanceProperty(
        "skipping", "Entries without a command change neither outputs nor the state.", rules: "C4")
    package static let answers = ConformanceProperty(
        "answers", "A query changes nothing, and has the same answer when it is repeated.")
    package static let queryDecoding = ConformanceProperty(
        "query-decoding",
        "The answer to a query depends on its bytes and the state alone. No input crashes the decoder.")
    package static let readersBeside = ConformanceProperty(
        "readers-beside", "Another thread can read a copy while the original state machine applies more commands.")
    package static let equalViews = ConformanceProperty(
        "equal-views", "Snapshots of state machines that applied the same commands have the same bytes.")
    package static let viewsStay = ConformanceProperty(
        "views-stay", "A snapshot does not change with later commands, even while another thread writes it.")
    package static let restoring = ConformanceProperty(
        "restoring", "Restoring replaces the whole state, and the restored state machine behaves like the original.")
    package static let equalDigests = ConformanceProperty(
        "equal-digests", "State machines that applied the same commands have the same digest, also after a restore.")
    package static let corruptViews = ConformanceProperty(
        "corrupt-views", "A truncated, overlong or unreadable snapshot throws. No input crashes the state machine.")
    package static let equalTimers = ConformanceProperty(
        "equal-timers",
        "While time passes, nodes have the same outputs, states and timers, also after a snapshot was restored.",
        rules: "K3")
    package static let timersMoveOn = ConformanceProperty(
        "timers-move-on", "The commands of a timer that is due change its deadline, at the latest the hundredth.",
        rules: "K4")
    package static let timersRepeated = ConformanceProperty(
        "timers-repeated", "The command of an earlier timer changes nothing while no timer is due.", rules: "K4")
    package static let tracerChangesNothing = ConformanceProperty(
        "tracer-changes-nothing", "A state machine has the same outputs and states with a tracer and without.")
    package static let formerOutputs = ConformanceProperty(
        "former-outputs", "Until the new version is in use, outputs and answers are those of the former release.",
        rules: "C10")
    package static let formerSnapshots = ConformanceProperty(
        "former-snapshots", "Until the new version is in use, each release restores the same state from the other.",
        rules: "C10")
}
