/// Observes an engine step by step, so that a simulation sees more than messages and disks show.
package protocol EngineProbe: AnyObject {
    /// Called before the first step.
    func created(with arguments: EngineArguments)
    /// Called after the engine has processed an input and before its effects are carried out.
    func stepped(_ engine: RaftEngine, _ input: Input)
    /// Called before the engine's changes are written, as a whole (rule L7).
    func willPersist(_ batch: StorageBatch)
    /// Called when the driver learns of a change of the library, before it acts on it (rule C17).
    func libraryChanged(to use: LibraryUse?)
}
