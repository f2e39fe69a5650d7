#if TestBuild
package import RaftCore

extension MutationCatalogue {
    /// Rules of storage, transport and servers. The simulator runs none of this code, so it cannot detect them.
    /// Each value names the conformance property or the test that does.
    package static let modules: [Mutation: String] = [
        .commitWithoutSync: "storage conformance, power-lost-at-any-call",
        .commitWithoutMetaSync: "storage conformance, power-lost-at-any-call",
        .trustPageCache: "storage conformance, power-lost-after-kill",
        .trustNames: "storage conformance, power-lost-after-kill",
        .splitCommit: "storage conformance, killed-at-any-call",
        .splitBatch: "storage conformance, killed-at-any-call",
        .serveUnverified: "storage conformance, corruption",
        .openWithoutLock: "storage conformance, one-opener",
        .recoverUnverified: "storage conformance, corruption",
        .ignoreDirtyFlag: "RaftStorageLMDBTests.SwitchTests",
        .writeAfterFailedCommit: "storage conformance, failed-commit",
        .ignoreFailedCommit: "storage conformance, failed-commit",
        .ignoreFullDisk: "storage conformance, reserve",
        .snapshotWithoutSync: "storage conformance, snapshot-crashes",
        .forgetSnapshotBody: "storage conformance, snapshot-crashes",
        .writeAheadLogWithoutSync: "storage conformance, power-lost-at-any-call",
        .takeForeignWriteAheadLog: "RaftStorageLMDBTests.WriteAheadLogTests",
        .reuseUncopied: "RaftStorageLMDBTests.WriteAheadLogTests",
        .forgetWriteAheadLog: "storage conformance, killed-at-any-call",
        .ignoreLostRecord: "RaftStorageLMDBTests.WriteAheadLogTests",
        .writeAheadLogUnchecked: "storage conformance, rejection-is-whole",
        .readOldEntries: "storage conformance, truncate",
        .compactWithoutSync: "storage conformance, power-lost-at-any-call",
        .acceptOtherName: "transport conformance, cluster-name",
        .acceptOtherCluster: "transport conformance, cluster-identity",
        .believeSender: "transport conformance, sender",
        .deliverToFormerIncarnation: "transport conformance, addressee",
        .carryAllWithoutCluster: "transport conformance, formation-only",
        .ignoreRejections: "transport conformance, rejected-handshakes",
        .keepForOfflinePeers: "transport conformance, offline-peers",
        .deliverBeforeHandshake: "RaftTransportUnixTests.SwitchTests",
        .skipFrameChecksum: "RaftTransportUnixTests.SwitchTests",
        .unboundedFrames: "RaftTransportUnixTests.SwitchTests",
        .admitAnyUser: "RaftTransportUnixTests.SwitchTests",
        .unboundedQueue: "RaftTransportUnixTests.SwitchTests",
        .redialWithoutPause: "RaftTransportUnixTests.SwitchTests",
        .recoverInTwoCommits: "RaftStorageLMDBTests.ClusterRecoveryTests",
        .openLoopbackGateway: "RaftDaemonTests.GatewaySettingsTests",
        .followWhileStale: "RaftServiceTests.FollowTests",
        .forgetArchiver: "RaftServiceTests.ArchiverFileTests",
    ]
}
#endif
