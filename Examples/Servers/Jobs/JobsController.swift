import Hummingbird
import RaftGRDB

/// The HTTP interface of the queue. Every process answers every request.
struct JobsController {
    let queue: any RaftNode<GRDBMachine<JobQueue>>
    /// The time that a worker has for a job.
    var claimTime = Duration.seconds(30)

    func addRoutes(to router: Router<some RequestContext>) {
        router.add(middleware: ErrorMiddleware())
        router.put("jobs/:name") { request, context in
            let payload = String(buffer: try await request.body.collect(upTo: 64 << 10))
            _ = try await queue.propose(.enqueue(name: try context.parameters.require("name"), payload: payload))
            return HTTPResponse.Status.accepted
        }
        router.get("jobs/:name") { _, context in
            let name = try context.parameters.require("name")
            let job = try await queue.read { db in try Job.filter(Column("name") == name).fetchOne(db) }
            guard let job else { throw HTTPError(.notFound) }
            return job
        }
        router.put("jobs/:name/priority/:priority") { _, context in
            let name = try context.parameters.require("name")
            let priority = try context.parameters.require("priority", as: Int.self)
            _ = try await queue.propose(.setPriority(name: name, priority: priority))
            return HTTPResponse.Status.ok
        }
        router.post("claims") { request, _ in
            let seconds = request.uri.queryParameters.get("wait", as: Int.self) ?? 0
            return try await claim(waiting: .seconds(min(max(seconds, 0), 60)))
        }
        router.put("jobs/:name/done/:attempt") { _, context in
            let name = try context.parameters.require("name")
            let attempt = try context.parameters.require("attempt", as: Int.self)
            _ = try await queue.propose(.complete(name: name, attempt: attempt))
            return HTTPResponse.Status.ok
        }
    }

    /// Claims the next job, or waits for one. A worker that waits writes nothing to the log.
    func claim(waiting limit: Duration) async throws -> Job? {
        let end = ContinuousClock.now + limit
        while true {
            let outputs = queue.outputs  // before the read, so that no job falls between the two
            let isEmpty = try await queue.read { db in try Job.waiting.isEmpty(db) }
            if !isEmpty, case .claimed(let job) = try await queue.propose(.claim(for: claimTime)) { return job }
            guard await jobsMayWait(after: outputs, until: end) else { return nil }
        }
    }

    /// Returns true when a job may have arrived, and false at `end` or at a shutdown.
    private func jobsMayWait(after outputs: RaftOutputs<JobQueue.Output>, until end: ContinuousClock.Instant) async
        -> Bool
    {
        await withTaskGroup { group in
            group.addTask {
                for await event in outputs {
                    if case .output(let output, _) = event, output != .jobsWait { continue }
                    return ContinuousClock.now < end
                }
                return false
            }
            group.addTask {
                try? await Task.sleep(until: end)
                return false
            }
            defer { group.cancelAll() }
            return await group.next() ?? false
        }
    }
}

extension Job: ResponseEncodable {}

/// Tells a client whether its request was refused, was not carried out, or may have been.
struct ErrorMiddleware<Context: RequestContext>: RouterMiddleware {
    func handle(
        _ request: Request, context: Context, next: (Request, Context) async throws -> Response
    ) async throws -> Response {
        do { return try await next(request, context) } catch let error as RaftError {
            switch error.refusal(as: JobError.self) {
            case .noSuchJob: throw HTTPError(.notFound)
            case .claimEnded: throw HTTPError(.conflict)
            case nil:
                let isRejected = error.outcome == .rejected
                throw HTTPError(isRejected ? .serviceUnavailable : .gatewayTimeout, message: error.message)
            }
        }
    }
}
