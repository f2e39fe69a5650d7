import RaftCore
import RaftNetwork
import RaftPlatform
import RaftTracing

extension NodeSettings {
    /// Loads the certificates of this node; nil if the settings have none. The files need not be readable for commands
    /// that do not connect, so this is not a part of reading the settings.
    /// - Throws: `SettingsError` if a file cannot be used, or does not belong to this node.
    func loadCertificates(tracer: RaftTracer = .silent) throws(SettingsError) -> Certificates? {
        guard let tls else { return nil }
        do throws(TransportError) {
            let certificates = try Certificates(tls, maximumAge: .nanoseconds(tlsMaximumAge), tracer: tracer)
            try certificates.require(.member(id, cluster: cluster))
            return certificates
        } catch {
            throw settings.error(
                SettingsProblem("tls.certificate", error.message, isFileUnavailable: error.isFileUnavailable))
        }
    }

    /// Loads the certificates of the gateways that have their own, by the name of the gateway.
    func loadGatewayCertificates(
        node: Certificates?, tracer: RaftTracer
    ) throws(SettingsError) -> [String: Certificates] {
        var loaded: [String: Certificates] = [:]
        for gateway in listeningGateways {
            guard let files = gateway.tls else { continue }
            do throws(TransportError) {
                loaded[gateway.name] = try Certificates(
                    files, for: .gateway(node: node), maximumAge: .nanoseconds(tlsMaximumAge), tracer: tracer)
            } catch {
                let key = gateway.key("tls.certificate")
                throw settings.error(SettingsProblem(key, error.message, isFileUnavailable: error.isFileUnavailable))
            }
        }
        return loaded
    }

    /// Checks that this node and its gateways could use their certificates now.
    /// - Returns: A remark on each private key that could not be checked.
    @discardableResult
    func checkCertificates() throws(SettingsError) -> [SettingsHint] {
        var hints: [SettingsHint] = []
        func check(_ files: TLSFiles?, in section: String, of owner: CertifiedIdentity?) throws(SettingsError) {
            guard let files else { return }
            let isKeyAbsent = files.key.hasPrefix("/run/credentials/") && access(files.key, F_OK) != 0
            do throws(TransportError) {
                try Certificates.check(files, of: owner, withKey: !isKeyAbsent)
            } catch {
                throw settings.error(SettingsProblem("\(section).certificate", error.message))
            }
            guard isKeyAbsent else { return }
            hints.append(
                SettingsHint(
                    key: "\(section).key", isIgnored: false,
                    message: "the key was not checked, because systemd provides it only while the service runs"))
        }
        try check(tls, in: "tls", of: .member(id, cluster: cluster))
        for gateway in listeningGateways { try check(gateway.tls, in: gateway.key("tls"), of: nil) }
        return hints
    }
}

extension ValidatedSettings {
    /// Returns the files in a section such as `tls`; nil if it has none.
    /// - Parameter needsAuthorities: False if no certificate of another process is verified. The authorities may then
    ///   be left out, and are those in the certificate's own file.
    func tlsFiles(in section: String, needsAuthorities: Bool = true) throws(SettingsError) -> TLSFiles? {
        let certificate = "\(section).certificate"
        let key = "\(section).key"
        let authorities = "\(section).authorities"
        // Only the node has this setting: a gateway's authorities never certify a member.
        let members = section == "tls" && isSet("tls.members") ? "tls.members" : nil
        guard let given = [certificate, key, authorities].first(where: { isSet($0) }) ?? members else { return nil }
        func problem(_ message: String) -> SettingsError { error(SettingsProblem(given, message)) }
        let needed = [certificate, key] + (needsAuthorities ? [authorities] : [])
        if let missing = needed.first(where: { !isSet($0) }) {
            throw problem("is given, but \(missing) is not: set \(needed.joined(separator: ", ")), or none of them")
        }
        let name: String? = if let members { try text(members) } else { nil }
        if let name, let problem = CertifiedIdentity.problem(withSharedName: name) {
            throw error(SettingsProblem("tls.members", "“\(name)” \(problem)"))
        }
        #if TLS
        return TLSFiles(
            certificate: try text(certificate), key: try text(key),
            authorities: try text(isSet(authorities) ? authorities : certificate),
            revokedKeys: try list("tls.revokedKeys"), members: name)
        #else
        throw problem(
            "cannot be used, as this program was built without TLS: build it with --traits default,TLS, or install "
                + "the package, which has TLS")
        #endif
    }
}
