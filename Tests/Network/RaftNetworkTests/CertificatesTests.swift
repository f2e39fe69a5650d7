import RaftCore
import RaftNetwork
import RaftTracing
import TestHelpers
import Testing

#if TLS
@Suite("The certificates of a process")
struct CertificatesTests {
    private let directory: TemporaryDirectory
    private let certificates: TestCertificates

    init() throws {
        directory = try TemporaryDirectory()
        certificates = try TestCertificates(in: directory.path, cluster: "demo", members: [1, 2])
    }

    private func files(_ name: String = "member-1", key: String? = nil, authorities: String = "authorities.pem")
        -> TLSFiles
    {
        TLSFiles(
            certificate: certificates.path("\(name).pem"), key: certificates.path("\(key ?? name).key"),
            authorities: certificates.path(authorities))
    }

    /// Returns the error of files that cannot be used.
    private func loadingError(_ files: TLSFiles) throws -> String {
        let error = #expect(throws: TransportError.self) { _ = try Certificates(files) }
        return try #require(error).message
    }

    @Test("Files that cannot be used cause an error of one line that names the file and says what to do")
    func errors() throws {
        #expect(try loadingError(files("absent")).hasSuffix("absent.pem cannot be read: No such file or directory"))
        #expect(
            try loadingError(files(key: "member-2")).contains("member-2.key is not the private key of certificate"))
        #expect(try loadingError(files(authorities: "authority.key")).contains("in line 1, but no certificate"))
        try certificates.issue("member-2", uri: "https://example.com")
        let nameless = try loadingError(files("member-2"))
        #expect(nameless.contains("member-2.pem names no owner"))
        #expect(nameless.contains("URI:raft://CLUSTER/members/1"))
    }

    @Test("Every authority of a bundle is trusted, also behind a byte order mark or indented")
    func bundle() throws {
        try certificates.issueAuthority("second")
        try certificates.issue("member-1", uri: "raft://demo/members/1", signer: "second")
        let mark = #"printf '\357\273\277'"#
        try certificates.run(
            """
            { \(mark); cat second.pem authorities.pem; } >marked.pem
            { cat authorities.pem; sed 's/^/  /' second.pem; } >indented.pem
            for file in member-1.pem member-1.key; do { \(mark); cat $file; } >new; mv new $file; done
            """)
        let owner = CertifiedIdentity.member(1, cluster: "demo")
        #expect(throws: TransportError.self) { try Certificates.check(files(), of: owner) }
        try Certificates.check(files(authorities: "marked.pem"), of: owner)
        try Certificates.check(files(authorities: "indented.pem"), of: owner)
    }

    @Test("The certificate of another node is rejected, and the error names both nodes (N3)")
    func owner() throws {
        let loaded = try Certificates(files())
        #expect(loaded.identity == .member(1, cluster: "demo"))
        try loaded.require(.member(1, cluster: "demo"))
        let error = #expect(throws: TransportError.self) { try loaded.require(.member(2, cluster: "demo")) }
        let message = try #require(error).message
        #expect(message.contains("belongs to raft://demo/members/1: use the certificate of raft://demo/members/2"))
    }

    @Test("Changed files are loaded, and invalid ones leave the old certificates in use")
    func reload() throws {
        let sink = MemorySink(capacity: 64)
        let loaded = try Certificates(files(), tracer: RaftTracer(sink: sink, level: .info))
        try loaded.require(.member(1, cluster: "demo"))
        #expect(try !loaded.reload())
        try certificates.issue("member-1", uri: "raft://demo/members/2")
        #expect(throws: TransportError.self) { try loaded.reload() }
        #expect(loaded.identity == .member(1, cluster: "demo"))
        try certificates.issue("member-1", uri: "raft://demo/members/1")
        #expect(try loaded.reload())
        #expect(try !loaded.reload())
        #expect(loaded.timeToExpiry > .seconds(19 * 365 * 86_400))
        #expect(sink.events(of: .certificatesReplaced).count == 1)
    }

    @Test("A certificate that others would reject does not replace one that works, and is reported once")
    func uselessRenewal() throws {
        let sink = MemorySink(capacity: 64)
        let loaded = try Certificates(files(), tracer: RaftTracer(sink: sink, level: .info))
        func rejection() -> String {
            for _ in 1...2 { loaded.look() }
            return sink.events(of: .certificatesRejected).last?.message ?? ""
        }
        let uri = "raft://demo/members/1"
        try certificates.issue("member-1", uri: uri, usage: "serverAuth")
        #expect(rejection().contains("which lacks the extended key usage clientAuth"))
        try certificates.issue("member-1", uri: uri, until: "20210101")
        #expect(rejection().contains("members/1, which expired on 2021-01-01"))
        try certificates.issue("member-1", uri: uri, from: "20980101")
        #expect(rejection().contains("members/1, which is not valid before 2098-01-01"))
        try certificates.issue("member-1", uri: uri, signer: "member-2")
        #expect(rejection().contains("which no authority in"))
        #expect(sink.events(of: .certificatesRejected).count == 4 && sink.events(of: .certificatesReplaced).isEmpty)
        try certificates.issue("member-1", uri: uri)
        loaded.look()
        #expect(sink.events(of: .certificatesReplaced).count == 1)
    }

    @Test(
        "The log has a warning 30, 7 and 1 days before the certificate expires",
        arguments: [(40, 0), (29, 1), (6, 1), (1, 1)])
    func expiry(days: Int, warnings: Int) throws {
        _ = try TestCertificates(in: directory.path, cluster: "demo", members: [1], days: days)
        let sink = MemorySink(capacity: 64)
        let loaded = try Certificates(files(), tracer: RaftTracer(sink: sink, level: .info))
        #expect(loaded.timeToExpiry <= .seconds(days * 86_400))
        #expect(loaded.timeToExpiry > .seconds((days - 1) * 86_400))
        let events = sink.events(of: .certificateExpiring)
        #expect(events.count == warnings)
        #expect(events.allSatisfy { $0.message.contains("expires in ") })
    }

    @Test(
        "A certificate is a problem in its last 14 days, but only in its last tenth, and until it is renewed",
        arguments: [
            ("20200101", 337, false), ("20200101", 335, true), ("20291231", 3, false), ("20291231", 2, true),
            ("20291231", -1, true),
        ])
    func expiryProblem(from start: String, hoursLeft: Int, isProblem: Bool) throws {
        let certificates = try TestCertificates(in: directory.path, cluster: "demo", members: [1])
        let uri = "raft://demo/members/1"
        try certificates.issueAuthority("root")
        var files = files()
        files.authorities = certificates.path("root.pem")
        try certificates.issue("member-1", uri: uri, from: start, until: "20300101", signer: "root")
        let now = UInt64(1_893_456_000 - hoursLeft * 3600) * 1_000_000_000
        let loaded = try Certificates(files, clock: { now })
        #expect((loaded.expiryProblem != nil) == isProblem)
        try certificates.issue("member-1", uri: uri, signer: "root")
        loaded.look()
        #expect(loaded.expiryProblem == nil)
    }
}
#else
@Suite("Certificates in a build without TLS")
struct CertificatesTests {
    @Test("The error says which build has TLS")
    func error() throws {
        let path = "\(packageDirectory)/Package.swift"
        let error = #expect(throws: TransportError.self) {
            _ = try Certificates(TLSFiles(certificate: path, key: path, authorities: path))
        }
        #expect(try #require(error).message.contains("--traits default,TLS"))
    }
}
#endif
