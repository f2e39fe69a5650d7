import ArgumentParser
import RaftClient
import RaftCore
import RaftPlatform

/// The format of results.
enum OutputFormat: String, ExpressibleByArgument, CaseIterable {
    case text, json

    init?(argument: String) { self.init(rawValue: ValueText.word(argument, among: Self.allValueStrings) ?? "") }
}

/// The options that all commands share.
struct GlobalOptions: ParsableArguments {
    @Option(
        name: .long,
        help: ArgumentHelp(
            "The client address of a member, such as unix:/run/raftd/1.client.sock. May be repeated. (default: the "
                + "addresses in RAFTCTL_ENDPOINTS, separated by commas, or else the node of raftd run --dev)",
            valueName: "address"))
    var endpoint: [String] = []

    @Option(
        name: .customLong("cluster"),
        help: ArgumentHelp(
            "The name of the cluster. Nodes with another one get no requests. (default: RAFTCTL_CLUSTER, or the name "
                + "of the first node that answers)",
            valueName: "name"))
    var givenCluster: String?

    /// The name of the only cluster that may be asked; nil if it is not known yet.
    var clusterName: String? { Self.value(givenCluster, or: "RAFTCTL_CLUSTER") }

    /// Returns the trimmed value of an option, or else of its variable; nil if it is empty.
    private static func value(_ option: String?, or variable: String) -> String? {
        let text = ValueText.trimmed(option ?? getenv(variable).map { String(cString: $0) } ?? "")
        return text.isEmpty ? nil : text
    }

    /// Makes all further clients of a command stay with a cluster that has answered.
    mutating func stay(with name: String?) { givenCluster = clusterName ?? name }

    @Option(
        name: .long,
        help: ArgumentHelp(
            "The file with this client's certificate, for addresses over TCP, in PEM. (default: RAFTCTL_CERTIFICATE)",
            valueName: "file"))
    var certificate: String?

    @Option(
        name: .customLong("key"),
        help: ArgumentHelp("The file with the key of the certificate. (default: RAFTCTL_KEY)", valueName: "file"))
    var keyFile: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "The file with the certificate authorities that issue the nodes' certificates. (default: "
                + "RAFTCTL_AUTHORITIES)",
            valueName: "file"))
    var authorities: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "The fingerprints of revoked keys of nodes, separated by commas. (default: RAFTCTL_REVOKED_KEYS)",
            valueName: "list"))
    var revokedKeys: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "The name of the certificate that all members share, as in tls.members. (default: RAFTCTL_TLS_MEMBERS)",
            valueName: "name"))
    var tlsMembers: String?

    @Option(
        name: .customLong("timeout"),
        help: ArgumentHelp(
            "The timeout, such as 500ms, 5s or 1m. (default: 5s; 60s for snapshots, backups and membership "
                + "changes)",
            valueName: "time"))
    var givenTimeout: TimeArgument?

    var timeout: TimeArgument { givenTimeout ?? TimeArgument(.seconds(5)) }

    @Option(name: .long, help: "The format of the result: text or json.")
    var output = OutputFormat.text

    @Flag(name: .long, help: "Ask only the first endpoint, and do not look for the leader.")
    var noFollow = false

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Trace the command, and write its spans to this file. The nodes write their spans to their own "
                + "destinations. The command joins the trace in TRACEPARENT, also without this option.",
            valueName: "file"), transform: ValueText.path)
    var spans: String?

    /// Returns the endpoints to ask.
    /// - Throws: `Failure` with the exit code for usage if there are none or one is not a valid address.
    func endpoints() throws(Failure) -> [RaftAddress] {
        let variable = getenv("RAFTCTL_ENDPOINTS").map { String(cString: $0) }
        let given = endpoint.isEmpty ? variable : endpoint.joined(separator: ",")
        var texts = ValueText.elements(given ?? "")
        let development = DevelopmentFolder()
        // An empty option or variable is a mistake in a script, which was meant for another cluster.
        if given == nil, development.hasNode { texts = ["unix:" + development.clientSocket] }
        guard !texts.isEmpty else {
            throw Failure(
                .usage,
                "no endpoint: set a member's client address with --endpoint or in RAFTCTL_ENDPOINTS, or start a "
                    + "node with raftd run --dev")
        }
        return try Self.addresses(texts)
    }

    /// Parses client addresses, and drops those that repeat.
    static func addresses(_ texts: [String]) throws(Failure) -> [RaftAddress] {
        var addresses: [RaftAddress] = []
        for text in texts.map(ValueText.trimmed) {
            guard !text.hasPrefix("http://"), !text.hasPrefix("https://") else {
                throw Failure(
                    .usage,
                    "\(text) is an HTTP address, and raftctl does not speak HTTP: use an address from the node's "
                        + "clients.listen, as unix:PATH or tcp:HOST:PORT")
            }
            do throws(TransportError) {
                try RaftAddress.checkTyped(text)
                let address = try RaftAddress(text)
                if !addresses.contains(address) { addresses.append(address) }
            } catch {
                throw Failure(.usage, error.message)
            }
        }
        return addresses
    }

    /// Returns the files with this client's certificate, or nil if it has none.
    /// - Throws: `Failure` with the exit code for usage if one of the files is missing.
    func tls() throws(Failure) -> TLSFiles? {
        switch (
            Self.value(certificate, or: "RAFTCTL_CERTIFICATE"), Self.value(keyFile, or: "RAFTCTL_KEY"),
            Self.value(authorities, or: "RAFTCTL_AUTHORITIES")
        ) {
        case (nil, nil, nil): return nil
        case (let certificate?, let key?, let authorities?):
            let revoked = ValueText.elements(Self.value(revokedKeys, or: "RAFTCTL_REVOKED_KEYS") ?? "")
                .map(ValueText.trimmed)
            return TLSFiles(
                certificate: certificate, key: key, authorities: authorities, revokedKeys: revoked,
                members: Self.value(tlsMembers, or: "RAFTCTL_TLS_MEMBERS"))
        default:
            throw Failure(
                .usage,
                "a certificate needs three files: set --certificate, --key and --authorities, or RAFTCTL_CERTIFICATE, "
                    + "RAFTCTL_KEY and RAFTCTL_AUTHORITIES")
        }
    }

    /// Returns a client with these options. `addresses` replaces the endpoints.
    /// - Parameters:
    ///   - isOperator: Whether the client may use a connection reserved for operators. False for commands that programs
    ///     use too, such as reading a key.
    ///   - machine: The name of the state machine that the cluster must run; nil for any.
    ///   - expectsSlowCalls: Whether a node may take the whole timeout. Otherwise a slow query is retried.
    ///   - readsEntries: Whether an answer may be as large as the largest entry.
    ///   - isAnyCluster: Whether the endpoints may belong to another cluster than `--cluster` names.
    func client(
        for addresses: [RaftAddress]? = nil, defaultTimeout: Duration = .seconds(5), followsLeader: Bool = true,
        isOperator: Bool = true, machine: String? = nil, expectsSlowCalls: Bool = false, readsEntries: Bool = false,
        isAnyCluster: Bool = false
    ) throws(Failure) -> RaftClient {
        var endpoints: [RaftAddress] = if let addresses { addresses } else { try self.endpoints() }
        if noFollow { endpoints = Array(endpoints.prefix(1)) }
        var options = RaftClientOptions()
        options.tls = try tls()
        options.timeout = givenTimeout?.duration ?? defaultTimeout
        if expectsSlowCalls { options.attemptTimeout = options.timeout }
        options.followsLeader = followsLeader && !noFollow
        options.connection.isOperator = isOperator
        if readsEntries { options.connection.maximumFrameBytes = MessageCodec.maximumMessageBytes }
        options.clusterName = isAnyCluster ? nil : clusterName
        options.machine = machine
        let (tracer, trace) = try CommandTrace.begin(spans)
        options.trace = trace
        return RaftClient(endpoints: endpoints, options: options, tracer: tracer)
    }
}
