import RaftCore
import RaftMembership
import RaftStorageLMDB

extension InspectionReport {
    /// Reads an LMDB data directory without changing it.
    /// - Throws: `StorageError` if a node uses the directory, or if it is not a data directory.
    package static func lmdb(_ directory: String) throws -> InspectionReport {
        let inspection = try LMDBInspection(directory: directory)
        var damage = inspection.damage.map { Damage(reason: $0) }
        for group in inspection.groups {
            damage += group.damage.map {
                Damage(group: group.group.rawValue, index: $0.index?.rawValue, reason: $0.reason)
            }
        }
        var report = InspectionReport(
            directory: directory, storage: "lmdb", formatVersion: inspection.formatVersion,
            clusterName: inspection.clusterName, node: inspection.node?.rawValue, isDirty: inspection.isDirty,
            fileBytes: inspection.fileBytes, usedBytes: inspection.usedBytes,
            groups: inspection.groups.map(Self.group), damage: damage)
        report.notices = inspection.notices
        return report
    }

    private static func group(_ group: LMDBGroupInspection) -> Group {
        let logged = group.configurations.last ?? group.snapshot?.configuration
        return Group(
            group: group.group.rawValue, hardState: group.hardState.map(hardState),
            snapshot: group.snapshot.map { snapshot($0, isIntact: group.isSnapshotIntact) },
            base: position(group.base), last: position(group.last), entries: group.entryCount,
            entryBytes: group.entryBytes,
            membership: logged.map { members($0.membership) } ?? [], membershipAt: logged.map { position($0.id) })
    }
}
