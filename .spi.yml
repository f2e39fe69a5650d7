# For the Swift Package Index. These modules build without liblmdb and libsystemd, which its image may lack. `make docs` builds
# the documentation of all modules.
version: 1
builder:
  configs:
    - platform: linux
      target: RaftCore
      documentation_targets:
        [RaftCore, RaftMembership, RaftCoding, RaftClient, RaftBackups, RaftKeyValue, RaftFiles, RaftMemory,
        RaftTracing, RaftTesting, RaftSimulation]
