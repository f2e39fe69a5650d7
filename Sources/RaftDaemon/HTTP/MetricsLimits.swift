/// The limits and permissions of the metrics listener.
package struct MetricsLimits: Hashable, Sendable {
    /// The maximum number of requests that are served at once. Further ones get status 503. Probes do not count.
    package var maximumRequests = 16
    /// The maximum number of connections. A further one takes the place of one that is not being served.
    var maximumConnections: Int { 4 * maximumRequests }
    /// How long a request may take to arrive completely. Then it is answered with status 408.
    package var requestTimeout: Duration = .seconds(5)
    /// How long a client may take to read the response. Then the connection is closed.
    package var answerTimeout: Duration = .seconds(10)
    /// Whether metrics are served over plaintext TCP, also to other hosts (rule N3). Without certificates, loopback is
    /// always allowed.
    package var allowInsecureTCP = false
    /// The names under which the page is served, beside those in the node's certificate.
    var hosts = PageHosts()

    package init() {}
}
