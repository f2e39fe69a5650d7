import Foundation
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Files of the settings that are not there when a node starts", .slow)
    struct LateFileTests {
        private func raftd(_ command: String, of cluster: ProcessCluster, _ settings: [String]) async throws -> Ran {
            let options = (settings + ["tracing.level=critical"]).flatMap { ["--set", $0] }
            return try await Ran.program("raftd", [command, "--config", cluster.path("1.yaml")] + options)
        }

        /// Checks that `run` exits with a code after which systemd retries, and that `check` rejects the settings.
        private func expectRetry(for file: String, of cluster: ProcessCluster, _ settings: [String]) async throws {
            for (command, code) in [("run", 1), ("check", 64)] as [(String, Int32)] {
                let ran = try await raftd(command, of: cluster, settings)
                #expect(ran.code == code, "\(command): \(ran)")
                #expect(ran.complains(of: file), "\(command): \(ran)")
            }
        }

        @Test("A missing file of the span exporter is no final failure")
        func headers() async throws {
            let settings = ["tracing.spans=otlp", "tracing.sampleOneIn=1", "tracing.otlp.headersFile=late"]
            try await expectRetry(for: "late", of: ProcessCluster.make(size: 1), settings)
        }

        #if SQLite
        @Test("A missing file of tokens is no final failure")
        func tokens() async throws {
            let cluster = try ProcessCluster.make(size: 1)
            let gateway = ["listen=unix:hrana.sock", "defaultRole=none", "tokens=late"].map { "gateways.hrana.\($0)" }
            try await expectRetry(for: "late", of: cluster, ["machine.module=sql"] + gateway)
        }
        #endif

        #if TLS
        private static func settings(of certificates: TestCertificates, member: Int = 1) -> [String] {
            ["certificate": "member-\(member).pem", "key": "member-\(member).key", "authorities": "authorities.pem"]
                .map { "tls.\($0)=\(certificates.path($1))" }
        }

        @Test(
            "A missing or empty file of the node's certificate is no final failure",
            arguments: ["member-1.pem", "member-1.key", "authorities.pem"])
        func certificate(file: String) async throws {
            let cluster = try ProcessCluster.make(size: 1)
            let certificates = try TestCertificates(in: cluster.path("tls"), members: [1])
            try #require(truncate(certificates.path(file), 0) == 0)
            try await expectRetry(for: file, of: cluster, Self.settings(of: certificates))
            try #require(unlink(certificates.path(file)) == 0)
            try await expectRetry(for: file, of: cluster, Self.settings(of: certificates))
        }

        @Test("The certificate of another node is a mistake in the settings")
        func wrongCertificate() async throws {
            let cluster = try ProcessCluster.make(size: 1)
            let certificates = try TestCertificates(in: cluster.path("tls"), members: [1, 2])
            #expect(try await raftd("run", of: cluster, Self.settings(of: certificates, member: 2)).code == 64)
        }
        #endif

        #if TLS && SQLite
        @Test("A missing certificate of a gateway is no final failure")
        func gatewayCertificate() async throws {
            let gateway = ["listen=tcp:127.0.0.1:1"] + ["certificate", "key", "authorities"].map { "tls.\($0)=late" }
            let settings = ["machine.module=sql"] + gateway.map { "gateways.hrana.\($0)" }
            try await expectRetry(for: "late", of: ProcessCluster.make(size: 1), settings)
        }
        #endif
    }
}
