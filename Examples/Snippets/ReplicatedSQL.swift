#if SQLite
import RaftClient
import RaftCore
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

private func withdraw(on node: any RaftNode<SQLiteMachine>) async throws {
    try await ReplicatedConnection(to: node).transaction { connection in
        let rows = try await connection.execute("SELECT balance FROM account WHERE id = 1").rows
        guard case .integer(let balance) = rows.first?.first, balance >= 10 else { return }
        try await connection.execute("UPDATE account SET balance = balance - 10 WHERE id = 1")
    }
}
#endif
