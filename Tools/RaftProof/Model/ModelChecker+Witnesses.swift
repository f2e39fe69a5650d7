import RaftCore
import RaftMembership

// Properties between nodes when some of them are witnesses (rules X1, X4).
extension ModelChecker {
    /// Checks that committed entries are complete on some disk (rule X1), and that every entry of a witness is or was
    /// on a full member's disk. If only a witness had an entry, no full member could win the election that is needed
    /// (rule X4).
    func missingReplica(in state: ModelState) -> ModelViolation? {
        let committed = committed(in: state)
        if !state.servers.contains(where: { isWhole(committed, on: $0) }) {
            return ModelViolation(
                "X1",
                "entry \(tables.logs.last(of: committed)) is committed, but no disk has it and all entries before it "
                    + "with their bodies")
        }
        for witness in state.servers where tables.summaries[Int(witness)].isWitness {
            let disk = tables.summaries[Int(witness)].disk
            let isHeld = state.servers.contains { server in
                !tables.summaries[Int(server)].isWitness
                    && (tables.logs.isPrefix(disk, of: tables.summaries[Int(server)].disk)
                        || tables.servers[Int(server)].ghost.former.contains { tables.logs.isPrefix(disk, of: $0) })
            }
            if !isHeld {
                return ModelViolation(
                    "X4",
                    "\(name(witness)), a witness, has entry \(tables.logs.last(of: disk)), which was never on the "
                        + "disk of a full member")
            }
        }
        return nil
    }

    /// Returns whether the node's disk has the whole log with command bodies.
    private func isWhole(_ log: LogHandle, on server: UInt32) -> Bool {
        let disk = tables.summaries[Int(server)].disk
        guard let held = tables.logs.prefix(of: disk, through: tables.logs.lastIndex(of: log)) else { return false }
        return tables.logs.isPrefix(log, of: held) && !tables.logs.copies(of: held).contains(.positions)
    }

    /// Returns whether everything committed is on the disks of exactly one full member and a witness, and there is
    /// something committed.
    func isCommittedByWitness(_ state: ModelState) -> Bool {
        let committed = committed(in: state)
        guard tables.logs.lastIndex(of: committed).rawValue > UInt64(rootCommit) else { return false }
        let holders = state.servers.filter {
            tables.logs.isPrefix(committed, of: tables.summaries[Int($0)].disk)
        }
        return holders.count == 2 && holders.contains { tables.summaries[Int($0)].isWitness }
    }
}
