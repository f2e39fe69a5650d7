import RaftClient
import RaftMembership
import Testing

@testable import RaftDaemon

@Suite("How a daemon finds out how it runs")
struct DeploymentTests {
    private func found(_ variables: [String: String], in cgroups: String = "0::/\n") -> Deployment {
        Deployment(of: 1, variables: variables, process: 7, cgroups: cgroups)
    }

    @Test("A service knows its unit, and a process in the terminal of a service is not that service")
    func systemd() {
        let system = "0::/system.slice/system-notes.slice/notes@1.service\n"
        let user = "2:pids:/user.slice/user@9.service\n1:name=systemd:/user.slice/user@9.service/notes.service\n"
        #expect(found(["NOTIFY_SOCKET": "/run/n"], in: system) == Deployment(of: 1, .systemd, name: "notes@1"))
        #expect(found(["SYSTEMD_EXEC_PID": "7"], in: user) == Deployment(of: 1, .systemdUser, name: "notes"))
        #expect(found(["SYSTEMD_EXEC_PID": "7"]) == Deployment(of: 1, .systemd))
        #expect(found(["SYSTEMD_EXEC_PID": "6", "INVOCATION_ID": "a"], in: system) == Deployment(of: 1, .terminal))
    }

    @Test("A pod knows its name and its namespace")
    func kubernetes() {
        let pod = found(["KUBERNETES_SERVICE_HOST": "10.0.0.1", "HOSTNAME": "raft-1", "NAMESPACE": "shop"])
        #expect(pod.manager == .kubernetes && pod.name == "raft-1" && pod.namespace == "shop")
        #expect(found(["KUBERNETES_SERVICE_HOST": "10.0.0.1", "HOSTNAME": "shell-x7k"]).name == nil)
        #expect(found(["HOSTNAME": "raft-1"]) == Deployment(of: 1, .terminal))
    }

    @Test("The link to a page never leads to another host's loopback")
    func page() {
        func link(_ listening: String..., member: String = "tcp:a.example:1", hasTLS: Bool = false) -> String? {
            AdvertisedAddresses.page(listening: listening, members: [member], hasTLS: hasTLS)
        }
        #expect(link("tcp:127.0.0.1:8", "tcp:0.0.0.0:9", hasTLS: true) == "https://a.example:9/")
        #expect(link("unix:/m", "tcp:[::1]:9", member: "unix:/1") == "http://[::1]:9/")
        #expect(link("unix:/m", "tcp:127.0.0.1:9") == nil)
    }
}
