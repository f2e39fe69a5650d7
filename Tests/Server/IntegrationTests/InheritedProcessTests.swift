import Foundation
import RaftProcesses
import Testing

extension RealProcesses {
    @Suite("raftctl lock ends only the processes of its command")
    struct InheritedProcessTests {
        @Test("A child of the shell that became raftctl survives the death of the guard")
        func inheritedChild() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let script = """
                sleep 600 & printf %s $! >\(cluster.path("child"))
                exec "$0" lock job --endpoint \(cluster.clientAddress(1)) -- sh -c 'kill -9 $PPID; exec sleep 600'
                """
            let shell = try ChildProcess(
                ["/bin/sh", "-c", script, programPath("raftctl")], output: cluster.path("output"))
            defer { shell.kill() }
            #expect(try await shell.waitForExit() == 128 + SIGKILL)
            let child = try #require(pid_t(contents(of: cluster.path("child"))))
            #expect(kill(child, SIGKILL) == 0)
        }
    }
}
