import ArgumentParser

/// The root command `raftctl`. Global options may come before or after the name of a subcommand.
struct Raftctl: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "raftctl",
        abstract: "Reads, writes and operates a Raft cluster.",
        usage: "raftctl [<options>] <subcommand>",
        discussion: """
            The endpoint can be the client address of any member. The command finds the leader by itself. Without \
            an endpoint, it uses the node of raftd run --dev:

              raftctl put colour red
              raftctl watch colour

            Exit codes: 0 done; 1 failed; 2 key or lease not found; 3 no leader, or not reachable within the timeout; \
            4 rejected; 5 outcome unknown, the change may or may not be applied; 64 usage; 71 out of threads or \
            file descriptors. The help of status and verify has further ones.
            """,
        version: "0.2.0",
        groupedSubcommands: [
            CommandGroup(
                name: "Key-value",
                subcommands: [
                    PutCommand.self, GetCommand.self, DeleteCommand.self, CompareAndSetCommand.self, ListCommand.self,
                    WatchCommand.self, TransactionCommand.self, CopyCommand.self, LeaseCommand.self, LockCommand.self,
                    StoreCommand.self,
                ]),
            CommandGroup(
                name: "State machine", subcommands: [ProposeCommand.self, QueryCommand.self, RunSQLCommand.self]),
            CommandGroup(
                name: "Monitoring",
                subcommands: [StatusCommand.self, MetricsCommand.self, TraceCommand.self, VerifyCommand.self]),
            CommandGroup(
                name: "Membership",
                subcommands: [BootstrapCommand.self, MemberCommand.self, TransferLeaderCommand.self]),
            CommandGroup(
                name: "Maintenance",
                subcommands: [
                    BackupCommand.self, ArchiveCommand.self, SnapshotCommand.self, CompactLogCommand.self,
                    RaiseVersionCommand.self, SwitchLibraryCommand.self, SkipEntryCommand.self,
                ]),
        ])

    @OptionGroup(title: "Global options") var global: GlobalOptions
}
