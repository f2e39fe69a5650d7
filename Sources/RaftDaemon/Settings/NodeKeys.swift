import RaftClient
import RaftCore
import RaftNetwork
import RaftPlatform

extension SettingsTable {
    /// Creates the table of the node's own keys and those of the modules.
    /// - Parameter daemon: The name of the program. Names of environment variables begin with it.
    init(daemon: String, modules: [RaftModule]) {
        func names(_ kind: RaftModule.Kind) -> [String] { modules.filter { $0.kind == kind }.map(\.name) }
        let minute = Duration.seconds(60)
        let hour = minute * 60
        let defaults = RaftOptions()
        var keys: [SettingKey] = [
            SettingKey(
                "cluster", .name, default: "raft",
                summary: "The name of the cluster; nodes with another name are rejected"),
            SettingKey(
                "node.id", .nodeID,
                summary: "The id of this node in the cluster; with the autopilot, auto draws a random one and keeps it "
                    + "in node.data"),
            SettingKey(
                "node.zone", .label,
                summary: "The failure domain of this node, such as an availability zone; the autopilot spreads the "
                    + "voters over the zones"),
            SettingKey("node.data", .path, summary: "The data directory of this node, for storage on disk"),
            SettingKey(
                "node.mark", .path,
                summary: "The file that detects lost or outdated data, ideally on another disk than the data; if not "
                    + "set, node.data with .mark"),
            SettingKey(
                "node.transferTimeout", .duration(in: .zero...minute), default: "5s",
                summary: "How long a stopping node waits for the holder of the write lock, and then to hand over its "
                    + "leadership and vote; 0s for no transfer"),
            SettingKey(
                "storage.module", .module(.storage, among: names(.storage)), default: "lmdb",
                summary: "The storage for the log"),
            SettingKey(
                "transport.module", .module(.transport, among: names(.transport)), default: "unix",
                summary: "The transport between members"),
            SettingKey(
                "transport.listen", .addresses, default: [],
                summary: "The addresses on which this node listens for other members; if empty, its address in members"
            ),
            SettingKey(
                "transport.advertise", .addresses, default: [],
                summary: "The addresses at which other members reach this node; if empty, its address in members, or "
                    + "else the one at which discovery finds it, or else transport.listen"),
            SettingKey(
                "clients.listen", .addresses, default: [],
                summary: "The addresses on which this node listens for clients and raftctl"),
            SettingKey(
                "clients.advertise", .addresses, default: [],
                summary: "The addresses at which clients reach this node; if empty, clients.listen, in which the host "
                    + "that other members use replaces 0.0.0.0"),
            SettingKey(
                "clients.allowInsecureTCP", .boolean, default: false,
                summary: "Serve clients over TCP in clear text, also if the node has certificates; everybody who can "
                    + "connect can read and change all data"),
            SettingKey(
                "clients.maximumConnections", .integer(in: 1...1 << 20),
                default: .integer(ClientLimits().maximumConnections),
                summary: "The maximum number of connected clients; further clients are rejected"),
            SettingKey(
                "clients.drain", .duration(in: .zero...minute), default: "5s",
                summary: "How long a stopping node waits for pending answers"),
            SettingKey(
                "tls.certificate", .path,
                summary: "The certificate of this node as a PEM file; with it, connections over TCP use TLS, and both "
                    + "ends prove who they are"),
            SettingKey("tls.key", .path, summary: "The private key of tls.certificate, as a PEM file"),
            SettingKey(
                "tls.authorities", .path,
                summary: "The certificate authorities that issue the certificates of nodes and clients, as a PEM file"),
            SettingKey(
                "tls.members", .text,
                summary: "The DNS name or URI of a certificate that all members share; its holder may act as any member"
            ),
            SettingKey(
                "tls.revokedKeys",
                .list("a list of SHA-256 fingerprints of public keys, each of 64 hexadecimal digits") {
                    KeyFingerprint($0) == nil ? KeyFingerprint.problem : nil
                },
                default: [],
                summary:
                    "Revoked keys of members, clients or certificate authorities; their certificates are rejected, and "
                    + "a reload closes their connections"),
            SettingKey(
                "tls.maximumAge", .duration(in: .seconds(1)...hour * 24), default: "1h",
                summary: "How long a connection may stay open after its certificates were replaced"),
            SettingKey(
                "machine.module", .choice(names(.machine)), default: names(.machine).first.map { .text($0) },
                summary: "The state machine of the cluster"),
            SettingKey(
                "members", .members, default: [],
                summary: "The members of a new or restored cluster, and their addresses"),
            SettingKey(
                "bootstrap", .boolean, default: false,
                summary: "Form a new cluster from these members at each start without data; in production, run "
                    + "raftctl bootstrap once instead"),
            SettingKey(
                "discovery.module", .choice(names(.discovery)),
                summary: "The source of the nodes' addresses, in place of members; static if discovery.addresses is set"
            ),
            SettingKey(
                "discovery.addresses", .addresses, default: [],
                summary: "The addresses at which nodes listen for members; a DNS name stands for all hosts behind it"),
            SettingKey(
                "autopilot.voters", .voters,
                summary: "The bounds of the number of voters; if set, the leader adds, promotes and removes nodes by "
                    + "itself; needs discovery"),
            SettingKey(
                "autopilot.deadAfter", .duration(in: .seconds(1)...hour * 8760), default: "5m",
                summary: "The silence after which the autopilot removes a member, unless the lower bound needs its vote"
            ),
            SettingKey(
                "autopilot.stableAfter", .duration(in: .seconds(1)...hour), default: "10s",
                summary: "How long a learner must be fit to get a vote, and a voter unfit to lose its vote"),
            SettingKey(
                "raft.heartbeat", .duration(in: .milliseconds(1)...hour),
                default: .text(DurationText(defaults.heartbeatInterval).description),
                summary: "The time between two heartbeats of a leader"),
            SettingKey(
                "raft.election", .durationRange,
                default: .text(DurationRangeText(defaults.electionTimeout).description),
                summary: "The range of random election timeouts; the shortest is at least twice the heartbeat"),
            SettingKey(
                "raft.electionPriority", .integer(in: 0...10), default: .integer(defaults.electionPriority),
                summary:
                    "10 for a normal node; with a lower priority this node campaigns later, and transfers leadership "
                    + "to a healthy node with a higher priority"
            ),
            SettingKey(
                "raft.diskStall", .duration(in: .milliseconds(2)...hour),
                default: .text(DurationText(defaults.diskStall).description),
                summary: "How far a leader's disk may fall behind a quorum of the others before it steps down; "
                    + "at least twice the heartbeat"),
            SettingKey(
                "raft.bootstrapDelay", .duration(in: .zero...hour),
                summary: "How long a node listens for survivors of its cluster before it helps to bootstrap one; 2s "
                    + "unless set, and 0s only for tests"),
            SettingKey(
                "raft.holdVersion", .boolean, default: false,
                summary: "Keep the version in use after an upgrade until raftctl raise-version, so that you can go back"
            ),
            SettingKey(
                "raft.verifyReplay", .boolean, default: true,
                summary: "Halt a state machine in memory if a new program replays the log to another state than the "
                    + "previous one had"),
            SettingKey(
                "raft.snapshotInterval", .duration(in: .zero...hour * 24),
                default: .text(DurationText(defaults.snapshotInterval).description),
                summary: "The time between two snapshots, at least 1s; 0s disables this trigger"),
            SettingKey(
                "raft.healthLimit", .duration(in: .seconds(1)...hour * 24),
                default: .text(DurationText(defaults.healthLimit).description),
                summary: "The time within which the status shows that a member has stopped working"),
            SettingKey(
                "raft.scrubInterval", .duration(in: .zero...hour * 8760),
                default: .text(DurationText(defaults.scrubInterval).description),
                summary: "The longest time between two scrubs of all states, at least 1s; 0s disables them"),
            SettingKey(
                "raft.sessionTimeout", .duration(in: .seconds(1)...hour * 8760),
                default: .text(DurationText(defaults.sessionTimeout).description),
                summary: "How long a client session may be unused before it expires; the value of the leader applies"),
            SettingKey(
                "raft.idempotencyKeyTimeout", .duration(in: .seconds(1)...hour * 8760),
                default: .text(DurationText(defaults.idempotencyKeyTimeout).description),
                summary: "How long an idempotency key is known after its first use; the value of the leader applies"),
        ]
        keys += RaftLimit.all.map { limit in
            let value = defaults[keyPath: limit.path]
            return SettingKey(
                limit.key, limit.isBytes ? .bytes(in: limit.range) : .integer(in: limit.range),
                default: limit.isBytes ? .text(ByteCountText(value).description) : .integer(value),
                summary: limit.summary)
        }
        keys += [
            SettingKey(
                "tracing.sink", .choices(["auto"] + names(.sink)), default: ["auto"],
                summary: "The sinks for trace records; auto is journald if standard error goes to journald, else "
                    + "stderr"),
            SettingKey(
                "tracing.level", .level, default: "info",
                summary: "The lowest level that is recorded"),
            SettingKey(
                "metrics.listen", .addresses, default: [],
                summary: "The addresses on which the node serves metrics, probes and the page for operators over HTTP"),
            SettingKey(
                "metrics.allowInsecureTCP", .boolean, default: false,
                summary: "Serve metrics over TCP in clear text, also to other hosts, and also if the node has "
                    + "certificates"),
            SettingKey(
                "metrics.hosts",
                .list("a list of host names, such as raft.example.org") {
                    PageHosts.isValid($0) ? nil : "is not a valid host name without a scheme and a port"
                }, default: [],
                summary: "Further names under which browsers may open the page for operators, such as that of a proxy"),
            SettingKey(
                "metrics.interval", .duration(in: .milliseconds(100)...hour), default: "10s",
                summary: "The time between two reports to the backend of swift-metrics, if the program has one"),
            SettingKey(
                "tracing.modules", .moduleLevels, default: [],
                summary: "The levels of single modules: core, storage, transport, clients, machine, gateways"),
            SettingKey(
                "tracing.recordsPerSecond", .integer(in: 0...1_000_000_000), default: 5000,
                summary: "The maximum number of trace records per second and level; further ones are dropped and "
                    + "counted; 0 for no limit"),
            SettingKey(
                "tracing.recorderEvents", .integer(in: 0...1_048_576), default: 8192,
                summary: "The number of events that the flight recorder keeps, 256 bytes each; 0 for no recorder"),
            SettingKey(
                "tracing.recorderFile", .path,
                summary: "The file of the flight recorder, best on a file system in memory; if not set, NODE.trace in "
                    + "$RUNTIME_DIRECTORY, or only memory without such a directory"),
            SettingKey(
                "tracing.spans",
                .module(.spanExporter, among: SpanOutput.builtin.keys.sorted() + names(.spanExporter)), default: "auto",
                summary: "The destination of spans: auto for the tracing backend of the program, if it has one; "
                    + "otherwise sink for the trace sink, file for tracing.spansFile, or a module such as otlp"),
            SettingKey(
                "tracing.spansFile", .path,
                summary: "The file for spans, in OTLP JSON format for the OpenTelemetry collector; it grows to "
                    + "1 GiB unless it is rotated"),
            SettingKey(
                "tracing.sampleOneIn", .integer(in: 0...1_000_000_000), default: 0,
                summary:
                    "The sampling interval: trace one in N requests that have no trace context; 0 for none; elections "
                    + "and snapshots are always traced"),
        ]
        keys += modules.flatMap { module in
            module.settings.map { key in
                var key = key
                key.name = "\(module.section).\(key.name)"
                return key
            }
        }
        self.init(daemon: daemon, keys, sections: modules.filter { $0.kind == .gateway }.map(\.section))
        missingModules = KnownModule.all.filter { !names($0.kind).contains($0.name) }
    }
}
