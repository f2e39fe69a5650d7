// Each way in which the core, a plugin or a gateway records an event or a span. scripts/check-trace-levels.sh looks for
// these texts in the program. Each has at least 16 bytes, because the compiler stores shorter ones in instructions.
import RaftTracing

let tracer = RaftTracer.default
let kind = EventKind.nodeStarted
let count = CommandLine.arguments.count

tracer.trace(kind, "probe of trace: an event \(count)", fields: [TraceField]())
tracer.debug(kind, "probe of debug: an event \(count)")
tracer.info(kind, "probe of info: an event \(count)", fields: [TraceField("probe of info: a field", .string(""))])
tracer.notice(kind, "probe of notice: an event \(count)")
tracer.warning(kind, "probe of warning: an event \(count)")
tracer.error(kind, "probe of error: an event \(count)")
tracer.critical(kind, "probe of critical: an event \(count)")

// The core's overload for the steps of a write, whose fields need no allocation.
tracer.trace(kind, "probe of trace: a step \(count)", fields: [TraceField("probe of trace: a field", .string(""))])

// These remain as long as any level does. Gateways guard their spans as the last one does.
tracer.event(kind, "probe of critical: an event of any level \(count)")
tracer.withSpan("probe of critical: a span") { print(count) }
if RaftTracer.isCompiledIn(.critical) {
    print("probe of critical: guarded code")
}
