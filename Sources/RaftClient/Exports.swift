// Replies carry the members' reports, so each module that uses the client needs these types. None of them is public.
@_documentation(visibility: internal) @_exported public import RaftSupervisor
