import RaftCore
import RaftSimulation

/// The actor of the guide "Simulating". `ActorTests` runs it with a plan that needs package access.
private func act<Machine: StateMachine>(in world: SimulatedWorld<Machine>)
where Machine.Command == Int, Machine.Query == Bool, Machine.Answer == Int {
    var streamed: [Int] = []
    var own = 0
    let actor = world.makeActor()
    _ = actor.stream(true) { streamed.append((try? $0.get()) ?? -1) }
    func propose() {
        actor.propose(1000) { result in
            if case .success = result { own += 1 }
            if !world.isEnding { actor.after(.milliseconds(200), propose) }
        }
    }
    propose()
}
