extension ConformanceProperty {
    // MARK: Connections

    package static let connectReported = ConformanceProperty(
        "connected-told", "Both ends learn of a connection: the other member and the addresses for its clients.")
    package static let replyPath = ConformanceProperty(
        "way-back",
        "A node can answer a member that is not in its list of peers, over the connection that this member made.")
    package static let bothDirections = ConformanceProperty(
        "both-directions", "Two nodes that list each other as peers reach each other.")
    package static let disconnectReported = ConformanceProperty(
        "disconnected-told", "A node learns that a peer has gone.")
    package static let reconnects = ConformanceProperty(
        "reconnects", "A peer that comes back is found again, also as a new incarnation.")
    package static let updatePeers = ConformanceProperty(
        "update-peers", "The connection with a peer that is removed from the list is closed.")

    // MARK: Messages

    package static let intact = ConformanceProperty(
        "intact", "Every kind of message arrives as it was sent.")
    package static let inOrder = ConformanceProperty(
        "in-order", "Urgent messages arrive once and in order, and so do bulk messages.")
    package static let largeMessages = ConformanceProperty(
        "large-messages", "Messages of up to the largest size arrive.")
    package static let flush = ConformanceProperty(
        "flush", "One flush sends everything that was queued before, to every peer.")
    package static let offlinePeers = ConformanceProperty(
        "offline-peers", "Messages to a peer that is down neither block nor fill the memory.", rules: "N4")

    // MARK: Identity

    package static let addressee = ConformanceProperty(
        "addressee", "A message for another member, or for another incarnation of this one, is not delivered.")
    package static let sender = ConformanceProperty(
        "sender", "A message that names another sender than the proven one is not delivered.", rules: "N1")
    package static let clusterName = ConformanceProperty(
        "cluster-name", "Nodes of clusters with different names do not connect.", rules: "N1")
    package static let clusterIdentity = ConformanceProperty(
        "cluster-identity", "Nodes of different clusters with the same name do not connect.", rules: "N1")
    package static let formationOnly = ConformanceProperty(
        "formation-only", "Only formation messages pass between nodes that do not share a cluster yet.", rules: "M9")
    package static let rejectedHandshakes = ConformanceProperty(
        "rejected-handshakes", "The receiver learns the process run of each peer, and can reject its connection.",
        rules: "M10")
    package static let updateIdentity = ConformanceProperty(
        "update-identity", "After a change of identity a node proves the new one.", rules: "M9")

    // MARK: Start and end

    package static let addressInUse = ConformanceProperty(
        "address-in-use", "Starting on an address that is in use throws a TransportError and disturbs nothing.")
    package static let shutdown = ConformanceProperty(
        "shutdown", "Shutting down twice is possible, and the receiver is not called afterwards.")
}
