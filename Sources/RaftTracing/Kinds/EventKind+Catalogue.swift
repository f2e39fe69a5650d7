// The kinds of events are in the files next to this one. Catalogues of journald, alert rules and scripts refer to their
// ids, so that an id must never get another meaning. A kind is a computed property, so that it costs nothing in a call
// that is skipped.
extension EventKind {
    /// All kinds of events that this package records.
    package static let all: [EventKind] = [
        .roleChanged, .termChanged, .leaderKnown, .voteGranted, .voteRejected, .electionStarted, .leaderElected,
        .leaderLost, .quorumLost, .votesWithheld, .leaseSuspended, .readsUnanswered, .leaseChanged, .linkSlow,
        .diskSlow, .nodeSlow, .slownessResolved, .configurationAdopted,
        .clusterFormed, .formationWaiting, .formationRejected, .clusterNamesake, .configurationCommitted, .learnerReady,
        .memberReturned,
        .incarnationRaised, .memberMoved, .discoveryChanged, .discoveryWaiting, .autopilotDecided, .autopilotFailed,
        .changeFailed, .transferStarted, .transferCompleted, .transferFailed, .nodeRemoved, .removalUndelivered,
        .snapshotTaken, .snapshotFailed, .snapshotOffered, .snapshotDelivered, .snapshotReceived, .snapshotRestore,
        .snapshotInstalled,
        .peerConnected, .peerDisconnected, .peerRejected, .peerUnreachable,
        .peerSuspect, .peerFull, .peerFreed, .handshakeFailed,
        .frameRejected, .peerAmnesiac, .conflictRepaired, .entriesTruncated, .proposalsUnknown, .logCorrupt,
        .logRepaired,
        .peerCorrupt, .protocolViolation, .messageIgnored, .messageRejected, .nodeFenced, .nodeAmnesiac, .nodeOutdated,
        .machineHalted, .machineResumed, .machineCrashed, .replayCheckpoint, .replayCheck, .replayUnverified,
        .stateDiverged, .upgradeBlocked,
        .lockExpired, .timerStuck,
        .storageOpened, .storageRecovered, .storageFailed, .diskStalled, .diskFull, .diskLow, .diskFreed,
        .storageRepaired,
        .storageDiscarded, .mapGrown, .storageCompacted, .markMissing, .listenerStarted, .listenerRemoved,
        .clientConnected, .clientRejected, .loginFailed, .callDenied, .operationCompleted,
        .gatewayClosed, .gatewayOpened, .sessionOpened, .sessionExpired,
        .nodeStarted, .nodeStopping, .nodeStopped, .settingsIgnored, .settingsHint, .levelChanged,
        .problemCritical, .problemWarning, .problemNotice, .problemResolved, .memoryInsufficient,
        .settingsReloaded, .settingsRejected, .certificatesReplaced, .certificatesRejected,
        .certificateExpiring, .standingLost, .standingRegained, .watchdogWithheld, .watchdogResumed, .transferTimeout,
        .recordsDropped, .spanEnded, .messageSent, .messageReceived, .proposalsAppended, .entriesFlushed,
        .commitAdvanced,
        .entriesApplied, .progressChanged, .requestCompleted,
    ]
}
