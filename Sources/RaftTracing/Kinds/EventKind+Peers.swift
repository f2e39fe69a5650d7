// Events of peers and their connections.
extension EventKind {
    @inlinable package static var peerConnected: EventKind {
        EventKind(
            "raft.peer.connected", id: "59f3b4d54fd8468a944830927ca20c93", level: .info, fields: "peer address",
            "This node and a peer are connected, and the handshake was accepted.")
    }

    @inlinable package static var peerDisconnected: EventKind {
        EventKind(
            "raft.peer.disconnected", id: "9dbf4596f90f447eb7829b46c621bbb2", level: .info,
            fields: "peer address reason",
            "The connection to a peer was closed. The node reconnects with backoff.")
    }

    @inlinable package static var peerRejected: EventKind {
        EventKind(
            "raft.peer.rejected", id: "863a93b6b9b246e69a77117cda39cdf3", level: .warning,
            fields: "peer address reason",
            "A peer was rejected: it is in another cluster, is not a member, or has a former incarnation.")
    }

    @inlinable package static var peerUnreachable: EventKind {
        EventKind(
            "raft.peer.unreachable", id: "3267e3fd7729409bb5a343ffc7c00808", level: .warning, fields: "peer address",
            "A peer is connected to the leader, which cannot connect to it. The peer cannot forward commands.")
    }

    @inlinable package static var peerSuspect: EventKind {
        EventKind(
            "raft.peer.suspect", id: "db09f68d83ec4ab9b24463cdf950353c", level: .error, fields: "peer index",
            "A peer no longer has entries that it acknowledged. Its data may be lost, outdated or corrupt.")
    }

    @inlinable package static var peerFull: EventKind {
        EventKind(
            "raft.peer.full", id: "33d235a9aead83ba20aa79ad300e5ca3", level: .warning, fields: "peer",
            "The disk of a peer is full. The peer receives no entries, and leadership is not transferred to it.")
    }

    @inlinable package static var peerFreed: EventKind {
        EventKind(
            "raft.peer.freed", id: "a342488c1c313593ee681f08e7ad533f", level: .info, fields: "peer",
            "The disk of a peer has free space again. The peer receives entries.")
    }

    @inlinable package static var handshakeFailed: EventKind {
        EventKind(
            "raft.handshake.failed", id: "7497dab11bd0449088b063df0e790238", level: .warning, fields: "reason",
            "A connection was closed because its handshake was invalid. Another program may use the address.")
    }

    @inlinable package static var frameRejected: EventKind {
        EventKind(
            "raft.frame.rejected", id: "6a91d71062964effb3b1b44239f7ad72", level: .warning,
            fields: "peer address reason",
            "A connection was closed because a received frame was corrupt or too large.")
    }

    @inlinable package static var peerAmnesiac: EventKind {
        EventKind(
            "raft.peer.amnesiac", id: "5b4df5a57028511869d1fbaf68a4398c", level: .error, fields: "peer reason",
            "A peer has less data than before: its data was rolled back or copied. Votes are withheld from it.")
    }
}
