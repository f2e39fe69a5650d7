// Events of clients and their sessions.
extension EventKind {
    @inlinable package static var listenerStarted: EventKind {
        EventKind(
            "raft.listener.started", id: "26af16e86f8b4c3982fcd1244a89cd09", level: .info, fields: "address",
            "The node accepts connections at an address.")
    }

    @inlinable package static var listenerRemoved: EventKind {
        EventKind(
            "raft.listener.removed", id: "52cede13487348a99ce86909bb669b0b", level: .warning, fields: "address",
            "Another program removed a socket file of the node. The node creates it again.")
    }

    @inlinable package static var clientConnected: EventKind {
        EventKind(
            "raft.client.connected", id: "b8df0eeb45a841cbb89bca4930d732fc", level: .debug, fields: "address",
            "A client connected.")
    }

    @inlinable package static var clientRejected: EventKind {
        EventKind(
            "raft.client.rejected", id: "e0abe526b1d943ae825a3cb91689754a", level: .notice,
            fields: "address reason count",
            "A client connection was rejected. The reason says why.")
    }

    @inlinable package static var loginFailed: EventKind {
        EventKind(
            "raft.login.failed", id: "63a307f3235a4bc6b631f1e58c2fbf37", level: .notice,
            fields: "caller address user reason count",
            "A client sent a wrong password or an unknown token. Rate limited: count earlier ones were not logged.")
    }

    @inlinable package static var callDenied: EventKind {
        EventKind(
            "raft.call.denied", id: "0feb046de2b546a682117d2900122d82", level: .notice,
            fields: "caller address user operation reason count",
            "A client lacks the role or the permission for a call. Rate limited: count earlier ones were not logged.")
    }

    @inlinable package static var operationCompleted: EventKind {
        EventKind(
            "raft.operation.completed", id: "33166cb862d941c1ac91fbc1d6940c5d", level: .notice,
            fields: "caller address user operation outcome reason count",
            "An operator requested a change or a backup. Only records with the outcome rejected are rate limited.")
    }

    @inlinable package static var gatewayClosed: EventKind {
        EventKind(
            "raft.gateway.closed", id: "7a9aae2e69a84683a587ffe1295969d1", level: .warning, fields: "reason",
            "This node cannot serve, so a gateway rejects its clients. Run raftctl status for advice.")
    }

    @inlinable package static var gatewayOpened: EventKind {
        EventKind(
            "raft.gateway.opened", id: "ed61cb3f3dc9477eaa7eb966abcd1eca", level: .notice, fields: "reason",
            "A gateway accepts calls again, because this node is ready, or because no other member serves.")
    }

    @inlinable package static var sessionOpened: EventKind {
        EventKind(
            "raft.session.opened", id: "5ad5d9a4f2e84d0fb2be7b9d1bd0c1b7", level: .debug, fields: "index",
            "A client session was opened.")
    }

    @inlinable package static var sessionExpired: EventKind {
        EventKind(
            "raft.session.expired", id: "0f5f0c1b1f0b4d1f9f1e6d2c8f8b7a43", level: .info, fields: "count index",
            "Client sessions expired, or were evicted at the limit. Their clients must open new ones.")
    }
}
