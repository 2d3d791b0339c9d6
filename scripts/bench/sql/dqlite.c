// A dqlite node and a minimal client, for little-endian machines. All ports are on 127.0.0.1.
//
//   dqlite node PORT ID DIRECTORY
//   dqlite add PORT ID NEW_PORT                       adds a voter
//   dqlite run PORT SQL                               prints the result of a SELECT of one integer
//   dqlite load PORT SECONDS KEYS CONNECTIONS SQL...  prints "COUNT SECONDS"
#include <arpa/inet.h>
#include <dqlite.h>
#include <err.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { FAILURE = 0, OPEN = 3, PREPARE = 4, EXEC = 5, QUERY = 6, ROWS = 7, ADD = 12, ASSIGN = 13 };

// A message consists of 64-bit words. The first has the number of further words and the type.
static uint64_t out[512], in[65536];
static size_t words = 1;

static void put(uint64_t word) { out[words++] = word; }

static void put_text(const char *text) {
  size_t count = strlen(text) / 8 + 1;
  if (count > 500) errx(1, "The statement is too long");
  out[words + count - 1] = 0;
  strcpy((char *)&out[words], text);
  words += count;
}

static void send_request(int fd, uint64_t type) {
  out[0] = (words - 1) | type << 32;
  if (write(fd, out, 8 * words) != 8 * words) err(1, "write");
  words = 1;
}

// A large result has several messages. Each but the last ends with this word.
static const uint64_t MORE_ROWS = 0xeeeeeeeeeeeeeeee;

static void receive(int fd) {
  for (size_t have = 0, at = 0;;) {
    while (have < 8 * (at + 1) || have < 8 * (at + 1 + (uint32_t)in[at])) {
      ssize_t count = read(fd, (char *)in + have, sizeof in - have);
      if (count <= 0) errx(1, "The connection was lost, or the result is too large");
      have += count;
    }
    uint8_t type = in[at] >> 32;
    if (type == FAILURE) errx(1, "%s", (char *)&in[at + 2]);
    at += 1 + (uint32_t)in[at];
    if (type != ROWS || in[at - 1] != MORE_ROWS) return;
  }
}

static void call(int fd, int type) {
  send_request(fd, type);
  receive(fd);
}

static const char *address_of(const char *port) {
  static char address[32];
  snprintf(address, sizeof address, "127.0.0.1:%s", port);
  return address;
}

// The nodes also use this function, so that Nagle's algorithm does not delay replication.
static int dial(void *unused, const char *address, int *fd) {
  int port = atoi(strchr(address, ':') + 1);
  struct sockaddr_in target = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}};
  *fd = socket(AF_INET, SOCK_STREAM, 0);
  setsockopt(*fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  if (connect(*fd, (struct sockaddr *)&target, sizeof target) == 0) return 0;
  close(*fd);
  return 1;
}

// Connects, and prepares a null-terminated list of statements. Their ids count from 0.
static int open_database(const char *port, char **statements) {
  int fd;
  uint64_t version = 1;
  if (dial(NULL, address_of(port), &fd) || write(fd, &version, 8) != 8) err(1, "connect");
  put_text("bench"), put(0), put_text(""), call(fd, OPEN);
  for (; *statements; statements++) put(0), put_text(*statements), call(fd, PREPARE);
  return fd;
}

static void execute(int fd, char **statements, uint64_t id, int key) {
  put(id << 32);
  if (strstr(statements[id], ":key")) put(1 | SQLITE_INTEGER << 8), put(key);
  send_request(fd, strncmp(statements[id], "SELECT", 6) ? EXEC : QUERY);
}

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static void load(const char *port, double seconds, int keys, int count, char **statements) {
  struct pollfd fds[count];
  int step[count], key[count], finished = 0;
  for (int i = 0; i < count; i++) fds[i] = (struct pollfd){open_database(port, statements), POLLIN};
  double start = now();
  for (int i = 0; i < count; i++) execute(fds[i].fd, statements, step[i] = 0, key[i] = 1);
  for (int active = count; active > 0;) {
    if (poll(fds, count, 60000) <= 0) errx(1, "No response");
    for (int i = 0; i < count; i++) {
      if (!fds[i].revents) continue;
      receive(fds[i].fd);
      if (!statements[++step[i]]) finished++, step[i] = 0, key[i] = 1 + rand() % keys;
      if (step[i] == 0 && now() - start > seconds) fds[i].fd = -1, active--;
      else execute(fds[i].fd, statements, step[i], key[i]);
    }
  }
  printf("%d %f\n", finished, now() - start);
}

int main(int argc, char **argv) {
  signal(SIGPIPE, SIG_IGN);
  if (!strcmp(argv[1], "node")) {
    dqlite_node *node;
    const char *address = address_of(argv[2]);
    // A latency of 67 ms gives heartbeats of 100 ms and an election timeout of 1 s.
    if (dqlite_node_create(atoi(argv[3]), address, argv[4], &node) ||
        dqlite_node_set_bind_address(node, address) ||
        dqlite_node_set_connect_func(node, dial, NULL) ||
        dqlite_node_set_network_latency_ms(node, 67) || dqlite_node_start(node))
      errx(1, "Cannot start the node");
    pause();
  } else if (!strcmp(argv[1], "add")) {
    int fd = open_database(argv[2], argv + argc), voter = 0;
    put(atoi(argv[3])), put_text(address_of(argv[4])), call(fd, ADD);
    put(atoi(argv[3])), put(voter), call(fd, ASSIGN);
  } else if (!strcmp(argv[1], "run")) {
    int fd = open_database(argv[2], argv + 3);
    execute(fd, argv + 3, 0, 1);
    receive(fd);
    // The only value precedes the end marker.
    printf("%lu\n", in[(uint32_t)in[0] - 1]);
  } else {
    load(argv[2], atof(argv[3]), atoi(argv[4]), atoi(argv[5]), argv + 6);
  }
}
