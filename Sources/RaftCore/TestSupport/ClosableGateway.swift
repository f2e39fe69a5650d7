/// The server of a gateway, as the conformance suite sees it. The suite's module does not know the daemon's.
package protocol ClosableGateway: Sendable {
    /// Closes the gateway, as on a member that cannot serve, or opens it again.
    func setOpen(_ isOpen: Bool)
}
