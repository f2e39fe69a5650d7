#include "CRaftStack.h"

// `getcontext` and `swapcontext` also switch the signal mask, with three system calls for each call. A function that
// returns needs only another stack pointer. The frame pointer keeps the old one, so backtraces reach the caller.
#if defined(__linux__) && defined(__LP64__) && (defined(__x86_64__) || defined(__aarch64__))
__asm__(".pushsection .text\n"
        ".globl raft_call_on_stack\n"
        ".type raft_call_on_stack, %function\n"
        ".p2align 4\n"
        "raft_call_on_stack:\n"
        ".cfi_startproc\n"
#if defined(__x86_64__)
        "endbr64\n"
        "pushq %rbp\n"
        ".cfi_def_cfa_offset 16\n"
        ".cfi_offset %rbp, -16\n"
        "movq %rsp, %rbp\n"
        ".cfi_def_cfa_register %rbp\n"
        "leaq (%rdx,%rcx), %rsp\n"
        "callq *%rsi\n"
        "leave\n"
        ".cfi_def_cfa %rsp, 8\n"
#else
        "hint #34\n" // bti c
        "stp x29, x30, [sp, #-16]!\n"
        ".cfi_def_cfa_offset 16\n"
        ".cfi_offset x29, -16\n"
        ".cfi_offset x30, -8\n"
        "mov x29, sp\n"
        ".cfi_def_cfa_register x29\n"
        "add x2, x2, x3\n"
        "mov sp, x2\n"
        "blr x1\n"
        "mov sp, x29\n"
        "ldp x29, x30, [sp], #16\n"
        ".cfi_def_cfa sp, 0\n"
        ".cfi_restore x29\n"
        ".cfi_restore x30\n"
#endif
        "ret\n"
        ".cfi_endproc\n"
        ".size raft_call_on_stack, . - raft_call_on_stack\n"
        ".popsection\n");
#elif defined(__linux__)
#include <stdlib.h>
#include <ucontext.h>

void raft_call_on_stack(void *argument, void (*function)(void *), void *base, size_t size) {
    ucontext_t caller, callee;
    if (getcontext(&callee) != 0) abort();
    callee.uc_stack = (stack_t){.ss_sp = base, .ss_size = size};
    callee.uc_link = &caller;
    makecontext(&callee, (void (*)(void))function, 1, argument);
    if (swapcontext(&caller, &callee) != 0) abort();
}
#endif
