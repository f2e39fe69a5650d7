import RaftMembership

// Connects the streams to a running node.
extension StreamHub {
    /// Creates the hub of a node. Each time slice is a read, which waits behind the entries that are committed by then.
    convenience init<Machine: StateMachine>(for machine: Machine.Type, usesReaders: Bool, on host: NodeHost) {
        self.init(usesReaders: usesReaders, clock: host.environment.readClock) { [mailbox = host.mailbox] hub in
            let timeSlice = CallbackRead<Machine>(
                .anyAge, mayAskLeader: true,
                completion: { result in
                    switch result {
                    case .success(let machine): hub.serve(machine)
                    case .failure(let error): hub.endAll(error)
                    }
                })
            mailbox.post(.apply(.read(timeSlice, .round)))
        }
    }

    /// Fails all streams if the node applies no more commands, so that no reader waits for ever.
    @inline(never)
    func failStreamsIfStuck(_ engine: inout RaftEngine) {
        if engine.hasFailed {
            endAll(RaftError(.stopped, "this node has stopped: ask another node"))
        } else if engine.isRemoved, engine.role != .leader {
            endAll(.removed)
        } else if engine.isQuarantined {
            endAll(.quarantined)
        } else if engine.halt != nil {
            endAll(RaftError(.halted, "the state machine of this node has halted: ask another node"))
        }
    }
}
