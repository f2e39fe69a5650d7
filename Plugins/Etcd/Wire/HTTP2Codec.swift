#if Etcd
import CNghttp2

/// The state that libnghttp2 keeps for one connection: streams, windows, tables of HPACK, and queued frames.
///
/// The library calls the transport only during ``receive(_:for:)`` and ``nextFrame(for:)``. The transport may queue
/// frames then, but must not call these two again. The library has no pointer to a call, only the id of its stream.
final class HTTP2Codec {
    /// The bytes that a client may send to a stream that takes no requests at the moment.
    static var streamWindow: Int { 512 << 10 }
    /// The size of the headers of a request, each with 32 bytes more.
    static var headerBytes: Int { 16 << 10 }
    /// The window of the connection never stops a client: one stream must not delay the others.
    private static var connectionWindow: Int32 { 1 << 30 }

    private let handle: OpaquePointer
    private let grpcHeaders = [nghttp2_nv(":status", "200"), nghttp2_nv("content-type", "application/grpc")]
    private var isInLibrary = false
    /// Whether the library has returned an error. It may only be freed then, so all functions do nothing.
    private(set) var hasFailed = false

    /// Queues the settings of the server. Throws if there is no memory.
    init(_ limits: Limits) throws(EtcdError) {
        var callbacks: OpaquePointer?
        var options: OpaquePointer?
        var created: OpaquePointer?
        defer {
            nghttp2_session_callbacks_del(callbacks)
            nghttp2_option_del(options)
        }
        guard nghttp2_session_callbacks_new(&callbacks) == 0, nghttp2_option_new(&options) == 0 else {
            throw .tooManyRequests
        }
        Self.fill(callbacks)
        nghttp2_option_set_no_auto_window_update(options, 1)
        // These checks of headers protect the servers behind a proxy. Here no header is passed on.
        nghttp2_option_set_no_http_messaging(options, 1)
        nghttp2_option_set_max_outbound_ack(options, limits.queuedFrames)
        // `FloodGuard` limits resets. The library would allow 33 in a second, and any number after a GOAWAY.
        nghttp2_option_set_stream_reset_rate_limit(options, 1 << 32, 1 << 32)
        raft_nghttp2_limit_ignored_frames(options, 100_000)
        guard nghttp2_session_server_new2(&created, callbacks, nil, options) == 0, let created else {
            throw .tooManyRequests
        }
        handle = created

        let settings = [
            (NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, limits.callsOfConnection),
            (NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, Self.streamWindow),
            (NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, Self.headerBytes),
            // Otherwise the library keeps a tree of streams, also of closed ones, which a client can rebuild.
            (NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1),
        ].map { nghttp2_settings_entry(settings_id: Int32($0.0.rawValue), value: UInt32($0.1)) }
        check(nghttp2_submit_settings(handle, 0, settings, settings.count))
        check(nghttp2_session_set_local_window_size(handle, 0, 0, Self.connectionWindow))
    }

    deinit { nghttp2_session_del(handle) }

    private func check(_ result: @autoclosure () -> Int32) {
        if !hasFailed, result() < 0 { hasFailed = true }
    }

    /// The number of frames other than DATA that wait for the socket.
    var queuedFrames: Int { hasFailed ? 0 : nghttp2_session_get_outbound_queue_size(handle) }
    var wantsWrite: Bool { !hasFailed && nghttp2_session_want_write(handle) != 0 }
    /// Whether a GOAWAY has closed the connection: with an error, or after its last stream.
    var hasEnded: Bool { !hasFailed && nghttp2_session_want_read(handle) == 0 && !wantsWrite }

    func isClientSending(on stream: Int32) -> Bool {
        !hasFailed && nghttp2_session_get_stream_remote_close(handle, stream) == 0
    }

    // MARK: Bytes and callbacks

    func receive(_ bytes: UnsafeRawBufferPointer, for transport: HTTP2Transport) {
        _ = run(for: transport) { nghttp2_session_mem_recv(handle, bytes.baseAddress, bytes.count) }
    }

    /// Returns the next frame to send, which is valid until the next use of the codec.
    func nextFrame(for transport: HTTP2Transport) -> UnsafeRawBufferPointer? {
        var start: UnsafePointer<UInt8>?
        let count = run(for: transport) { nghttp2_session_mem_send(handle, &start) }
        return count > 0 ? UnsafeRawBufferPointer(start: start, count: count) : nil
    }

    private func run(for transport: HTTP2Transport, _ body: () -> Int) -> Int {
        precondition(!isInLibrary, "a callback of libnghttp2 must not read from its channel or flush it")
        guard !hasFailed else { return 0 }
        isInLibrary = true
        nghttp2_session_set_user_data(handle, Unmanaged.passUnretained(transport).toOpaque())
        let result = withExtendedLifetime(transport, body)
        isInLibrary = false
        if result < 0 { hasFailed = true }
        return result
    }

    private static func fill(_ callbacks: OpaquePointer?) {
        nghttp2_session_callbacks_set_on_begin_frame_callback(callbacks) { _, header, owner in
            guard let header else { return 0 }
            return transport(owner).admitFrame(header.pointee) ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE.rawValue
        }
        nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks) { _, _, owner in
            transport(owner).beginHeaders()
            return 0
        }
        nghttp2_session_callbacks_set_on_header_callback(callbacks) { _, _, name, nameCount, value, count, _, owner in
            transport(owner).admitHeader(.init(start: name, count: nameCount), .init(start: value, count: count))
                ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE.rawValue
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks) { _, _, stream, start, count, owner in
            transport(owner).handleData(.init(start: start, count: count), on: stream)
            return 0
        }
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks) { _, frame, owner in
            if let frame { transport(owner).handleFrame(frame.pointee.hd) }
            return 0
        }
        nghttp2_session_callbacks_set_on_frame_send_callback(callbacks) { _, frame, owner in
            if let frame { transport(owner).handleSentFrame(frame.pointee.hd) }
            return 0
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks) { _, stream, code, owner in
            transport(owner).handleClose(of: stream, isError: code != 0)
            return 0
        }
    }

    private static var body: nghttp2_data_provider {
        nghttp2_data_provider(source: nghttp2_data_source()) { _, stream, start, count, flags, _, owner in
            guard let flags else { return Int(NGHTTP2_ERR_CALLBACK_FAILURE.rawValue) }
            return transport(owner).copyBody(of: stream, to: .init(start: start, count: count), flags: &flags.pointee)
        }
    }

    // MARK: Queueing frames

    /// Queues the headers of a reply, by default those of gRPC. The transport is then asked for the body.
    func beginReply(on stream: Int32, headers: [(String, String)]?) {
        // Streams are served round robin. By default an old stream would send all that it has before a newer one sends
        // anything.
        var priority = nghttp2_extpri(urgency: UInt32(NGHTTP2_EXTPRI_DEFAULT_URGENCY), inc: 1)
        check(nghttp2_session_change_extpri_stream_priority(handle, stream, &priority, 1))
        var body = Self.body
        func submit(_ fields: [nghttp2_nv]) {
            check(nghttp2_submit_response(handle, stream, fields, fields.count, &body))
        }
        if let headers { Self.withFields(headers, submit) } else { submit(grpcHeaders) }
    }

    /// Asks the transport for more of a body, after it has given all that it had.
    func continueReply(on stream: Int32) {
        var body = Self.body
        check(nghttp2_submit_data(handle, UInt8(NGHTTP2_FLAG_END_STREAM.rawValue), stream, &body))
    }

    /// Closes a stream with headers, by default those of gRPC for a success.
    func endReply(on stream: Int32, trailers: [(String, String)]?) {
        guard let trailers else {
            var success = nghttp2_nv("grpc-status", "0")
            return check(nghttp2_submit_trailer(handle, stream, &success, 1))
        }
        Self.withFields(trailers) { fields in check(nghttp2_submit_trailer(handle, stream, fields, fields.count)) }
    }

    func widenWindow(by bytes: Int) { check(nghttp2_session_consume_connection(handle, bytes)) }
    func widenWindow(of stream: Int32, by bytes: Int) { check(nghttp2_session_consume_stream(handle, stream, bytes)) }
    func reset(_ stream: Int32) { check(nghttp2_submit_rst_stream(handle, 0, stream, 0)) }
    func ping() { check(nghttp2_submit_ping(handle, 0, nil)) }
    /// Queues a GOAWAY that still admits the streams which are on their way.
    func announceShutdown() { check(nghttp2_submit_shutdown_notice(handle)) }
    func goAway(after stream: Int32) { check(nghttp2_submit_goaway(handle, 0, stream, 0, nil, 0)) }

    /// Lends headers in the form of the library, which copies them.
    private static func withFields(_ headers: [(String, String)], _ body: ([nghttp2_nv]) -> Void) {
        var bytes = headers.flatMap { ($0.0 + $0.1).utf8 }
        bytes.withUnsafeMutableBufferPointer { bytes in
            guard var next = bytes.baseAddress else { return }
            let fields = headers.map { name, value in
                defer { next += name.utf8.count + value.utf8.count }
                return nghttp2_nv(
                    name: next, value: next + name.utf8.count, namelen: name.utf8.count, valuelen: value.utf8.count,
                    flags: 0)
            }
            body(fields)
        }
    }
}

private func transport(_ owner: UnsafeMutableRawPointer?) -> HTTP2Transport {
    guard let owner else { preconditionFailure("the codec sets the transport before it runs the library") }
    return Unmanaged.fromOpaque(owner).takeUnretainedValue()
}

extension nghttp2_nv {
    /// Creates a header that the library need not copy.
    fileprivate init(_ name: StaticString, _ value: StaticString) {
        self.init(
            name: .init(mutating: name.utf8Start), value: .init(mutating: value.utf8Start),
            namelen: name.utf8CodeUnitCount, valuelen: value.utf8CodeUnitCount,
            flags: UInt8(NGHTTP2_NV_FLAG_NO_COPY_NAME.rawValue | NGHTTP2_NV_FLAG_NO_COPY_VALUE.rawValue))
    }
}

extension nghttp2_frame_hd {
    var kind: nghttp2_frame_type { nghttp2_frame_type(UInt32(type)) }
    var endsStream: Bool { (kind == NGHTTP2_DATA || kind == NGHTTP2_HEADERS) && has(NGHTTP2_FLAG_END_STREAM) }

    func has(_ flag: nghttp2_flag) -> Bool { UInt32(flags) & flag.rawValue != 0 }
}
#endif
