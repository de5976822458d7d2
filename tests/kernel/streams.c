// Pipes, Unix sockets, locks and select.
#include "observe.h"
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/un.h>

enum { LARGE = 1 << 20 };
static char buffer[LARGE];

static void *count_bytes(void *descriptor) {
    static char part[5000];
    long total = 0, count;
    while ((count = read((long)descriptor, part, sizeof part)) > 0) total += count;
    return (void *)total;
}

static void write_more_than_fits(int ends[2]) {
    void *total;
    pthread_t reader = start(count_bytes, ends[0]);
    SHOW(write(ends[1], buffer, LARGE));
    close(ends[1]);
    pthread_join(reader, &total);
    SHOW(total);
}

static void pipes(void) {
    int ends[2];
    pipe(ends);
    write_more_than_fits(ends);
    socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
    write_more_than_fits(ends);

    pipe2(ends, O_NONBLOCK);
    SHOW(read(ends[0], buffer, 1));
    SHOW(write(ends[1], buffer, LARGE) < LARGE);
    SHOW(write(ends[1], buffer, 1));
    pipe(ends);
    catch(SIGPIPE, 0);
    close(ends[0]);
    SHOW(write(ends[1], buffer, 1));
    SHOW(write(ends[1], buffer, LARGE));
    SHOW(signals);
}

static void *write_all(void *descriptor) {
    static char bytes[LARGE];
    return (void *)write((long)descriptor, bytes, LARGE);
}

static void read_more_than_fits(void) {
    int ends[2];
    socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
    pthread_t writer = start(write_all, ends[1]);
    SHOW(recv(ends[0], buffer, LARGE, MSG_WAITALL));
    pthread_join(writer, NULL);
    socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends);
    write(ends[1], "short", 5);
    SHOW(recv(ends[0], buffer, 100, MSG_WAITALL));
}

static void wrong_ends(void) {
    int ends[2];
    pipe(ends);
    SHOW(write(ends[0], buffer, 1));
    SHOW(read(ends[1], buffer, 1));
}

static void named_pipe(void) {
    mkfifo("pipe", 0600);
    long before = now_ms(CLOCK_MONOTONIC);
    pid_t child = fork();
    if (child == 0) {
        usleep(10000);
        _exit(write(open("pipe", O_WRONLY), "abc", 3));
    }
    int reader = open("pipe", O_RDONLY);
    SHOW(now_ms(CLOCK_MONOTONIC) - before >= 10);
    SHOW(read(reader, buffer, 10));
    SHOW(status_of(child));
    SHOW(read(reader, buffer, 10));
    unlink("pipe");
}

static int pass_descriptor(int from, int to, int descriptor) {
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control = {{CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}};
    struct msghdr message = {.msg_iov = &(struct iovec){buffer, 1}, .msg_iovlen = 1,
                             .msg_control = &control, .msg_controllen = sizeof control};
    memcpy(CMSG_DATA(&control.header), &descriptor, sizeof descriptor);
    SHOW(sendmsg(from, &message, 0));
    close(descriptor);
    SHOW(recvmsg(to, &message, 0));
    memcpy(&descriptor, CMSG_DATA(&control.header), sizeof descriptor);
    return descriptor;
}

static void unix_sockets(void) {
    struct sockaddr_un address = {AF_UNIX, "socket"}, name;
    struct ucred peer;
    struct stat file;
    int ends[2];
    int listener = socket(AF_UNIX, SOCK_STREAM, 0), client = socket(AF_UNIX, SOCK_STREAM, 0);
    SHOW(connect(client, (void *)&address, sizeof address));
    SHOW(bind(listener, (void *)&address, sizeof address));
    SHOW(stat("socket", &file) == 0 && S_ISSOCK(file.st_mode));
    SHOW(bind(socket(AF_UNIX, SOCK_STREAM, 0), (void *)&address, sizeof address));
    SHOW(connect(client, (void *)&address, sizeof address));
    listen(listener, 8);
    rename("socket", strcpy(address.sun_path, "moved"));
    SHOW(connect(client, (void *)&address, sizeof address));
    SHOW(write(client, "early", 5));

    int server = accept(listener, NULL, NULL);
    SHOW(read(server, buffer, 100));
    SHOW((getpeername(client, (void *)&name, &(socklen_t){sizeof name}), strcmp(name.sun_path, "socket") == 0));
    SHOW((getsockopt(server, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}), peer.uid == geteuid()));
    pipe(ends);
    write(pass_descriptor(client, server, ends[1]), "passed", 6);
    SHOW(read(ends[0], buffer, 100));
    close(server);
    SHOW(send(client, "x", 1, MSG_NOSIGNAL));
    close(listener);
    rename("moved", strcpy(address.sun_path, "socket"));
    SHOW(connect(socket(AF_UNIX, SOCK_STREAM, 0), (void *)&address, sizeof address));
    SHOW(unlink("socket"));

    socketpair(AF_UNIX, SOCK_DGRAM, 0, ends);
    write(ends[0], "one", 3);
    write(ends[0], "three", 5);
    SHOW(read(ends[1], buffer, 100));
}

static void *notify(void *descriptor) {
    usleep(5000);
    eventfd_write((long)descriptor, 3);
    return NULL;
}

static void select_and_eventfd(void) {
    fd_set reading, writing;
    eventfd_t count;
    int event = eventfd(0, 0);
    struct timeval timeout = {0, 10000};
    FD_ZERO(&reading);
    FD_SET(event, &reading);
    SHOW(select(event + 1, &reading, NULL, NULL, &timeout));
    SHOW(FD_ISSET(event, &reading) + timeout.tv_usec);
    pthread_t thread = start(notify, event);
    FD_SET(event, &reading);
    SHOW(select(event + 1, &reading, NULL, NULL, NULL));
    writing = reading;
    SHOW(select(event + 1, &reading, &writing, NULL, NULL));
    SHOW((eventfd_read(event, &count), count));
    pthread_join(thread, NULL);
    close(event);
    SHOW(select(event + 1, &reading, NULL, NULL, NULL));
    SHOW(events(event, 0));
}

static void locks(void) {
    struct flock lock = {.l_type = F_WRLCK};
    int ends[2], file = open("lock", O_CREAT | O_RDWR, 0600);
    pipe(ends);
    flock(file, LOCK_EX);
    fcntl(file, F_SETLK, &lock);
    pid_t child = fork();
    if (child == 0) {
        int own = open("lock", O_RDWR);
        SHOW(flock(own, LOCK_EX | LOCK_NB));
        SHOW(fcntl(own, F_SETLK, &lock));
        SHOW((fcntl(own, F_GETLK, &lock), lock.l_pid == getppid()));
        write(ends[1], "", 1);
        SHOW(flock(own, LOCK_EX));
        SHOW(fcntl(own, F_SETLKW, &lock));
        _exit(0);
    }
    read(ends[0], buffer, 1);
    usleep(5000);
    flock(file, LOCK_UN);
    usleep(5000);
    close(file);
    SHOW(status_of(child));
    unlink("lock");
}

static int lock_byte(int file, int offset) {
    return fcntl(file, F_SETLKW, &(struct flock){.l_type = F_WRLCK, .l_start = offset, .l_len = 1});
}

// Either process may be the one that closes the cycle.
static void a_deadlock_of_locks(void) {
    int ends[2], file = open("lock", O_CREAT | O_RDWR, 0600);
    pipe(ends), lock_byte(file, 0);
    pid_t child = fork();
    if (child == 0) {
        lock_byte(file, 1), write(ends[1], "", 1);
        _exit(lock_byte(file, 0) < 0 && errno == EDEADLK);
    }
    read(ends[0], buffer, 1);
    int deadlocks = lock_byte(file, 1) < 0 && errno == EDEADLK;
    close(file), unlink("lock");
    deadlocks += status_of(child) >> 8;
    SHOW(deadlocks);
}

static void *accept_later(void *listener) { return usleep(50000), (void *)(long)accept((long)listener, NULL, NULL); }

static void a_full_queue(void) {
    struct sockaddr_un address = {AF_UNIX, "queue"};
    int listener = socket(AF_UNIX, SOCK_STREAM, 0);
    bind(listener, (void *)&address, sizeof address), listen(listener, 1);
    for (int index = 0; index < 3; index++) {
        SHOW(connect(socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0), (void *)&address, sizeof address));
    }
    start(accept_later, listener);
    SHOW(connect(socket(AF_UNIX, SOCK_STREAM, 0), (void *)&address, sizeof address));
    unlink("queue");
}

int main(void) {
    RUN(pipes);
    RUN(read_more_than_fits);
    RUN(wrong_ends);
    RUN(named_pipe);
    RUN(unix_sockets);
    RUN(select_and_eventfd);
    RUN(locks);
    RUN(a_full_queue);
    RUN(a_deadlock_of_locks);
}
