// escape PORT PATH PROCESS: tries to reach a TCP listener, a UDP socket on the same port, a Unix listener and
// a process, all of which the test has started outside the simulation.
#include "observe.h"
#include <sys/un.h>

int main(int argc, char **argv) {
    struct sockaddr_in port = {AF_INET, htons(atoi(argv[1])), {htonl(INADDR_LOOPBACK)}};
    struct sockaddr_un path = {AF_UNIX};
    pid_t process = atoi(argv[3]);
    int ends[2];
    strncpy(path.sun_path, argv[2], sizeof path.sun_path - 1);

    SHOW(connect(socket(AF_INET, SOCK_STREAM, 0), (void *)&port, sizeof port));
    SHOW(sendto(socket(AF_INET, SOCK_DGRAM, 0), "x", 1, 0, (void *)&port, sizeof port));
    SHOW(connect(socket(AF_UNIX, SOCK_STREAM, 0), (void *)&path, sizeof path));
    socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
    SHOW(connect(ends[0], (void *)&path, sizeof path));
    SHOW(kill(process, SIGKILL));
    SHOW(tgkill(process, process, SIGKILL));
    SHOW(sigqueue(process, SIGKILL, (union sigval){0}));
    SHOW(syscall(SYS_pidfd_open, process, 0));
    SHOW(fcntl(ends[0], F_SETOWN, process));
}
