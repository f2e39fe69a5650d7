public import RaftCore

extension KeyValueDatabase: StateSalvager {
    /// Returns the intact current keys of a database that is not open, without history. Changes nothing.
    /// - Throws: `StorageError` code `corrupt` if the root is corrupt, because only it tells which rows count.
    public func salvagedState() throws -> (view: any SnapshotView, losses: [String]) {
        var root = try checkpointer.readRoot()
        let keys = root.machine.state.keys
        let checkpointed = keys.values.checkpointed
        var positions = RowTree()
        var dropped = Set<[UInt8]>()
        var unreadable = 0
        for segment in checkpointed.segments {
            unreadable += (0..<segment.file.layout.rowCount).count { !segment.dead[$0] }
            try segment.file.read(skipsCorruption: true) { reader in
                for row in reader.rows where !segment.dead[row.index] {
                    unreadable -= 1
                    let key = [UInt8](row.change.row.key)
                    let lease = LeaseID(stored: row.change.lease)
                    dropped.remove(key)
                    // The end of a lease has deleted its keys, even if those rows are lost.
                    if row.change.isDeletion || lease.map({ root.machine.state.leases[$0] == nil }) == true {
                        positions.remove(key)
                    } else if (try? reader.value(of: row)) == nil {
                        positions.remove(key)
                        dropped.insert(key)
                    } else {
                        positions.set(key, to: Int64(row.position))
                    }
                }
            }
        }
        let end = checkpointed.extent.end
        var values = ValueStore()
        values.adopt(SegmentList(extent: SegmentList.Extent(first: end, firstCounted: end, end: end)), end: end)
        root.machine.state.keys = KeySpace(revision: keys.revision, compactedRevision: keys.revision, values: values)
        var losses = dropped.sorted { $0.lexicographicallyPrecedes($1) }.map { "the key \(quoted($0)) is lost" }
        if unreadable > 0 {
            let effect = "their keys are unknown, and may be missing or have an earlier value, also after a delete"
            losses.insert("\(unreadable) of the changes cannot be read: \(effect)", at: 0)
        }
        losses.append("the history before revision \(keys.revision) is lost")
        return (SalvagedView(head: root.machine, segments: checkpointed.segments, positions: positions), losses)
    }
}

private struct SalvagedView: SnapshotView {
    let head: KeyValueMachine
    let segments: [Segment]
    /// The position of the row that counts, under each key.
    let positions: RowTree

    func write(to sink: SnapshotSink) throws {
        try KeyValueSnapshot(machine: head).write(to: sink) { visit in
            for segment in segments {
                try segment.file.read(skipsCorruption: true) { reader in
                    for row in reader.rows
                    where positions.find(row.change.row.key)?.payload.number(at: 0, as: Int.self) == row.position {
                        try visit(row.position, row.change, reader.value(of: row))
                    }
                }
            }
        }
    }
}
