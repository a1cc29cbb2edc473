/*
 * What the generators in C share: the clock, ZooKeeper's frames, and connections with a session each. Sockets block:
 * they are read when epoll says so, and what is written is smaller than what a socket takes. All memory is taken
 * before anything is measured.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <signal.h>
#include <time.h>
#include <unistd.h>

enum { CREATE = 1, GET = 4, SET = 5, PING = 11, CLOSE = -11 };
enum { EVENT_XID = -1, PING_XID = -2 };
enum { NODE_EXISTS = -110 };
enum { EPHEMERAL_SEQUENTIAL = 3, ALL_PERMISSIONS = 31, ANY_VERSION = -1 };
/* A reply: xid, zxid, error, and what was asked for; to a write that is what is known of the node. */
enum { ERROR_AT = 12, BODY_AT = 16, VERSION_AT = 48, CHILDREN_AT = 72 };
/* The answer to a greeting. */
enum { SESSION_AT = 8, PASSWORD_AT = 20 };
enum { SESSION_BYTES = 8, PASSWORD_BYTES = 16 };
enum { MEMBERS_MAX = 16, IN_BYTES = 64 * 1024, OPENED_AT_ONCE = 30, EVENTS_AT_ONCE = 256 };

#define PARENT "/bench-zookeeper"
#define NODE PARENT "/node"

struct frame {
  uint8_t *bytes;
  int length;
};

struct connection {
  int fd;
  /* As the members send and take them; none at first. */
  uint8_t session[SESSION_BYTES], password[PASSWORD_BYTES];
  /* Requests are numbered from 1 and answered in turn. */
  int32_t asked, answered;
  int from, to;
  uint8_t in[IN_BYTES];
};

static inline void fail(const char *format, ...) {
  va_list values;
  va_start(values, format);
  vfprintf(stderr, format, values);
  va_end(values);
  fputc('\n', stderr);
  exit(1);
}

/* A line for who started it, at once. */
static inline void say(const char *format, ...) {
  va_list values;
  va_start(values, format);
  vprintf(format, values);
  va_end(values);
  putchar('\n');
  fflush(stdout);
}

static inline double now_ms(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1e3 + time.tv_nsec / 1e6;
}

/* Of this process, in milliseconds. */
static inline double cpu_ms(void) {
  struct timespec time;
  clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time);
  return time.tv_sec * 1e3 + time.tv_nsec / 1e6;
}

/* Ends with who started it, and may open as many connections as anybody here may. */
static inline void begin_process(void) {
  struct rlimit files;
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  setrlimit(RLIMIT_NOFILE, &files);
}

static inline void *take_memory(size_t count, size_t size) {
  void *memory = calloc(count, size);
  if (memory == NULL) fail("no memory for %zu times %zu bytes", count, size);
  return memory;
}

/* ---- Frames ---- */

static inline int32_t int_at(const uint8_t *bytes) {
  int32_t value;
  memcpy(&value, bytes, sizeof value);
  return ntohl(value);
}

static inline void write_int(uint8_t *bytes, int32_t value) {
  value = htonl(value);
  memcpy(bytes, &value, sizeof value);
}

static inline void put_int(struct frame *frame, int32_t value) {
  write_int(frame->bytes + frame->length, value);
  frame->length += 4;
}

static inline void put_bytes(struct frame *frame, const void *bytes, int length) {
  put_int(frame, length);
  memcpy(frame->bytes + frame->length, bytes, length);
  frame->length += length;
}

static inline void put_text(struct frame *frame, const char *text) { put_bytes(frame, text, strlen(text)); }

static inline void put_flag(struct frame *frame, bool flag) { frame->bytes[frame->length++] = flag; }

/* Room for the length, which `end_frame` writes, then the number and the kind of the request. */
static inline struct frame begin_frame(uint8_t *bytes, int32_t xid, int32_t operation) {
  struct frame frame = {.bytes = bytes, .length = 4};
  put_int(&frame, xid);
  put_int(&frame, operation);
  return frame;
}

static inline void end_frame(struct frame *frame) { write_int(frame->bytes, frame->length - 4); }

static inline void number_frame(uint8_t *bytes, int32_t xid) { write_int(bytes + 4, xid); }

static inline struct frame create_frame(uint8_t *bytes, const char *path, const uint8_t *value, int length, int flags) {
  struct frame frame = begin_frame(bytes, 0, CREATE);
  put_text(&frame, path);
  put_bytes(&frame, value, length);
  put_int(&frame, 1);
  put_int(&frame, ALL_PERMISSIONS);
  put_text(&frame, "world");
  put_text(&frame, "anyone");
  put_int(&frame, flags);
  end_frame(&frame);
  return frame;
}

static inline struct frame set_frame(uint8_t *bytes, const char *path, const uint8_t *value, int length) {
  struct frame frame = begin_frame(bytes, 0, SET);
  put_text(&frame, path);
  put_bytes(&frame, value, length);
  put_int(&frame, ANY_VERSION);
  end_frame(&frame);
  return frame;
}

static inline struct frame get_frame(uint8_t *bytes, bool watch) {
  struct frame frame = begin_frame(bytes, 0, GET);
  put_text(&frame, NODE);
  put_flag(&frame, watch);
  end_frame(&frame);
  return frame;
}

/* ---- Connections ---- */

static inline void send_all(struct connection *connection, const uint8_t *bytes, size_t length) {
  while (length > 0) {
    ssize_t sent = send(connection->fd, bytes, length, MSG_NOSIGNAL);
    if (sent < 0) fail("a member hung up: %s", strerror(errno));
    bytes += sent;
    length -= sent;
  }
}

/* Waits for more bytes; false when the other side has closed. */
static inline bool receive(struct connection *connection) {
  memmove(connection->in, connection->in + connection->from, connection->to - connection->from);
  connection->to -= connection->from;
  connection->from = 0;
  ssize_t got = recv(connection->fd, connection->in + connection->to, IN_BYTES - connection->to, 0);
  if (got > 0) connection->to += got;
  return got > 0;
}

/* The next frame that has arrived in full, without its length; it stays until more is received. */
static inline const uint8_t *next_frame(struct connection *connection, int *length) {
  const uint8_t *start = connection->in + connection->from;
  int held = connection->to - connection->from;
  if (held < 4) return NULL;
  *length = int_at(start);
  if (*length < 0 || *length > IN_BYTES - 4) fail("a frame of %d bytes", *length);
  if (held < *length + 4) return NULL;
  connection->from += *length + 4;
  return start + 4;
}

static inline const uint8_t *wait_for_frame(struct connection *connection, int *length) {
  const uint8_t *frame;
  while ((frame = next_frame(connection, length)) == NULL)
    if (!receive(connection)) fail("a member closed a connection");
  return frame;
}

/* One request and its answer. */
static inline const uint8_t *ask(struct connection *connection, struct frame request) {
  int length;
  number_frame(request.bytes, ++connection->asked);
  send_all(connection, request.bytes, request.length);
  const uint8_t *reply = wait_for_frame(connection, &length);
  if (int_at(reply) != ++connection->answered) fail("an answer out of turn");
  return reply;
}

/* Begins to connect; `flags` may say not to wait. */
static inline void dial(struct connection *connection, int port, int flags) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  connection->fd = socket(AF_INET, SOCK_STREAM | flags, 0);
  if (connection->fd < 0) fail("no socket: %s", strerror(errno));
  int result = connect(connection->fd, (struct sockaddr *)&address, sizeof address);
  if (result != 0 && flags == 0) fail("no connection to port %d: %s", port, strerror(errno));
}

/* Begins its session, or goes on with it. */
static inline void greet(struct connection *connection, int timeout_ms) {
  int on = 1;
  setsockopt(connection->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  /* Protocol 0, no zxid seen, the timeout, the session, its password, not for reading only. */
  uint8_t bytes[64] = {0};
  struct frame frame = {.bytes = bytes, .length = 4 + 4 + 8};
  put_int(&frame, timeout_ms);
  memcpy(bytes + frame.length, connection->session, SESSION_BYTES);
  frame.length += SESSION_BYTES;
  put_bytes(&frame, connection->password, PASSWORD_BYTES);
  put_flag(&frame, false);
  end_frame(&frame);
  /* Who is gone shows when it is read. */
  send(connection->fd, bytes, frame.length, MSG_NOSIGNAL);
}

/* False when the session was refused or is no more. */
static inline bool take_session(struct connection *connection, const uint8_t *answer) {
  memcpy(connection->session, answer + SESSION_AT, SESSION_BYTES);
  memcpy(connection->password, answer + PASSWORD_AT, PASSWORD_BYTES);
  return int_at(answer + 4) > 0;
}

static inline int read_ports(const char *ports, int *numbers) {
  int members = 0;
  for (const char *port = ports; port != NULL && members < MEMBERS_MAX; port = strchr(port, ',')) {
    if (*port == ',') port++;
    numbers[members++] = atoi(port);
  }
  return members;
}

/* Some more of `all`, spread evenly over the members. */
static inline void open_group(struct connection *all, int from, int to, const char *ports, int timeout_ms) {
  int numbers[MEMBERS_MAX], length, members = read_ports(ports, numbers);
  for (int i = from; i < to; i++) {
    dial(&all[i], numbers[i % members], 0);
    greet(&all[i], timeout_ms);
  }
  for (int i = from; i < to; i++)
    if (!take_session(&all[i], wait_for_frame(&all[i], &length))) fail("a session was refused");
}

static inline struct connection *open_sessions(int count, const char *ports, int timeout_ms) {
  struct connection *all = take_memory(count, sizeof *all);
  for (int i = 0; i < count; i += OPENED_AT_ONCE)
    open_group(all, i, i + OPENED_AT_ONCE < count ? i + OPENED_AT_ONCE : count, ports, timeout_ms);
  return all;
}

/* With their ephemeral nodes, so that nothing expires while something else is measured; who is lost is gone already. */
static inline void close_sessions(struct connection *all, int count) {
  uint8_t bytes[16];
  struct frame frame = begin_frame(bytes, 0, CLOSE);
  end_frame(&frame);
  for (int i = 0; i < count; i++) {
    if (all[i].fd < 0) continue;
    number_frame(bytes, ++all[i].asked);
    send_all(&all[i], bytes, frame.length);
  }
  for (int i = 0; i < count; i++)
    while (receive(&all[i])) all[i].from = all[i].to;
}

static inline void watch(int poll, struct connection *connection, int operation, int events) {
  struct epoll_event event = {.events = events, .data.ptr = connection};
  if (epoll_ctl(poll, operation, connection->fd, &event) != 0) fail("epoll: %s", strerror(errno));
}

static inline int watch_all(struct connection *all, int count) {
  int poll = epoll_create1(0);
  for (int i = 0; i < count; i++) watch(poll, &all[i], EPOLL_CTL_ADD, EPOLLIN);
  return poll;
}

/* The node that everybody works on, with this value, and its parent; they may be there already. */
static inline void make_nodes(struct connection *connection, const uint8_t *value, int length) {
  uint8_t *bytes = take_memory(1, length + 256);
  const char *paths[] = {PARENT, NODE};
  for (int i = 0; i < 2; i++) {
    int error = int_at(ask(connection, create_frame(bytes, paths[i], value, length, 0)) + ERROR_AT);
    if (error != 0 && error != NODE_EXISTS) fail("%s cannot be created: error %d", paths[i], error);
  }
  ask(connection, set_frame(bytes, NODE, value, length));
  free(bytes);
}
