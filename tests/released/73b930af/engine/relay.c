// A driver with three threads, whose order decides the lengths of its files. It stores no value.
//
// Each request passes a loopback connection to two workers. They copy their files, and drop them from the
// page cache. It uses no C library, so every compiler and system gives it the same calls:
//
//   cc -static -nostdlib -fno-stack-protector -o relay relay.c
#define _GNU_SOURCE
#include <fcntl.h>
#include <netinet/in.h>
#include <sched.h>
#include <sys/syscall.h>

enum { WORKERS = 2, STACK_BYTES = 65536, REQUEST_BYTES = 100000 };

static _Alignas(16) char stacks[WORKERS][STACK_BYTES];
static char bytes[REQUEST_BYTES];
static long folder, client, server, shared_log, started;

static long call(long number, long a, long b, long c, long d) {
    register long r10 __asm__("r10") = d;
    __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10) : "rcx", "r11", "memory");
    return number;
}

static long create(const char *name) {
    return call(SYS_openat, folder, (long)name, O_RDWR | O_CREAT | O_TRUNC, 0644);
}

__attribute__((force_align_arg_pointer)) static void work(void) {
    long number = ++started, own = create(number == 1 ? "one" : "two"), count;
    while ((count = call(SYS_read, server, (long)bytes, REQUEST_BYTES - 9000 * number, 0)) > 0) {
        long offset = 0;
        call(SYS_write, shared_log, (long)bytes, number + count / 1000, 0);
        call(SYS_fadvise64, shared_log, 0, 0, POSIX_FADV_DONTNEED);
        if (call(SYS_sendfile, own, shared_log, (long)&offset, 50) < 0) call(SYS_write, own, (long)bytes, 7, 0);
        call(SYS_fdatasync, own, 0, 0, 0);
    }
    call(SYS_exit, 0, 0, 0, 0);
}

static void start_worker(char *stack) {
    long number = SYS_clone, flags = CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_SIGHAND | CLONE_THREAD;
    __asm__ volatile("syscall; test %%rax, %%rax; jnz 1f; call *%%rbx; 1:"
                     : "+a"(number) : "D"(flags), "S"(stack), "b"(work) : "rcx", "r11", "memory");
}

__attribute__((force_align_arg_pointer)) void _start(void) {
    static struct sockaddr_in address = {AF_INET, 0x581b, {0x0100007f}}; // 127.0.0.1:7000
    static char line[256];
    long listener = call(SYS_socket, AF_INET, SOCK_STREAM, 0, 0);
    call(SYS_bind, listener, (long)&address, sizeof address, 0);
    call(SYS_listen, listener, 1, 0, 0);
    client = call(SYS_socket, AF_INET, SOCK_STREAM, 0, 0);
    call(SYS_connect, client, (long)&address, sizeof address, 0);
    server = call(SYS_accept, listener, 0, 0, 0);
    folder = call(SYS_open, (long)"/splitbrain/data", O_RDONLY, 0, 0);
    shared_log = create("log");
    for (int worker = 0; worker < WORKERS; worker++) start_worker(stacks[worker] + STACK_BYTES);

    call(SYS_write, 1, (long)"ok\n", 3, 0);
    while (call(SYS_read, 0, (long)line, sizeof line, 0) > 0) {
        call(SYS_write, client, (long)bytes, REQUEST_BYTES, 0);
        call(SYS_write, client, (long)bytes, REQUEST_BYTES, 0);
        call(SYS_write, 1, (long)"ok -\n", 5, 0);
    }
    call(SYS_exit_group, 0, 0, 0, 0);
}
