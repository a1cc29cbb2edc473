/*
 * Shared code of the C load generators: the clock, ZooKeeper frames, and connections with one
 * session each. Sockets are blocking: they are read only when epoll reports data, and every write
 * fits into the socket buffer. All memory is allocated before the measurement starts.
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

enum { CREATE = 1, SET = 5, PING = 11, CLOSE = -11 };
enum { PING_XID = -2 };
enum { NODE_EXISTS = -110 };
enum { PERSISTENT = 0, ALL_PERMISSIONS = 31, ANY_VERSION = -1 };
/* Offsets in a response: xid, zxid, error, then the body. The body of a write is the stat. */
enum { ERROR_AT = 12, VERSION_AT = 48 };
/* Offsets in the connect response. */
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
  /* In wire format. All zeros until the session is established. */
  uint8_t session[SESSION_BYTES], password[PASSWORD_BYTES];
  /* Requests are numbered from 1, and responses arrive in the same order. */
  int32_t sent_count, response_count;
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

/* Prints a line for the parent process and flushes it. */
static inline void print_line(const char *format, ...) {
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

/* Returns the CPU time of this process in milliseconds. */
static inline double cpu_ms(void) {
  struct timespec time;
  clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time);
  return time.tv_sec * 1e3 + time.tv_nsec / 1e6;
}

/* Makes the process exit with its parent, and raises its open file limit to the maximum. */
static inline void begin_process(void) {
  struct rlimit files;
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  setrlimit(RLIMIT_NOFILE, &files);
}

static inline void *allocate(size_t count, size_t size) {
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

/* Reserves the length field, which `end_frame` fills in, then writes the xid and the opcode. */
static inline struct frame begin_frame(uint8_t *bytes, int32_t xid, int32_t operation) {
  struct frame frame = {.bytes = bytes, .length = 4};
  put_int(&frame, xid);
  put_int(&frame, operation);
  return frame;
}

static inline void end_frame(struct frame *frame) { write_int(frame->bytes, frame->length - 4); }

static inline void number_frame(uint8_t *bytes, int32_t xid) { write_int(bytes + 4, xid); }

static inline struct frame create_frame(uint8_t *bytes, const char *path, const uint8_t *value, int length) {
  struct frame frame = begin_frame(bytes, 0, CREATE);
  put_text(&frame, path);
  put_bytes(&frame, value, length);
  put_int(&frame, 1);
  put_int(&frame, ALL_PERMISSIONS);
  put_text(&frame, "world");
  put_text(&frame, "anyone");
  put_int(&frame, PERSISTENT);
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

/* ---- Connections ---- */

static inline void send_all(struct connection *connection, const uint8_t *bytes, size_t length) {
  while (length > 0) {
    ssize_t sent = send(connection->fd, bytes, length, MSG_NOSIGNAL);
    if (sent < 0) fail("a member closed the connection: %s", strerror(errno));
    bytes += sent;
    length -= sent;
  }
}

/* Waits for more bytes. Returns false if the peer has closed the connection. */
static inline bool receive(struct connection *connection) {
  memmove(connection->in, connection->in + connection->from, connection->to - connection->from);
  connection->to -= connection->from;
  connection->from = 0;
  ssize_t got = recv(connection->fd, connection->in + connection->to, IN_BYTES - connection->to, 0);
  if (got > 0) connection->to += got;
  return got > 0;
}

/* Returns the next complete frame without its length prefix. It is valid until the next read. */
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

/* Sends one request and waits for its response. */
static inline const uint8_t *round_trip(struct connection *connection, struct frame request) {
  int length;
  number_frame(request.bytes, ++connection->sent_count);
  send_all(connection, request.bytes, request.length);
  const uint8_t *reply = wait_for_frame(connection, &length);
  if (int_at(reply) != ++connection->response_count) fail("a response arrived out of order");
  return reply;
}

/* Connects to the port. Pass SOCK_NONBLOCK in `flags` to return without waiting. */
static inline void dial(struct connection *connection, int port, int flags) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  connection->fd = socket(AF_INET, SOCK_STREAM | flags, 0);
  if (connection->fd < 0) fail("no socket: %s", strerror(errno));
  int result = connect(connection->fd, (struct sockaddr *)&address, sizeof address);
  if (result != 0 && flags == 0) fail("no connection to port %d: %s", port, strerror(errno));
}

/* Sends the connect request, which opens or resumes the session. */
static inline void send_connect(struct connection *connection, int timeout_ms) {
  int on = 1;
  setsockopt(connection->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  /* Fields: protocol version 0, last zxid 0, timeout, session, password, read-only false. */
  uint8_t bytes[64] = {0};
  struct frame frame = {.bytes = bytes, .length = 4 + 4 + 8};
  put_int(&frame, timeout_ms);
  memcpy(bytes + frame.length, connection->session, SESSION_BYTES);
  frame.length += SESSION_BYTES;
  put_bytes(&frame, connection->password, PASSWORD_BYTES);
  put_flag(&frame, false);
  end_frame(&frame);
  /* The result is ignored: the next read detects a closed connection. */
  send(connection->fd, bytes, frame.length, MSG_NOSIGNAL);
}

/* Stores the session from a connect response. Returns false if it was rejected or has expired. */
static inline bool store_session(struct connection *connection, const uint8_t *response) {
  memcpy(connection->session, response + SESSION_AT, SESSION_BYTES);
  memcpy(connection->password, response + PASSWORD_AT, PASSWORD_BYTES);
  return int_at(response + 4) > 0;
}

static inline int read_ports(const char *ports, int *numbers) {
  int members = 0;
  for (const char *port = ports; port != NULL && members < MEMBERS_MAX; port = strchr(port, ',')) {
    if (*port == ',') port++;
    numbers[members++] = atoi(port);
  }
  return members;
}

/* Opens the sessions in a range of `all`, spread evenly over the members. */
static inline void open_group(struct connection *all, int from, int to, const char *ports, int timeout_ms) {
  int numbers[MEMBERS_MAX], length, members = read_ports(ports, numbers);
  for (int i = from; i < to; i++) {
    dial(&all[i], numbers[i % members], 0);
    send_connect(&all[i], timeout_ms);
  }
  for (int i = from; i < to; i++)
    if (!store_session(&all[i], wait_for_frame(&all[i], &length))) fail("a session was rejected");
}

static inline struct connection *open_sessions(int count, const char *ports, int timeout_ms) {
  struct connection *all = allocate(count, sizeof *all);
  for (int i = 0; i < count; i += OPENED_AT_ONCE)
    open_group(all, i, i + OPENED_AT_ONCE < count ? i + OPENED_AT_ONCE : count, ports, timeout_ms);
  return all;
}

/* Closes the live sessions, so that their ephemeral nodes do not expire during a later run. */
static inline void close_sessions(struct connection *all, int count) {
  uint8_t bytes[16];
  struct frame frame = begin_frame(bytes, 0, CLOSE);
  end_frame(&frame);
  for (int i = 0; i < count; i++) {
    if (all[i].fd < 0) continue;
    number_frame(bytes, ++all[i].sent_count);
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

/* Creates the shared node with this value, and its parent, unless they exist. */
static inline void make_nodes(struct connection *connection, const uint8_t *value, int length) {
  uint8_t *bytes = allocate(1, length + 256);
  const char *paths[] = {PARENT, NODE};
  for (int i = 0; i < 2; i++) {
    int error = int_at(round_trip(connection, create_frame(bytes, paths[i], value, length)) + ERROR_AT);
    if (error != 0 && error != NODE_EXISTS) fail("%s cannot be created: error %d", paths[i], error);
  }
  round_trip(connection, set_frame(bytes, NODE, value, length));
  free(bytes);
}
