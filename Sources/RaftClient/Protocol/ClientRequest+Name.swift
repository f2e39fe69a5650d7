import RaftCore
package import RaftMembership

// Names for trace records.
extension ClientRequest {
    package var name: String {
        switch kind {
        case .propose: "propose"
        case .query: "query"
        case .call(let call): call.name
        case .backupChunk: "backupChunk"
        case .entries: "entries"
        case .gateway: "gateway"
        case .cancel: "cancel"
        case .openSession: "openSession"
        case .proposeInSession: "proposeInSession"
        case .proposeWithKey: "proposeWithKey"
        case .closeSession: "closeSession"
        case .translate: "translate"
        case .logTime: "logTime"
        case .openStream: "openStream"
        case .nextStreamPart: "nextStreamPart"
        case .streamProgress: "streamProgress"
        case .closeStream: "closeStream"
        case .unsupported: "unsupported"
        }
    }
}

extension ClientResponse.Kind {
    /// The outcome for trace records: `done`, or the outcome of the error.
    package var outcome: String {
        guard case .error(let error) = self else { return "done" }
        return switch error.outcome {
        case .rejected: "rejected"
        case .unknown: "unknown"
        case .committed: "committed"
        }
    }

    /// The index of the command in the log. Zero for all other results.
    package var index: LogIndex {
        if case .output(_, let index) = self { index } else { .zero }
    }
}
