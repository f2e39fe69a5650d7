import Testing

@testable import RaftTracing

@Suite("Merged recordings show the leaders of each term and why they changed")
struct MergedRecordingTests {
    /// The recorder of a node, with times that the test chooses.
    private struct RecordedNode {
        let recorder: FlightRecorder
        let node: UInt64

        init(_ node: UInt64) throws {
            self.node = node
            recorder = try FlightRecorder(events: 64, cluster: "demo", node: node, clock: { 0 })
        }

        func add(_ kind: EventKind, at time: UInt64, _ fields: TraceField...) {
            recorder.record(
                kind, module: "core", message: nil, context: [], fields: fields.span, at: time * 1_000_000)
        }

        /// Returns the recording with another process id and start time.
        func recording(process: UInt32 = 1, started: UInt8 = 0) throws -> FlightRecording {
            let part = recorder.read(from: 1, maximumBytes: .max)
            var header = part.header
            header[24] = started
            for byte in 0..<4 { header[32 + byte] = UInt8(truncatingIfNeeded: process >> (8 * UInt32(byte))) }
            return try FlightRecording(header + part.slots)
        }

        func elected(_ time: UInt64, term: UInt64) { add(.leaderElected, at: time, .peer(node), .term(term)) }
        func steppedDown(_ time: UInt64, term: UInt64) { add(.roleChanged, at: time, .role("follower"), .term(term)) }
    }

    private func leaderships(_ recordings: [FlightRecording]) -> [String] {
        MergedRecording(recordings).leaderships.map { leadership in
            let end = leadership.ended.map { "\($0 / 1_000_000)" } ?? "…"
            return "\(leadership.term): \(leadership.node) \(leadership.began / 1_000_000)-\(end) \(leadership.reason)"
        }
    }

    @Test("Events are sorted by time, and an event in two recordings occurs once")
    func order() throws {
        let one = try RecordedNode(1)
        let two = try RecordedNode(2)
        one.add(.nodeStarted, at: 1)
        two.add(.nodeStarted, at: 2)
        one.add(.leaderLost, at: 3, .term(1))
        let recordings = try [one.recording(), two.recording(), one.recording()]
        let merged = MergedRecording(recordings)
        #expect(merged.entries.map(\.node) == [1, 2, 1])
        #expect(merged.entries.map(\.event.kind) == ["raft.node.started", "raft.node.started", "raft.leader.lost"])
    }

    @Test("A leadership ends by a lost quorum, a transfer or a slow disk, or lasts until the end of the recording")
    func reasons() throws {
        let one = try RecordedNode(1)
        let two = try RecordedNode(2)
        one.elected(10, term: 2)
        one.add(.quorumLost, at: 20, .term(2))
        one.steppedDown(20, term: 2)
        two.elected(30, term: 3)
        two.add(.transferStarted, at: 40, .peer(1))
        two.steppedDown(41, term: 4)
        one.elected(42, term: 4)
        one.add(.diskStalled, at: 50, .reason("a write has been pending for 900 ms"))
        one.steppedDown(50, term: 4)
        two.elected(60, term: 5)
        two.add(.commitAdvanced, at: 70, .index(9), .term(5))
        #expect(
            try leaderships([one.recording(), two.recording()]) == [
                "2: 1 10-20 it no longer reached a quorum", "3: 2 30-41 it transferred leadership to node 1",
                "4: 1 42-50 a write has been pending for 900 ms", "5: 2 60-… it leads at the end of the recording",
            ])
    }

    @Test("A leadership ends when another node sends a later term")
    func laterTerm() throws {
        let one = try RecordedNode(1)
        one.elected(10, term: 2)
        one.add(.messageReceived, at: 19, .message("HeartbeatReply"), .peer(3), .term(2), .index(1), .count(0))
        one.add(.messageReceived, at: 20, .message("VoteRequest"), .peer(2), .term(3), .index(1), .count(0))
        one.steppedDown(20, term: 3)
        #expect(try leaderships([one.recording()]) == ["2: 1 10-20 node 2 sent term 3 (VoteRequest)"])
    }

    @Test("Processes with the same id, as in containers, are distinguished by their start time")
    func container() throws {
        let one = try RecordedNode(1)
        one.elected(10, term: 2)
        let two = try RecordedNode(2)
        two.elected(30, term: 3)
        let again = try RecordedNode(1)
        again.add(.nodeStarted, at: 40)
        #expect(
            try leaderships([one.recording(), two.recording(), again.recording(started: 1)]).first
                == "2: 1 10-10 its process ended")
    }

    @Test("The end of a killed leader is shown by its next process or by another leader")
    func killed() throws {
        let one = try RecordedNode(1)
        one.elected(10, term: 2)
        one.add(.commitAdvanced, at: 15, .index(9), .term(2))
        let two = try RecordedNode(2)
        two.elected(30, term: 3)
        #expect(
            try leaderships([one.recording(), two.recording()]) == [
                "2: 1 10-15 its recording ends here; node 2 led term 3 next",
                "3: 2 30-… it leads at the end of the recording",
            ])
        let again = try RecordedNode(1)
        again.add(.nodeStarted, at: 50)
        again.elected(60, term: 4)
        two.add(.leaderLost, at: 55, .term(3))
        two.add(.nodeStopping, at: 56)
        #expect(
            try leaderships([one.recording(), two.recording(), again.recording(process: 2)]) == [
                "2: 1 10-15 its process ended", "3: 2 30-56 it was asked to stop",
                "4: 1 60-… it leads at the end of the recording",
            ])
    }

    @Test("A recorded event is formatted like a line of a sink, with its node and module")
    func lines() throws {
        let one = try RecordedNode(1)
        one.add(.messageSent, at: 1, .message("Heartbeat"), .peer(2), .term(3), .index(4), .count(0))
        let event = try #require(try one.recording().events.first)
        #expect(
            RecordingText.line(event, node: 1, as: .text)
                == "1970-01-01T00:00:00.001000Z TRACE raft.message.sent node=1 module=core message=Heartbeat peer=2 "
                + "term=3 index=4 count=0"
        )
        #expect(
            RecordingText.line(event, node: 1, as: .json) == """
                {"time":"1970-01-01T00:00:00.001000Z","level":"trace","event":"raft.message.sent","message":"",\
                "raft.node":1,"raft.module":"core","raft.message":"Heartbeat","raft.peer":2,"raft.term":3,\
                "raft.index":4,"raft.count":0}
                """)
    }
}
