// Connections on loopback: partial reads and writes, half-closed and reset connections, SIGPIPE, and epoll.
#include "observe.h"
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <sys/sendfile.h>
#include <sys/uio.h>

enum { LARGE = 12 << 20 };
static char buffer[1 << 16], large[LARGE];
static struct sockaddr_in address;
static int listener, client, server;

static int bound_socket(void) {
    int descriptor = socket(AF_INET, SOCK_STREAM, 0);
    address = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    bind(descriptor, (void *)&address, sizeof address);
    getsockname(descriptor, (void *)&address, &(socklen_t){sizeof address});
    return descriptor;
}

static int dial(int descriptor) { return connect(descriptor, (void *)&address, sizeof address); }

static void open_connection(void) {
    listener = bound_socket();
    listen(listener, 8);
    client = socket(AF_INET, SOCK_STREAM, 0);
    dial(client);
    server = accept(listener, NULL, NULL);
}

static int pending_error(int descriptor) {
    int error;
    getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof error});
    return error;
}

static void partial_reads(void) {
    int count;
    open_connection();
    SHOW(events(server, 0));
    SHOW(recv(server, buffer, 4, MSG_DONTWAIT));
    SHOW(write(client, "abcdefghij", 10));
    SHOW(events(server, POLLIN));
    SHOW((ioctl(server, FIONREAD, &count), count));
    SHOW(recv(server, buffer, 4, MSG_PEEK));
    SHOW(readv(server, (struct iovec[]){{buffer, 2}, {buffer + 2, 1}}, 2));
    SHOW(read(server, buffer + 3, 100));
    SHOW(memcmp(buffer, "abcdefghij", 10) == 0);
    SHOW(events(server, 0));
    SHOW(pread(server, buffer, 1, 0));
    setsockopt(server, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, 20000}, sizeof(struct timeval));
    SHOW(read(server, buffer, 1));
}

static void *read_all(void *descriptor) {
    static char received[LARGE];
    long count = recv((long)descriptor, received, LARGE, MSG_WAITALL);
    return (void *)(memcmp(received, large, LARGE) == 0 ? count : -1);
}

static void backpressure(void) {
    void *received;
    for (int index = 0; index < LARGE; index++) large[index] = index % 251;
    open_connection();
    pthread_t reader = start(read_all, server);
    SHOW(write(client, large, LARGE));
    pthread_join(reader, &received);
    SHOW(received);

    long written = 0, count;
    while ((count = send(client, large, LARGE, MSG_DONTWAIT)) > 0) written += count;
    SHOW(count);
    SHOW(0 < written && written < LARGE);
    while (written > 0) written -= read(server, buffer, sizeof buffer);
    SHOW(events(client, POLLOUT));
}

static void half_close(void) {
    open_connection();
    write(client, "last", 4);
    SHOW(shutdown(client, SHUT_WR));
    SHOW(events(server, POLLRDHUP));
    SHOW(read(server, buffer, 100));
    SHOW(read(server, buffer, 100));
    SHOW(send(client, "x", 1, MSG_NOSIGNAL));
    SHOW(write(server, "reply", 5));
    SHOW(read(client, buffer, 100));
    close(server);
    SHOW(events(client, POLLRDHUP));
    SHOW(read(client, buffer, 100));
}

static void write_after_close(void) {
    open_connection();
    catch(SIGPIPE, 0);
    close(server);
    SHOW(events(client, POLLRDHUP));
    SHOW(write(client, "x", 1));
    SHOW(events(client, POLLHUP));
    SHOW(write(client, "x", 1));
    SHOW(signals);
    SHOW(send(client, "x", 1, MSG_NOSIGNAL));
    SHOW(signals);
    SHOW(read(client, buffer, 1));
}

static void close_with_unread_bytes(void) {
    open_connection();
    write(client, "unread", 6);
    events(server, POLLIN);
    close(server);
    SHOW(events(client, POLLHUP));
    SHOW(read(client, buffer, 1));
    SHOW(events(client, 0));
    SHOW(read(client, buffer, 1));
    SHOW(getpeername(client, (void *)buffer, &(socklen_t){100}));
    SHOW(shutdown(client, SHUT_RDWR));
}

static void linger_of_zero(void) {
    open_connection();
    setsockopt(server, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
    close(server);
    events(client, POLLHUP);
    SHOW(send(client, "x", 1, MSG_NOSIGNAL));
    SHOW(send(client, "x", 1, MSG_NOSIGNAL));
}

static void copies_keep_a_connection_open(void) {
    open_connection();
    int copy = dup(server);
    close(server);
    pid_t child = fork();
    if (child == 0) _exit(read(copy, buffer, 1) != 1 || write(copy, "child", 5) != 5);
    close(copy);
    write(client, "x", 1);
    SHOW(recv(client, buffer, 100, MSG_WAITALL));
    SHOW(status_of(child));
    SHOW(read(client, buffer, 100));
}

static void refusals(void) {
    listener = bound_socket();
    client = socket(AF_INET, SOCK_STREAM, 0);
    SHOW(read(client, buffer, 1));
    SHOW(dial(client));
    fcntl(client, F_SETFL, O_NONBLOCK);
    SHOW(dial(client));
    SHOW(events(client, POLLOUT));
    SHOW(pending_error(client));
    SHOW(pending_error(client));

    listen(listener, 8);
    SHOW(dial(client));
    SHOW(dial(client));
    SHOW(events(client, POLLOUT));
    SHOW(pending_error(client));
    SHOW(events(listener, POLLIN) & POLLIN);
    SHOW(bind(socket(AF_INET, SOCK_STREAM, 0), (void *)&address, sizeof address));
    close(listener);
    events(client, POLLHUP);
    SHOW(read(client, buffer, 1));
}

static void names_and_options(void) {
    struct sockaddr_in local, peer;
    int value = 1;
    open_connection();
    getsockname(client, (void *)&local, &(socklen_t){sizeof local});
    getpeername(server, (void *)&peer, &(socklen_t){sizeof peer});
    SHOW(memcmp(&local, &peer, sizeof peer) == 0 && local.sin_port != address.sin_port);
    SHOW(dial(client));
    SHOW(accept(client, NULL, NULL));
    setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &value, sizeof value);
    SHOW((value = 0, getsockopt(client, IPPROTO_TCP, TCP_NODELAY, &value, &(socklen_t){4}), value));
    SHOW((getsockopt(listener, SOL_SOCKET, SO_ACCEPTCONN, &value, &(socklen_t){4}), value));
    fcntl(listener, F_SETFL, O_NONBLOCK);
    SHOW(accept(listener, NULL, NULL));
}

static void edges(void) {
    struct epoll_event event = {EPOLLIN | EPOLLRDHUP | EPOLLET};
    int instance = epoll_create1(0);
    open_connection();
    epoll_ctl(instance, EPOLL_CTL_ADD, server, &event);
    SHOW(epoll_wait(instance, &event, 1, 5));
    write(client, "ab", 2);
    SHOW(epoll_wait(instance, &event, 1, 4000));
    SHOW(read(server, buffer, 1));
    SHOW(epoll_wait(instance, &event, 1, 5));
    write(client, "c", 1);
    SHOW(epoll_wait(instance, &event, 1, 4000));
    SHOW(event.events);
    close(client);
    SHOW(epoll_wait(instance, &event, 1, 4000));
    SHOW(event.events);
    SHOW(epoll_wait(instance, &event, 1, 5));
}

static void *read_one(void *descriptor) { return (void *)read((long)descriptor, buffer, 1); }

static void a_waiting_call_keeps_its_socket(void) {
    void *count;
    open_connection();
    int old_client = client, number = server;
    pthread_t reader = start(read_one, number);
    usleep(100000);
    open_connection();
    dup2(server, number);
    SHOW(events(old_client, 0));
    write(client, "new", 3);
    write(old_client, "old", 3);
    pthread_join(reader, &count);
    SHOW(count == (void *)1 && buffer[0] == 'o');
    SHOW(read(number, buffer, 100));
    SHOW(events(old_client, POLLRDHUP) & POLLRDHUP);
}

static int bind_again(int reuses_address) {
    int descriptor = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &reuses_address, sizeof reuses_address);
    return bind(descriptor, (void *)&address, sizeof address);
}

static void ports_after_a_close(void) {
    listener = bound_socket();
    listen(listener, 8), shutdown(listener, SHUT_RDWR), close(listener);
    SHOW(bind_again(0));

    for (int server_closes_first = 0; server_closes_first < 2; server_closes_first++) {
        listener = bound_socket(), client = socket(AF_INET, SOCK_STREAM, 0);
        setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
        listen(listener, 8), dial(client), server = accept(listener, NULL, NULL);
        int first = server_closes_first ? server : client, second = server + client - first;
        close(first), events(second, POLLRDHUP), close(second), close(listener);
        usleep(20000);
        SHOW(bind_again(0));
        SHOW(bind_again(1));
    }
}

static void listeners_share_a_port(void) {
    int listeners[2];
    address.sin_port = 0;
    for (int index = 0; index < 2; index++) {
        listeners[index] = socket(AF_INET, SOCK_STREAM, 0);
        setsockopt(listeners[index], SOL_SOCKET, SO_REUSEPORT, &(int){1}, sizeof(int));
        bind(listeners[index], (void *)&address, sizeof address), listen(listeners[index], 64);
        getsockname(listeners[index], (void *)&address, &(socklen_t){sizeof address});
    }
    for (int count = 0; count < 40; count++) dial(socket(AF_INET, SOCK_STREAM, 0));
    SHOW(events(listeners[0], POLLIN) & events(listeners[1], POLLIN) & POLLIN);
}

static void a_reset_follows_the_last_bytes(void) {
    open_connection();
    write(client, "abc", 3), events(server, POLLIN);
    setsockopt(client, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
    close(client), events(server, POLLHUP);
    SHOW(recv(server, buffer, 100, MSG_WAITALL));
    SHOW(recv(server, buffer, 100, 0));
}

static int is_listed(void) {
    char line[200], entry[40];
    FILE *table = fopen("/proc/net/tcp", "r");
    sprintf(entry, "0100007F:%04X 00000000:0000 0A", ntohs(address.sin_port));
    while (fgets(line, sizeof line, table)) {
        if (strstr(line, entry)) return 1;
    }
    return 0;
}

static void status(void) {
    struct tcp_info info;
    int value;
    open_connection();
    SHOW((getsockopt(server, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}), info.tcpi_state));
    SHOW((getsockopt(server, IPPROTO_TCP, TCP_MAXSEG, &value, &(socklen_t){sizeof value}), value > 500));
    SHOW(setsockopt(server, IPPROTO_TCP, TCP_KEEPIDLE, &(int){60000}, sizeof(int)));
    SHOW(ioctl(server, SIOCOUTQ, &value) < 0 ? -1 : value);
    SHOW(is_listed());
    close(listener);
    SHOW(is_listed());
}

static void copies_by_the_kernel(void) {
    int file = open("file", O_CREAT | O_RDWR, 0600), ends[2];
    off_t offset = 2;
    open_connection(), pipe(ends);
    pwrite(file, "abcdef", 6, 0);
    SHOW(sendfile(client, file, &offset, 100));
    SHOW(offset);
    SHOW(sendfile(client, file, NULL, 2));
    SHOW(lseek(file, 0, SEEK_CUR));
    SHOW(recv(server, buffer, 6, MSG_WAITALL) == 6 && memcmp(buffer, "cdefab", 6) == 0);
    write(ends[1], "piped", 5);
    SHOW(splice(ends[0], NULL, client, NULL, 100, 0));
    events(server, POLLIN);
    SHOW(splice(server, NULL, ends[1], NULL, 100, 0));
    SHOW(read(ends[0], buffer, 100) == 5 && memcmp(buffer, "piped", 5) == 0);
    unlink("file");
}

static void a_full_queue(void) {
    int clients[3];
    listener = bound_socket();
    listen(listener, 1);
    for (int index = 0; index < 3; index++) dial(clients[index] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0));
    SHOW(events(clients[1], POLLOUT));
    SHOW(events(clients[2], 0));
    SHOW(dial(clients[2]));
    SHOW(write(clients[2], "x", 1));
    accept(listener, NULL, NULL);
    SHOW(events(clients[2], POLLOUT));
    dial(client = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0));
    close(listener);
    SHOW((events(client, POLLOUT), pending_error(client)));
}

static int next_events(int instance, int timeout_ms) {
    struct epoll_event event = {0};
    epoll_wait(instance, &event, 1, timeout_ms);
    return event.events;
}

static void epoll_before_and_between_connections(void) {
    int instance = epoll_create1(0);
    listener = bound_socket(), client = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    epoll_ctl(instance, EPOLL_CTL_ADD, client, &(struct epoll_event){EPOLLIN | EPOLLET});
    SHOW(next_events(instance, 0));
    SHOW(next_events(instance, 0));
    epoll_ctl(instance, EPOLL_CTL_MOD, client, &(struct epoll_event){EPOLLOUT});
    SHOW(next_events(instance, 0));
    dial(client), events(client, POLLOUT);
    SHOW(dial(client));
    listen(listener, 8), dial(client);
    SHOW(next_events(instance, 2000));
    SHOW(epoll_ctl(instance, EPOLL_CTL_DEL, client, NULL));
}

int main(void) {
    RUN(partial_reads);
    RUN(backpressure);
    RUN(half_close);
    RUN(write_after_close);
    RUN(close_with_unread_bytes);
    RUN(linger_of_zero);
    RUN(copies_keep_a_connection_open);
    RUN(refusals);
    RUN(names_and_options);
    RUN(edges);
    RUN(a_waiting_call_keeps_its_socket);
    RUN(ports_after_a_close);
    RUN(listeners_share_a_port);
    RUN(a_reset_follows_the_last_bytes);
    RUN(status);
    RUN(copies_by_the_kernel);
    RUN(a_full_queue);
    RUN(epoll_before_and_between_connections);
}
