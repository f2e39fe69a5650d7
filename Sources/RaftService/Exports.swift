// A usual server needs all of these, so that one import and one product are enough. Each has its own documentation.
@_documentation(visibility: internal) @_exported public import RaftBackups
@_documentation(visibility: internal) @_exported public import RaftClient
@_documentation(visibility: internal) @_exported public import RaftCore
@_documentation(visibility: internal) @_exported public import RaftMembership
@_documentation(visibility: internal) @_exported public import RaftStorageLMDB
@_documentation(visibility: internal) @_exported public import RaftTracing
@_documentation(visibility: internal) @_exported public import RaftTransportUnix
@_documentation(visibility: internal) @_exported public import ServiceLifecycle
@_documentation(visibility: internal) @_exported public import UnixSignals
