/// The limits and permissions of the metrics listener.
package struct MetricsLimits: Hashable, Sendable {
    /// The maximum number of connections. Further requests are answered with status 503.
    package var maximumConnections = 16
    /// How long a request may take to arrive completely. Then it is answered with status 408.
    package var requestTimeout: Duration = .seconds(5)
    /// How long a client may take to read the response. Then the connection is closed.
    package var answerTimeout: Duration = .seconds(10)
    /// Whether metrics are served over TCP in clear text, also to other hosts (rule N3). Without certificates,
    /// loopback is always allowed.
    package var allowInsecureTCP = false

    package init() {}
}
