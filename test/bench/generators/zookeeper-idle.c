/*
 * Keeps SESSIONS idle sessions open, each on its own connection, with a ping every third of
 * TIMEOUT_MS. A session that loses its member reconnects to another one within a second, as
 * ZooKeeper's clients do. Prints one line when all are open. When stdin closes, prints how many
 * sessions moved, the longest disconnection, how many are still disconnected, and how many expired.
 */
#include <fcntl.h>
#include <poll.h>
#include "zookeeper.h"

#define USAGE "zookeeper-idle PORT,… SESSIONS TIMEOUT_MS"

enum { LOOK_EVERY_MS = 20, RETURN_WITHIN_MS = 1000 };

enum state { CONNECTED, DISCONNECTED, DIALLING, HANDSHAKING, LOST };

struct idler {
  enum state state;
  /* The time of the next ping or connection attempt. */
  double due_ms;
  double left_ms;
  /* The index of the session's member. */
  int member;
};

static struct connection *all;
static struct idler *idlers;
static int watched, opened, ports[MEMBERS_MAX], members, timeout_ms;
static int moved, back, lost;
static double longest_away_ms;

static double ping_interval_ms(void) { return timeout_ms / 3.0; }

/* Also called while opening, which can take longer than the session timeout. */
static void send_due_pings(void) {
  uint8_t bytes[16];
  struct frame frame = begin_frame(bytes, PING_XID, PING);
  end_frame(&frame);
  double now = now_ms();
  for (int i = 0; i < opened; i++) {
    if (idlers[i].state != CONNECTED || idlers[i].due_ms > now) continue;
    /* The result is ignored: the next read detects a closed connection. */
    send(all[i].fd, bytes, frame.length, MSG_NOSIGNAL);
    idlers[i].due_ms = now + ping_interval_ms();
  }
}

static void open_all(int count, const char *names) {
  members = read_ports(names, ports);
  all = allocate(count, sizeof *all);
  idlers = allocate(count, sizeof *idlers);
  while (opened < count) {
    int end = opened + OPENED_AT_ONCE < count ? opened + OPENED_AT_ONCE : count;
    open_group(all, opened, end, names, timeout_ms);
    for (; opened < end; opened++) {
      idlers[opened].due_ms = now_ms() + ping_interval_ms();
      idlers[opened].member = opened % members;
    }
    send_due_pings();
  }
}

static void leave(int i) {
  struct idler *idler = &idlers[i];
  close(all[i].fd);
  all[i].fd = -1;
  all[i].from = all[i].to = 0;
  if (idler->state == CONNECTED) {
    moved++;
    idler->left_ms = now_ms();
  }
  idler->state = DISCONNECTED;
  idler->due_ms = now_ms() + random() % RETURN_WITHIN_MS;
}

static void start_due_reconnects(void) {
  double now = now_ms();
  for (int i = 0; i < opened; i++) {
    struct idler *idler = &idlers[i];
    if (idler->state != DISCONNECTED || idler->due_ms > now) continue;
    idler->member = (idler->member + 1) % members;
    dial(&all[i], ports[idler->member], SOCK_NONBLOCK);
    idler->state = DIALLING;
    watch(watched, &all[i], EPOLL_CTL_ADD, EPOLLOUT);
  }
}

static void dialled(int i) {
  int error;
  socklen_t size = sizeof error;
  getsockopt(all[i].fd, SOL_SOCKET, SO_ERROR, &error, &size);
  if (error != 0) return leave(i);
  fcntl(all[i].fd, F_SETFL, 0);
  send_connect(&all[i], timeout_ms);
  idlers[i].state = HANDSHAKING;
  watch(watched, &all[i], EPOLL_CTL_MOD, EPOLLIN);
}

static void on_connect_response(int i, const uint8_t *response) {
  struct idler *idler = &idlers[i];
  if (!store_session(&all[i], response)) {
    close(all[i].fd);
    all[i].fd = -1;
    idler->state = LOST;
    lost++;
    return;
  }
  double now = now_ms();
  idler->state = CONNECTED;
  idler->due_ms = now + ping_interval_ms();
  back++;
  if (now - idler->left_ms > longest_away_ms) longest_away_ms = now - idler->left_ms;
}

static void read_from(int i) {
  struct connection *connection = &all[i];
  const uint8_t *response;
  int length;
  if (idlers[i].state == DIALLING) return dialled(i);
  if (!receive(connection)) return leave(i);
  if (idlers[i].state == HANDSHAKING && (response = next_frame(connection, &length)) != NULL) on_connect_response(i, response);
  /* Ping responses are discarded. */
  if (idlers[i].state == CONNECTED) connection->from = connection->to;
}

static bool is_wanted(void) {
  struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
  return poll(&input, 1, 0) == 0;
}

static void hold(void) {
  struct epoll_event events[EVENTS_AT_ONCE];
  watched = watch_all(all, opened);
  while (is_wanted()) {
    int count = epoll_wait(watched, events, EVENTS_AT_ONCE, LOOK_EVERY_MS);
    for (int i = 0; i < count; i++) read_from((struct connection *)events[i].data.ptr - all);
    start_due_reconnects();
    send_due_pings();
  }
}

int main(int count, char **args) {
  if (count != 4) fail(USAGE);
  int sessions = atoi(args[2]);
  timeout_ms = atoi(args[3]);
  if (sessions < 1 || timeout_ms < 1) fail(USAGE);

  begin_process();
  double opening_ms = now_ms();
  open_all(sessions, args[1]);
  print_line("{\"openedMs\":%.1f}", now_ms() - opening_ms);
  double start_ms = now_ms(), start_cpu_ms = cpu_ms();
  hold();
  print_line("{\"moved\":%d,\"away\":%d,\"lost\":%d,\"longestAwayMs\":%.1f,\"generatorCpu\":%.3f}", moved,
      moved - back - lost, lost, longest_away_ms, (cpu_ms() - start_cpu_ms) / (now_ms() - start_ms));
  close_sessions(all, opened);
  return 0;
}
