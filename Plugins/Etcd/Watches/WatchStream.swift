#if Etcd
import FoundationEssentials
import NIOCore
import RaftKeyValue
import SwiftProtobuf

/// A call of Watch, which carries many watches.
final class WatchStream: CallHandler, WatchReceiver {
    private let call: Call
    private let server: EtcdServer
    private let group: WatchGroup
    private var watchers: [Int64: Watcher] = [:]
    private var nextID: Int64 = 0
    /// The requests that wait for a state which was read after they came, so that it has all that the client has
    /// seen.
    private var requests: [(request: PBWatch, copyNumber: Int, bytes: Int)] = []
    private var requestBytes = 0
    /// The number of the first requests that have waited for a linearizable read.
    private var confirmedCount = 0
    private var isConfirming = false
    private var progressRequests = 0
    private var lastProgress: NIODeadline

    init(_ call: Call, in server: EtcdServer) {
        self.call = call
        self.server = server
        lastProgress = server.loop.now
        group = WatchGroup(of: call, in: server.watches)
        group.open(for: self)
    }

    // MARK: Requests

    var takesRequests: Bool { requestBytes < 64 << 10 }
    var heldBytes: Int { requestBytes }
    /// Each filter takes more memory when it is decoded. No valid request is as long as this.
    var longestRequest: Int { 3 * KeyValueLimits.keyBytes }

    func receive(_ bytes: [UInt8]) throws {
        var request: PBWatch = try call.decode(bytes)
        if case .createRequest(let create)? = request.request, create.filters.count > 2 {
            request.createRequest.filters = [.noput, .nodelete].filter(create.filters.contains)
        }
        requests.append((request, server.watches.copyNumber, 256 + bytes.count))
        requestBytes += 256 + bytes.count
        group.askForState()
    }

    func resumeReplies() {
        if call.hasCapacity, group.isBehind || !requests.isEmpty || progressRequests > 0 { group.askForState() }
    }

    func callEnded() {
        group.close()
        watchers = [:]
    }

    func handleState(_ machine: KeyValueMachine) {
        let number = server.watches.copyNumber
        let wasConfirming = isConfirming
        var count = 0
        for (request, copyNumber, bytes) in requests {
            guard copyNumber < number, call.hasCapacity, !isConfirming else { break }
            var refusal: EtcdError?
            if case .createRequest(let create)? = request.request {
                refusal = server.batches.callers.rejection(of: call, needing: .read(create.span), in: machine)
                // This member may not know the token or the right yet. A token that it knows was replaced by now.
                isConfirming = count >= confirmedCount && (refusal != nil || call.caller.hasToken)
                if isConfirming { break }
            }
            count += 1
            requestBytes -= bytes
            switch request.request {
            case .createRequest(let request)?: create(request, unless: refusal, at: machine.revision)
            case .cancelRequest(let request)?: cancel(request.watchID, at: machine.revision)
            case .progressRequest?: if !watchers.isEmpty { progressRequests = min(progressRequests + 1, 1000) }
            case nil: break
            }
        }
        requests.removeFirst(count)
        confirmedCount = max(0, confirmedCount - count)
        if isConfirming, !wasConfirming { confirmRequests() }
        if count > 0 { call.resume() }
        if !requests.isEmpty, call.hasCapacity, !isConfirming { group.askForState() }
        answerProgressRequests(at: machine.revision)
    }

    /// Lets the waiting requests go on with a state that has all that was committed before they came.
    private func confirmRequests() {
        let count = requests.count
        server.batches.copyState(linearizable: true, needing: nil, for: call) { [self] result in
            if case .failure(let error) = result { call.fail(error) }
            guard !call.hasEnded else { return }
            requests[0].copyNumber = server.watches.copyNumber
            confirmedCount = count
            isConfirming = false
            group.askForState()
        }
    }

    private func create(_ request: PBWatchCreate, unless refusal: EtcdError?, at revision: Revision) {
        var watch = WatchRequest(
            request.span, from: request.startRevision == 0 ? revision + 1 : request.startRevision,
            withPrevious: request.prevKv, reportsProgress: request.progressNotify)
        if request.filters.contains(.noput) { watch.omitting.insert(.put) }
        if request.filters.contains(.nodelete) { watch.omitting.insert(.delete) }
        let watcher = Watcher(watch, in: group)
        watcher.allowsFragments = request.fragment
        var reply = reply(to: -1, at: revision)
        reply.created = true
        if let refusal { call.recordIfDenied(refusal) }
        if let reason = refusal?.cancelReason ?? admit(watcher, id: request.watchID) {
            reply.canceled = true
            reply.cancelReason = reason
            return call.send(reply)
        }
        watcher.id = request.watchID
        if watcher.id == 0 {
            while watchers[nextID] != nil { nextID += 1 }
            watcher.id = nextID
            nextID += 1
        }
        watchers[watcher.id] = watcher
        reply.watchID = watcher.id
        call.send(reply)
    }

    /// Adds a watcher to the group, or returns the reason against it.
    private func admit(_ watcher: Watcher, id: Int64) -> String? {
        if watcher.start < 0 { return EtcdError.compacted.message }
        if watcher.request.span.isEmpty { return "mvcc: watcher range is empty" }
        if id != 0, watchers[id] != nil { return "mvcc: duplicate watch ID provided on the WatchStream" }
        do { try group.add(watcher) } catch { return error.message }
        return nil
    }

    private func cancel(_ id: Int64, at revision: Revision, compacted: Revision = 0, reason: String = "") {
        guard let watcher = watchers.removeValue(forKey: id) else { return }
        group.remove(watcher)
        var reply = reply(to: id, at: revision)
        reply.canceled = true
        reply.compactRevision = compacted
        reply.cancelReason = reason
        call.send(reply)
    }

    // MARK: Events

    func handleEvents(
        _ events: [KeyValueEvent], through revision: Revision, for watcher: Watcher, in machine: KeyValueMachine
    ) {
        watcher.hadEvents = true
        watcher.lastEventRevision = events.last?.revision ?? watcher.lastEventRevision
        let list = server.watches.list(of: events)
        if call.format == .grpc, !watcher.allowsFragments {
            return call.send(encoded: list.frame(for: watcher.id, at: revision, with: server.node.header))
        }
        var reply = reply(to: watcher.id, at: revision)
        guard watcher.allowsFragments else {
            reply.events = list.messages
            return call.send(reply)
        }
        var size = 0
        for event in list.messages {
            // The numbers and lengths of an event take less than 128 bytes, and so does the rest of a reply.
            let added =
                128 + event.kv.key.count + event.kv.value.count + event.prevKv.key.count + event.prevKv.value.count
            if size > 0, size + added + 128 > machine.status.limits.requestBytes {
                reply.fragment = true
                call.send(reply)
                reply.events = []
                reply.fragment = false
                size = 0
            }
            reply.events.append(event)
            size += added
        }
        call.send(reply)
    }

    func handleLoss(of watcher: Watcher, before revision: Revision, in machine: KeyValueMachine) {
        cancel(watcher.id, at: machine.revision, compacted: revision)
    }

    func handleRefusal(_ error: EtcdError, of watcher: Watcher, at revision: Revision) {
        call.recordIfDenied(error)
        guard error == .invalidToken else { return cancel(watcher.id, at: revision, reason: error.cancelReason) }
        // All watches of the stream have this token, and a client that still has a valid password should resume them.
        connectionWillClose()
        call.fail(EtcdError.tokenOfWatchRevoked)
    }

    // MARK: Progress

    // A reply without events promises that every event up to its revision was sent before it. Clients resume after
    // that revision, so the store's revision never goes to a watch that is behind or that starts later.

    private func answerProgressRequests(at revision: Revision) {
        guard progressRequests > 0, !group.isBehind, call.hasCapacity else { return }
        let count = exchange(&progressRequests, with: 0)
        guard !watchers.isEmpty, watchers.values.allSatisfy({ $0.start <= revision + 1 }) else { return }
        for _ in 0..<count { call.send(reply(to: -1, at: revision)) }
    }

    func tick(at now: NIODeadline) {
        guard now - lastProgress >= TimeAmount(server.options.progressInterval), call.hasCapacity else { return }
        lastProgress = now
        for watcher in watchers.values where watcher.request.reportsProgress {
            let isQuiet = !exchange(&watcher.hadEvents, with: false)
            guard isQuiet, let progress = server.watches.progress(of: watcher), progress.isCurrent else { continue }
            call.send(reply(to: watcher.id, at: progress.revision))
        }
    }

    /// Tells each watch how far it has come, so that a quiet one does not resume at a revision that is compacted.
    func connectionWillClose() {
        for watcher in watchers.values {
            guard let revision = server.watches.progress(of: watcher)?.revision else { continue }
            // Some releases of etcd's Go client resume at this revision, not after it, and would repeat its events.
            guard revision >= watcher.start, revision > watcher.lastEventRevision else { continue }
            call.send(reply(to: watcher.id, at: revision))
        }
    }

    private func reply(to id: Int64, at revision: Revision) -> PBWatchReply {
        var reply = PBWatchReply()
        reply.header = server.node.header.at(revision)
        reply.watchID = id
        return reply
    }
}

extension PBWatchCreate {
    fileprivate var span: KeySpan { KeySpan(key: key.isEmpty ? [0] : key.array, rangeEnd: rangeEnd.array) }
}

/// The events of a reply. They are translated and encoded once, however many watchers get them.
final class EventList {
    let events: [KeyValueEvent]
    private(set) lazy var messages = events.map(PBEvent.init)
    private lazy var protobuf = ReplyWriter.encode { $0.write(events) }

    init(_ events: [KeyValueEvent]) { self.events = events }

    /// Returns a message of gRPC with these events.
    func frame(for watchID: Int64, at revision: Revision, with header: PBHeader) -> ByteBuffer {
        protobuf.withUnsafeReadableBytes { events in
            ReplyWriter.frame {
                $0.write(encoded: events)
                $0.write(2, number: watchID)
                $0.write(header, at: revision)
            }
        }
    }
}
#endif
