package import RaftCore

extension RaftError {
    /// Whether the cluster has rejected the request, as opposed to being unavailable or failing to execute it.
    package var isRejection: Bool {
        switch code {
        case .refused, .formation, .configuration, .tooLarge, .changeRejected, .transferFailed, .diskFull,
            .wrongMachine, .wrongCluster:
            true
        default: false
        }
    }
}
