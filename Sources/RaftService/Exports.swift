// A usual server needs all of these, so that one import and one product are enough.
@_exported public import RaftCore
@_exported public import RaftMembership
@_exported public import RaftStorageLMDB
@_exported public import RaftTracing
@_exported public import RaftTransportUnix
@_exported public import ServiceLifecycle
