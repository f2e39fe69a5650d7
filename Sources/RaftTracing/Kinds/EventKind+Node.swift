// Events of the process and its settings.
extension EventKind {
    @inlinable package static var nodeStarted: EventKind {
        EventKind(
            "raft.node.started", id: "5d2535a372584ed4877f5b2ed8e305c5", level: .notice,
            "The node has started.")
    }

    @inlinable package static var nodeStopping: EventKind {
        EventKind(
            "raft.node.stopping", id: "1396cbb5cdca49ed83e3f7f60ac2c1a5", level: .notice,
            "The node is shutting down.")
    }

    @inlinable package static var nodeStopped: EventKind {
        EventKind(
            "raft.node.stopped", id: "dceafc480b4f4de58b06b2260db6c0d9", level: .notice,
            "The node has shut down.")
    }

    @inlinable package static var settingsIgnored: EventKind {
        EventKind(
            "raft.settings.ignored", id: "b95a15d12e3a42278b3a7f651b44ed96", level: .warning,
            fields: "peer reason",
            "A setting has no effect. The reason says why.")
    }

    @inlinable package static var settingsHint: EventKind {
        EventKind(
            "raft.settings.hint", id: "218d5f97d40a44ef9b55a5c62a73926f", level: .notice, fields: "reason",
            "A setting is allowed, but may not be what was intended.")
    }

    @inlinable package static var levelChanged: EventKind {
        EventKind(
            "raft.level.changed", id: "20c376d753e04b57abfd5c2e5ada3853", level: .notice, fields: "level module",
            "The trace level was changed while the node runs.")
    }

    @inlinable package static var problemCritical: EventKind {
        EventKind(
            "raft.problem.critical", id: "36f0626f55974528941e18cc6fdbbdaf", level: .error, fields: "reason",
            "The state machine or a gateway reports a problem that makes calls fail.")
    }

    @inlinable package static var problemWarning: EventKind {
        EventKind(
            "raft.problem.warning", id: "969cd8ce607d425fa20509cc1cb1fa54", level: .warning, fields: "reason",
            "The state machine or a gateway reports a problem, or memory is near its limit.")
    }

    @inlinable package static var problemNotice: EventKind {
        EventKind(
            "raft.problem.notice", id: "8fcf57d5cb284e59b157b34d4601bb7d", level: .notice, fields: "reason",
            "The state machine or a gateway reports a problem that is not urgent.")
    }

    @inlinable package static var problemResolved: EventKind {
        EventKind(
            "raft.problem.resolved", id: "9fb2c963484b43e996d718da229efdca", level: .notice, fields: "reason",
            "A problem has not been reported for ten seconds.")
    }

    @inlinable package static var memoryInsufficient: EventKind {
        EventKind(
            "raft.memory.insufficient", id: "87018e6428ed46158a17dad227b3a3a1", level: .warning, fields: "reason",
            "The limit of the state is too high for the memory that the process may use.")
    }

    @inlinable package static var settingsReloaded: EventKind {
        EventKind(
            "raft.settings.reloaded", id: "4f8459754a1b49cb9940dd201c174f04", level: .notice,
            "The settings were reloaded. Some of them take effect only at the next start.")
    }

    @inlinable package static var settingsRejected: EventKind {
        EventKind(
            "raft.settings.rejected", id: "685b290b8acf47c6a3b17b92597369ce", level: .error, fields: "reason",
            "The reloaded settings are invalid. The node keeps the old ones. Correct them and reload.")
    }

    @inlinable package static var certificatesReplaced: EventKind {
        EventKind(
            "raft.certificates.replaced", id: "93c7a900b10640a5b1cddb2387802b1c", level: .notice,
            "New certificates are in use. Connections that use the old ones are closed within the set time.")
    }

    @inlinable package static var certificatesRejected: EventKind {
        EventKind(
            "raft.certificates.rejected", id: "75ca1c1bd1f9402f8359b9430106e947", level: .error, fields: "reason",
            "The certificate files have changed and are invalid. The node keeps the old certificates.")
    }

    @inlinable package static var certificateExpiring: EventKind {
        EventKind(
            "raft.certificate.expiring", id: "0e8ec24aef7f49ce8bfa11e00b98cfbe", level: .warning, fields: "reason",
            "A certificate or an authority in use expires soon or is not valid. Replace it; the node loads it.")
    }

    @inlinable package static var standingLost: EventKind {
        EventKind(
            "raft.standing.lost", id: "903c99f4804540828544d6df6f280340", level: .warning, fields: "reason",
            "This node has not stored or applied entries in time, or has no leader. Run raftctl status for advice.")
    }

    @inlinable package static var standingRegained: EventKind {
        EventKind(
            "raft.standing.regained", id: "2d8a635ff31546f7900dbcd67f5d724f", level: .notice,
            "This node stores and applies entries in time again.")
    }

    @inlinable package static var watchdogWithheld: EventKind {
        EventKind(
            "raft.watchdog.withheld", id: "496f2ca82eab4fc79794b0901bf0d1a0", level: .error, fields: "reason",
            "A part of the node makes no progress. If this lasts, systemd restarts the node. Check its disk.")
    }

    @inlinable package static var watchdogResumed: EventKind {
        EventKind(
            "raft.watchdog.resumed", id: "fdbf9d9cacf24676b853178bd06adca9", level: .notice,
            "All parts of the node make progress again.")
    }

    @inlinable package static var transferTimeout: EventKind {
        EventKind(
            "raft.transfer.timeout", id: "e3a8d9053733453491be5869d4f98576", level: .warning, fields: "reason",
            "The node was stopped, and no other took over its leadership or its vote in time.")
    }

    @inlinable package static var recordsDropped: EventKind {
        EventKind(
            "raft.records.dropped", id: "c5efe699b5af4a558dc9e9570597b577", level: .warning, fields: "count",
            "Trace records were dropped, because there were too many or their destination was too slow.")
    }

    @inlinable package static var spanEnded: EventKind {
        EventKind(
            "raft.span.ended", id: "b3252a5c063e4bd08779b245369829f5", level: .info,
            fields: "span nanoseconds parent reason",
            "A span of a trace ended. TRACE_ID finds the other spans. The fields are those of the span.")
    }
}
