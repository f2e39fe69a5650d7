import ArgumentParser
import RaftCore

/// The options `--consistency` and `--at-most`.
struct FreshnessOptions: ParsableArguments {
    @Option(
        name: .customLong("consistency"),
        help: "How recent the data must be: linearizable, lease, follower or stale.")
    var name = ConsistencyArgument(.linearizable)

    @Option(
        help: ArgumentHelp(
            "With stale: the maximum age of the data, such as 500ms or 2s. (default: any age)",
            valueName: "time"))
    var atMost: TimeArgument?

    func validate() throws {
        guard atMost == nil || name.guarantee == .stale else {
            throw ValidationError("--at-most needs --consistency stale")
        }
    }

    var guarantee: ReadGuarantee { atMost.map { .stale(atMost: $0.duration) } ?? name.guarantee }
}
