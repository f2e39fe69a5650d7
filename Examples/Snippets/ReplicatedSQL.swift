#if SQLite
import RaftClient
import RaftSQLite

private func transfer(with client: RaftClient) async throws {
    let database = client.machine(SQLiteMachine.self)
    try await database.execute([
        SQLStatement("UPDATE account SET balance = balance - ? WHERE id = ?", [10, 1]),
        SQLStatement("UPDATE account SET balance = balance + ? WHERE id = ?", [10, 2]),
    ])
    let rows = try await database.query("SELECT id, balance FROM account").rows
    print(rows)
}
#endif
