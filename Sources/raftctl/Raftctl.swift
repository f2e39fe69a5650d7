import ArgumentParser

/// The root command `raftctl`. Global options may come before or after the name of a subcommand.
struct Raftctl: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "raftctl",
        abstract: "Reads, writes and operates a Raft cluster.",
        discussion: """
            The endpoint can be the client address of any member. The command finds the leader by itself.

            Exit codes: 0 done; 1 failed; 2 key or lease not found; 3 no leader, or not reachable within the timeout; \
            4 refused; 5 outcome unknown, the change may or may not be applied; 64 usage.
            """,
        version: "0.1.0",
        subcommands: [
            BootstrapCommand.self, StatusCommand.self, MetricsCommand.self, PutCommand.self, GetCommand.self,
            DeleteCommand.self, CompareAndSetCommand.self, ListCommand.self, WatchCommand.self,
            TransactionCommand.self, LeaseCommand.self, LockCommand.self, StoreCommand.self, ProposeCommand.self,
            QueryCommand.self, RunSQLCommand.self,
            MemberCommand.self, TransferLeaderCommand.self, RaiseVersionCommand.self, SwitchLibraryCommand.self,
            SnapshotCommand.self,
            CompactCommand.self, BackupCommand.self, VerifyCommand.self, TraceCommand.self,
        ])

    @OptionGroup(title: "Global options") var global: GlobalOptions
}
