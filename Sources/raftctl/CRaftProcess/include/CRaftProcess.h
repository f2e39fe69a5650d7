#ifndef C_RAFT_PROCESS_H
#define C_RAFT_PROCESS_H

// The system calls of `raftctl lock` that Swift cannot make.

#include <sys/types.h>

/// Makes this process the parent of each descendant that loses its own. Returns 0, or -1 and sets `errno`.
int raft_adopt_orphans(void);

/// Sets the name that `ps` shows and `pkill` matches.
void raft_set_process_name(const char *name);

/// Returns a descriptor that can be read when a child has exited, or -1. All threads must block SIGCHLD.
int raft_open_child_signals(void);

/// Starts a program from `PATH` in the process group `group`, with no signal blocked. The system kills it when the
/// calling thread ends. Returns its id, or the negative number of the error.
pid_t raft_start_child(char *const arguments[], pid_t group);

#endif
