import ArgumentParser
import RaftClient
import RaftCore

/// The command `raftctl metrics`.
struct MetricsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "metrics", abstract: "Prints the metrics of one node, in the text format of Prometheus.",
        discussion: "The metrics come from the first endpoint. With --output json, the text is in one JSON object.",
        example: "raftctl metrics --endpoint unix:/run/raftd/2.client.sock")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws {
        let exactly = Array(try global.endpoints().prefix(1))
        let client = try global.client(for: exactly, followsLeader: false)
        let text = try await asking { () async throws(RaftError) in try await client.metricsText() }
        await client.close()
        switch global.output {
        case .text: try StandardOutput.write(text)
        case .json: try StandardOutput.write(json: ["format": "prometheus-0.0.4", "text": text])
        }
    }
}
