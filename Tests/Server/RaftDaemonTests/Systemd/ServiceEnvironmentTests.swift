import RaftDaemon
import Testing

@Suite("Environment variables of a service manager")
struct ServiceEnvironmentTests {
    private let whole = [
        "NOTIFY_SOCKET": "/run/systemd/notify", "WATCHDOG_USEC": "30000000", "WATCHDOG_PID": "7", "LISTEN_PID": "7",
        "LISTEN_FDS": "2", "LISTEN_FDNAMES": "peer:client",
    ]

    @Test("They are read from the environment")
    func reading() {
        let environment = ServiceEnvironment(variables: whole, process: 7)
        #expect(environment.notifySocket == "/run/systemd/notify")
        #expect(environment.watchdogInterval == 30_000_000_000)
        #expect(environment.sockets == [.init(descriptor: 3, name: "peer"), .init(descriptor: 4, name: "client")])
    }

    @Test("Variables for another process are ignored")
    func another() {
        let environment = ServiceEnvironment(variables: whole, process: 8)
        #expect(environment.watchdogInterval == nil && environment.sockets.isEmpty)
    }

    @Test(
        "Invalid variables are ignored",
        arguments: [
            [:], ["WATCHDOG_USEC": "0"], ["WATCHDOG_USEC": "soon"], ["NOTIFY_SOCKET": ""],
            ["LISTEN_PID": "7", "LISTEN_FDS": "-1"], ["LISTEN_PID": "7", "LISTEN_FDS": "99999999999"],
            ["LISTEN_FDS": "1"], ["WATCHDOG_PID": "7"],
        ])
    func nonsense(_ variables: [String: String]) {
        #expect(ServiceEnvironment(variables: variables, process: 7) == ServiceEnvironment())
    }

    @Test("There may be fewer names than sockets")
    func names() {
        let variables = ["LISTEN_PID": "7", "LISTEN_FDS": "2", "LISTEN_FDNAMES": "peer"]
        #expect(ServiceEnvironment(variables: variables, process: 7).sockets.map(\.name) == ["peer", ""])
    }
}
