import RaftProof
import Testing

/// Tests `raft-check model` and `history`, with the release build in the variable `RAFT_CHECK`.
@Suite("The commands of the checkers", .enabled(if: ReleaseProgram.path != nil))
struct CheckerProcessTests {
    @Test("Without a violation, the model command exits with 0 and prints what was explored")
    func sound() throws {
        let (status, output) = try ReleaseProgram.run(
            "model --nodes 3 --root led --terms 1 --entries 1 --depth 13 --landmarks")
        #expect(status == 0)
        // Another exploration must find the same number of states.
        var options = ModelOptions(root: try #require(ModelRoot.named("led", nodes: 3)))
        options.budget = ModelBudget(terms: 1, entries: 1)
        options.depth = 13
        let here = try ModelChecker.run(options)
        #expect(output.contains("led: \(here.states) states, \(here.distinct) distinct, depth 13"), "\(output)")
        #expect(output.contains("  repair: \(here.count(of: .repair))\n"), "\(output)")
    }

    #if TestBuild
    @Test("With a violation, the model command exits with 1 and prints a shortest path to it")
    func broken() throws {
        let (status, output) = try ReleaseProgram.run("model --root stale --terms 1 --mutation compareLogsByIndex")
        #expect(status == 1)
        #expect(output.contains("violated: leader completeness"), "\(output)")
    }
    #endif

    @Test("Wrong options are refused with exit code 64 and the correct usage")
    func wrongOptions() throws {
        for (arguments, answer) in [
            ("model --nodes 4", "--nodes must be 2 or 3"), ("model --root nowhere", "one of empty, led"),
            ("model --nodes 2 --root stale", "one of empty, led, suffix"), ("model --depth 0", "must be at least 1"),
            ("model --terms 128", "at most 31"), ("model --terms 300", "--terms"), ("model --mutation x", "x"),
            ("nonsense", "nonsense"),
        ] {
            let (status, output) = try ReleaseProgram.run(arguments)
            #expect(status == 64 && output.contains(answer), "\(arguments): \(output)")
        }
    }

    @Test(
        "The history command reports its verdict in its exit code",
        arguments: [("1", 0, "linearizable: "), ("nil", 1, "not linearizable: "), ("1 2", 64, "raft-check: -:4: ")])
    func history(read: String, exitCode: Int32, start: String) throws {
        let (status, output) = try ReleaseProgram.run(
            "history -", input: "invoke 1 write x 1\nok 1 write x 1\ninvoke 2 read x\nok 2 read x \(read)")
        #expect(status == exitCode && output.hasPrefix(start), "\(output)")
    }
}
