// Shared by the conformance programs. Each prints what it observes, and the output under the simulated
// kernel must equal that under Linux. So none prints an id, an address or an exact time.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

// Prints an expression with its value, or with its error if the value is negative.
#define SHOW(expression) show(#expression, (long)(expression))

static inline long show(const char *text, long value) {
    if (value < 0) dprintf(STDOUT_FILENO, "%s: %s\n", text, strerror(errno));
    else dprintf(STDOUT_FILENO, "%s = %ld\n", text, value);
    return value;
}

#define RUN(function) (dprintf(STDOUT_FILENO, "-- %s\n", #function), function())

static unsigned long draw_state;

static inline void seed_draws(long seed) { draw_state = seed * 0x9e3779b97f4a7c15ul; }

// Starts the output and the draws of one sequence of calls.
static inline void begin_sequence(long seed) {
    dprintf(STDOUT_FILENO, "-- %ld\n", seed);
    seed_draws(seed);
}

static inline int below(int bound) {
    draw_state = draw_state * 6364136223846793005ul + 1442695040888963407ul;
    return (draw_state >> 33) % bound;
}

#define DRAW(list) list[below(sizeof list / sizeof *list)]

static inline long now_ms(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

static inline struct timespec after_ms(clockid_t clock, long ms) {
    long end = now_ms(clock) + ms + 1;
    return (struct timespec){end / 1000, end % 1000 * 1000000};
}

// Returns the events of a descriptor once one of `awaited` has occurred, or at once for 0.
static inline int events(int descriptor, short awaited) {
    if (awaited) poll(&(struct pollfd){descriptor, awaited, 0}, 1, 4000);
    struct pollfd entry = {descriptor, POLLIN | POLLOUT | POLLRDHUP, 0};
    poll(&entry, 1, 0);
    return entry.revents;
}

static inline pthread_t start(void *(*function)(void *), long argument) {
    pthread_t thread;
    pthread_create(&thread, NULL, function, (void *)argument);
    return thread;
}

static volatile sig_atomic_t signals;
static siginfo_t last_signal;

static inline void count_signal(int number, siginfo_t *info, void *context) {
    signals++;
    last_signal = *info;
}

static inline void catch(int number, int flags) {
    signals = 0;
    sigaction(number, &(struct sigaction){.sa_sigaction = count_signal, .sa_flags = SA_SIGINFO | flags}, NULL);
}

static inline sigset_t set_of(int number) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, number);
    return set;
}

static inline void mask(int how, int number) {
    sigset_t set = set_of(number);
    sigprocmask(how, &set, NULL);
}

// Waits for a child, and returns its status.
static inline int status_of(pid_t child) {
    int status = -1;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) {}
    return status;
}
