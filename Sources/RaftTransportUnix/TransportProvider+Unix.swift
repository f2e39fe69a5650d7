public import RaftCore
import RaftNetwork

extension TransportProvider {
    /// Unix domain sockets and TCP, as in `.unix(listeningOn: "unix:counter/1.sock")`.
    public static func unix(listeningOn addresses: String...) -> TransportProvider {
        unix(listeningOn: addresses)
    }

    /// TCP with mutual TLS, as in `.tcp(listeningOn: "tcp:0.0.0.0:7101", tls: files)`. Needs the trait `TLS`.
    ///
    /// For other options, or for plaintext TCP, use ``unix(listeningOn:options:)``.
    /// - Parameters:
    ///   - addresses: The addresses on which this node listens.
    ///   - tls: The files with the certificate of this node's id, or with the one that all members share.
    public static func tcp(listeningOn addresses: String..., tls: TLSFiles) -> TransportProvider {
        var options = UnixTransportOptions()
        options.tls = tls
        return unix(listeningOn: addresses, options: options)
    }

    /// Unix domain sockets and TCP, with options.
    /// - Parameter addresses: Where other members reach this node. `RaftAddress` says how they are written. An invalid
    ///   one is reported when the node starts.
    public static func unix(
        listeningOn addresses: [String], options: UnixTransportOptions = UnixTransportOptions()
    ) -> TransportProvider {
        TransportProvider { context in
            var options = options
            if let files = options.tls, options.certificates == nil, !options.allowInsecureTCP {
                options.certificates = try Certificates(files, tracer: context.tracer)
            }
            let environment = try EventLoopEnvironment.make(for: context)
            let transport = ChannelTransport(
                context: context, listeningOn: addresses, options: options, environment: environment)
            return (transport, environment)
        }
    }
}

extension ChannelTransport {
    /// A transport over Unix domain sockets and TCP.
    package convenience init(
        context: TransportContext, listeningOn addresses: [String], options: UnixTransportOptions,
        environment: EventLoopEnvironment
    ) {
        let answers = EventLoopQueue(eventLoop: environment.eventLoop, owning: nil)
        self.init(
            context: context, provider: SocketChannels(options: options, tracer: context.tracer, queue: answers),
            listeningOn: addresses, options: options.connections, environment: environment, answers: answers)
    }
}
