extension ConformanceProperty {
    package static let serves = ConformanceProperty(
        "serves", "The gateway starts, and replies to a command.")
    package static let replies = ConformanceProperty(
        "replies", "The cluster gets each command as the client sent it, and the client gets its output.")
    package static let parallelCalls = ConformanceProperty(
        "parallel-calls", "Clients that send commands at the same time each get the reply to their own.")
    package static let gatewayMetrics = ConformanceProperty(
        "metrics", "Calls are counted, and one that fails counts as one error.")
    package static let gatewayTraces = ConformanceProperty(
        "traces", "A command is proposed within the span of its call, which continues the client's trace.")
    package static let rejectedCommands = ConformanceProperty(
        "rejected-commands", "A command that the cluster rejects is not reported as done.", rules: "W1")
    package static let unknownOutcomes = ConformanceProperty(
        "unknown-outcomes", "A command whose outcome is unknown is reported as unknown, and is not proposed again.",
        rules: "W1"
    )
    package static let closedGateway = ConformanceProperty(
        "closed", "A gateway in a GatewayServer takes no command while its node cannot serve, and serves again later.")
    package static let roles = ConformanceProperty(
        "roles", "The command of a client with the role read is rejected, and does not reach the cluster.", rules: "N3")
    package static let commandRoles = ConformanceProperty(
        "command-roles", "A client with the role write can send just those commands that need no higher role.",
        rules: "N3")
    package static let webPages = ConformanceProperty(
        "web-pages", "Each HTTP request with an Origin gets the status 403, or its connection is closed.",
        rules: "N3")
    package static let gatewayShutdown = ConformanceProperty(
        "shutdown", "The gateway stops when it is asked to shut down, also while clients wait for replies or are idle.")
}
