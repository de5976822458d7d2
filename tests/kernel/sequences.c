// sequences FIRST COUNT [END SERVER]: for each of these seeds, makes drawn calls on the two ends of a connection
// or a pipe, and prints their results. No call blocks.
//
// With END, 0 or 1, it makes only the calls of that end, at fixed times, while another host makes the others. All
// connections then use TCP, SERVER is the address of end 1, and each line starts with the number of its step.
// With the END `tcp`, one process makes the same calls on loopback.
#include "observe.h"
#include <netinet/tcp.h>
#include <sys/un.h>

enum { CALLS = 16, STEP_MS = 25, CLIENT = 0, SERVER = 1, BOTH = 2 };
enum kind { ACCEPTED, QUEUED, REFUSED, TCP_KINDS, NAMED = TCP_KINDS, PAIR, PACKETS, PIPE, KINDS };

static int own_end = BOTH, kind, listener, ends[2], levels[2], edges[2];
static long step, start_ms;
static char bytes[1000];
static struct sockaddr_in address;
static struct sockaddr_un name = {AF_UNIX, "\0splitbrain"};
static const char *server_address = "127.0.0.1";

// Begins a step, and returns whether this process makes the calls of that end.
static int takes_turn(int end) {
    step++;
    if (own_end != end) return own_end == BOTH;
    long time = start_ms + step * STEP_MS;
    clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &(struct timespec){time / 1000, time % 1000 * 1000000}, NULL);
    return 1;
}

static void number_line(void) {
    int error = errno;
    if (own_end != BOTH) dprintf(STDOUT_FILENO, "%08ld ", step);
    errno = error;
}

static void report(int end, const char *call, long result) {
    char text[40];
    sprintf(text, "%d %s", end, call);
    number_line(), show(text, result);
}

static void adopt(int end, int descriptor) {
    ends[end] = descriptor;
    fcntl(descriptor, F_SETFL, O_NONBLOCK);
    // Nagle's algorithm would hold a small write back until an acknowledgement.
    if (kind < TCP_KINDS) setsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
}

static void watch(int end) {
    epoll_ctl(levels[end], EPOLL_CTL_ADD, ends[end], &(struct epoll_event){EPOLLIN | EPOLLOUT | EPOLLRDHUP});
    epoll_ctl(edges[end], EPOLL_CTL_ADD, ends[end], &(struct epoll_event){EPOLLIN | EPOLLET});
}

static int events_in(int instance) {
    struct epoll_event event;
    return epoll_wait(instance, &event, 1, 0) == 1 ? event.events : 0;
}

static void accept_server(void) {
    int descriptor = accept(listener, NULL, NULL);
    report(SERVER, "accept", descriptor < 0 ? -1 : 0);
    if (descriptor >= 0) adopt(SERVER, descriptor), watch(SERVER);
}

static void open_tcp(long seed) {
    int port = own_end == BOTH ? 0 : 2000 + seed % 20000;
    address = (struct sockaddr_in){AF_INET, htons(port), {inet_addr(server_address)}};
    if (takes_turn(SERVER)) {
        listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
        bind(listener, (void *)&address, sizeof address);
        getsockname(listener, (void *)&address, &(socklen_t){sizeof address});
        if (kind != REFUSED) listen(listener, 8);
    }
    if (takes_turn(CLIENT)) {
        adopt(CLIENT, socket(AF_INET, SOCK_STREAM, 0));
        report(CLIENT, "connect", connect(ends[CLIENT], (void *)&address, sizeof address));
        watch(CLIENT);
    }
    if (takes_turn(SERVER) && kind == ACCEPTED) accept_server();
}

static void open_local(void) {
    int pair[2];
    if (kind == NAMED) {
        sprintf(name.sun_path + 1, "splitbrain %d %ld", getpid(), step);
        listener = socket(AF_UNIX, SOCK_STREAM, 0), pair[CLIENT] = socket(AF_UNIX, SOCK_STREAM, 0);
        bind(listener, (void *)&name, sizeof name), listen(listener, 8);
        connect(pair[CLIENT], (void *)&name, sizeof name);
        pair[SERVER] = accept(listener, NULL, NULL);
    } else if (kind == PIPE) {
        pipe(pair);
    } else {
        socketpair(AF_UNIX, kind == PAIR ? SOCK_STREAM : SOCK_SEQPACKET, 0, pair);
    }
    for (int end = 0; end < 2; end++) adopt(end, pair[end]), watch(end);
}

static int option(int descriptor, int option_name) {
    int value;
    return getsockopt(descriptor, SOL_SOCKET, option_name, &value, &(socklen_t){sizeof value}) < 0 ? -1 : value;
}

static void close_end(int end) {
    report(end, "close", close(ends[end]));
    ends[end] = -1;
}

// `length` is that of a transfer, and also selects among the variants of other calls.
static void make_call(int end, int call, int length) {
    int own = ends[end], count = 0;
    if (own < 0) {
        if (end == SERVER && kind == QUEUED && listener >= 0 && call < 8) accept_server();
        else if (end == SERVER && kind == QUEUED && call == 8) close(listener), listener = -1;
        return;
    }
    switch (call) {
    case 0: case 1: case 2: return report(end, "write", write(own, bytes, length));
    case 3: case 4: case 5: return report(end, "read", read(own, bytes, length));
    case 6: return report(end, "peek", recv(own, bytes, length, MSG_PEEK));
    case 7: return report(end, "read all", recv(own, bytes, length, MSG_WAITALL));
    case 8: return report(end, (char *[]){"shut rd", "shut wr", "shut both"}[length % 3], shutdown(own, length % 3));
    case 9: return report(end, "shut wr", shutdown(own, SHUT_WR));
    case 10: return close_end(end);
    case 11:
        if (length % 2) return report(end, "write nothing", write(own, bytes, 0));
        report(end, "linger", setsockopt(own, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger)));
        return close_end(end);
    case 12: case 13: return report(end, "poll", events(own, 0));
    case 14: case 15: return report(end, "epoll", events_in(levels[end]));
    case 16: return report(end, "unread", ioctl(own, FIONREAD, &count) < 0 ? -1 : count);
    case 17: return report(end, "error", option(own, SO_ERROR));
    case 18: return report(end, "peer", getpeername(own, (void *)bytes, &(socklen_t){100}));
    case 19:
        if (end != CLIENT || TCP_KINDS <= kind) return;
        report(end, "connect", count = connect(own, (void *)&address, sizeof address));
        // After a failure it is a new socket, whose readiness only `poll` reports as Linux does.
        if (count < 0 && errno != EISCONN) report(end, "poll", events(own, 0)), close_end(end);
    }
}

// Linux may report further edges, so this only shows that new bytes make one.
static void check_edge(int end, int length) {
    int before = 0, after = 0;
    if (takes_turn(end)) events_in(edges[end]), ioctl(ends[end], FIONREAD, &before);
    if (takes_turn(!end)) make_call(!end, 0, length);
    if (takes_turn(end) && ioctl(ends[end], FIONREAD, &after) == 0 && before < after) {
        report(end, "edge", events_in(edges[end]) & EPOLLIN);
    }
}

static void run_sequence(long seed, int kinds) {
    if (takes_turn(CLIENT)) number_line(), begin_sequence(seed);
    else seed_draws(seed);
    kind = below(kinds), kind = kind == REFUSED && below(2) ? ACCEPTED : kind;
    listener = ends[CLIENT] = ends[SERVER] = -1;
    for (int end = 0; end < 2; end++) levels[end] = epoll_create1(0), edges[end] = epoll_create1(0);
    if (kind < TCP_KINDS) open_tcp(seed);
    else open_local();

    for (int index = 0; index < CALLS; index++) {
        int end = below(2), call = below(21), length = 1 + below(sizeof bytes);
        if (call == 20) check_edge(end, length);
        else if (takes_turn(end)) make_call(end, call, length);
    }
    for (int end = 0; end < 2; end++) {
        if (takes_turn(end)) close(ends[end]), close(end == SERVER ? listener : -1);
        close(levels[end]), close(edges[end]);
    }
}

int main(int argc, char **argv) {
    signal(SIGPIPE, SIG_IGN);
    if (argc > 4) {
        own_end = atoi(argv[3]), server_address = argv[4];
        start_ms = (now_ms(CLOCK_REALTIME) / 1000 + 1) * 1000;
    }
    long first = atol(argv[1]);
    for (long seed = first; seed < first + atol(argv[2]); seed++) run_sequence(seed, argc > 3 ? TCP_KINDS : KINDS);
}
