// A client of the store needs both, so that one import and one product are enough. Each has its own documentation.
@_documentation(visibility: internal) @_exported public import RaftClient
@_documentation(visibility: internal) @_exported public import RaftCore
