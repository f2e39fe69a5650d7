package import RaftCore
import RaftPlatform

/// The check of an address that an operator gives a member, in a program that does not know the cluster's transport.
package enum MemberAddress {
    /// Returns the address as a cluster's configuration records it.
    ///
    /// The addresses of a plugin's transport begin with a scheme of their own, such as `wss:`, and are not parsed.
    /// - Throws: `TransportError` if no transport could connect there.
    package static func parse(_ text: String) throws(TransportError) -> String {
        let text = ValueText.trimmed(text)
        // First, because the other errors quote the address.
        try checkCredentials(in: text)
        try RaftAddress.checkTyped(text)
        let builtIn = hasOwnScheme(text) ? nil : try RaftAddress(text)
        guard (builtIn ?? socket(ofURL: text))?.isWildcard != true else {
            throw TransportError(
                "\(text) is a wildcard address, and no program can connect to it: use the host's own address or name")
        }
        return RaftAddress.usualSpelling(of: text)
    }

    /// Throws if the address has a user or a query, where a URL carries credentials. The error does not quote it.
    ///
    /// Addresses are not confidential: logs, the status and backups have them.
    static func checkCredentials(in text: String) throws(TransportError) {
        guard !text.lowercased().hasPrefix("unix:"), text.contains("@") || text.contains("?") else { return }
        throw TransportError(
            "an address has a user or a query, which logs would show: remove it, and give secrets to the transport")
    }

    /// Returns whether the text begins with the scheme of a plugin. `HOST:PORT` does not: it only lacks its `tcp:`.
    private static func hasOwnScheme(_ text: String) -> Bool {
        let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, !["unix", "tcp", "memory"].contains(parts[0].lowercased()) else { return false }
        let isScheme = parts[0].allSatisfy { $0.isLetter || $0.isNumber || "+-".contains($0) }
        return isScheme && parts[0].first?.isLetter == true && !parts[1].allSatisfy(\.isNumber)
    }

    /// Returns the host and the port of `SCHEME://HOST:PORT/PATH`; nil for other text.
    private static func socket(ofURL text: String) -> RaftAddress? {
        let parts = text.split(separator: "/")
        return parts.count > 1 ? try? RaftAddress("tcp:\(parts[1])") : nil
    }
}

extension RaftAddress {
    /// Returns the usual spelling of an address that a person has typed, because members compare addresses as text.
    ///
    /// The addresses of transports other than sockets and WebSocket stay as they are.
    package static func usualSpelling(of text: String) -> String {
        if let socket = try? RaftAddress(text) { return socket.description }
        guard let scheme = ["ws://", "wss://"].first(where: { text.lowercased().hasPrefix($0) }) else { return text }
        return scheme + text.dropFirst(scheme.count)
    }

    /// Checks an address of any transport that a person has typed. One that a cluster has recorded is used as it is.
    package static func checkTyped(_ text: String) throws(TransportError) {
        try checkCharacters(of: text)
        guard let problem = ValueText.problem(aboutCharacters: text) ?? ValueText.problem(aboutAddress: text) else {
            return
        }
        throw TransportError("address “\(text)” \(problem)")
    }
}
