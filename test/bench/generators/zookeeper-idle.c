/*
 * SESSIONS that do nothing but live, each on a connection of its own, with a ping every third of TIMEOUT_MS. Whoever
 * loses its member goes to another one within a second, as ZooKeeper's own clients do. Prints a line when all are
 * open, and when its standard input ends one that says how many had to move, how long the last of them was without a
 * member, how many still are, and how many were lost.
 */
#include <fcntl.h>
#include <poll.h>
#include "zookeeper.h"

#define USAGE "zookeeper-idle PORT,… SESSIONS TIMEOUT_MS"

enum { LOOK_EVERY_MS = 20, RETURN_WITHIN_MS = 1000 };

enum standing { HELD, AWAY, DIALLING, GREETING, LOST };

struct idler {
  enum standing standing;
  /* To ping, or to try another member. */
  double due_ms;
  double left_ms;
  /* Its place among the members. */
  int member;
};

static struct connection *all;
static struct idler *idlers;
static int watched, opened, ports[MEMBERS_MAX], members, timeout_ms;
static int moved, back, lost;
static double longest_away_ms;

static double ping_interval_ms(void) { return timeout_ms / 3.0; }

/* Opening may take longer than a session lasts unheard. */
static void ping_who_is_due(void) {
  uint8_t bytes[16];
  struct frame frame = begin_frame(bytes, PING_XID, PING);
  end_frame(&frame);
  double now = now_ms();
  for (int i = 0; i < opened; i++) {
    if (idlers[i].standing != HELD || idlers[i].due_ms > now) continue;
    /* Who is gone shows when it is read. */
    send(all[i].fd, bytes, frame.length, MSG_NOSIGNAL);
    idlers[i].due_ms = now + ping_interval_ms();
  }
}

static void open_all(int count, const char *names) {
  members = read_ports(names, ports);
  all = take_memory(count, sizeof *all);
  idlers = take_memory(count, sizeof *idlers);
  while (opened < count) {
    int end = opened + OPENED_AT_ONCE < count ? opened + OPENED_AT_ONCE : count;
    open_group(all, opened, end, names, timeout_ms);
    for (; opened < end; opened++) {
      idlers[opened].due_ms = now_ms() + ping_interval_ms();
      idlers[opened].member = opened % members;
    }
    ping_who_is_due();
  }
}

static void leave(int i) {
  struct idler *idler = &idlers[i];
  close(all[i].fd);
  all[i].fd = -1;
  all[i].from = all[i].to = 0;
  if (idler->standing == HELD) {
    moved++;
    idler->left_ms = now_ms();
  }
  idler->standing = AWAY;
  idler->due_ms = now_ms() + random() % RETURN_WITHIN_MS;
}

static void return_who_is_due(void) {
  double now = now_ms();
  for (int i = 0; i < opened; i++) {
    struct idler *idler = &idlers[i];
    if (idler->standing != AWAY || idler->due_ms > now) continue;
    idler->member = (idler->member + 1) % members;
    dial(&all[i], ports[idler->member], SOCK_NONBLOCK);
    idler->standing = DIALLING;
    watch(watched, &all[i], EPOLL_CTL_ADD, EPOLLOUT);
  }
}

static void dialled(int i) {
  int error;
  socklen_t size = sizeof error;
  getsockopt(all[i].fd, SOL_SOCKET, SO_ERROR, &error, &size);
  if (error != 0) return leave(i);
  fcntl(all[i].fd, F_SETFL, 0);
  greet(&all[i], timeout_ms);
  idlers[i].standing = GREETING;
  watch(watched, &all[i], EPOLL_CTL_MOD, EPOLLIN);
}

static void greeted(int i, const uint8_t *answer) {
  struct idler *idler = &idlers[i];
  if (!take_session(&all[i], answer)) {
    close(all[i].fd);
    all[i].fd = -1;
    idler->standing = LOST;
    lost++;
    return;
  }
  double now = now_ms();
  idler->standing = HELD;
  idler->due_ms = now + ping_interval_ms();
  back++;
  if (now - idler->left_ms > longest_away_ms) longest_away_ms = now - idler->left_ms;
}

static void read_from(int i) {
  struct connection *connection = &all[i];
  const uint8_t *answer;
  int length;
  if (idlers[i].standing == DIALLING) return dialled(i);
  if (!receive(connection)) return leave(i);
  if (idlers[i].standing == GREETING && (answer = next_frame(connection, &length)) != NULL) greeted(i, answer);
  /* Answers to pings say nothing more. */
  if (idlers[i].standing == HELD) connection->from = connection->to;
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
    return_who_is_due();
    ping_who_is_due();
  }
}

int main(int count, char **words) {
  if (count != 4) fail(USAGE);
  int sessions = atoi(words[2]);
  timeout_ms = atoi(words[3]);
  if (sessions < 1 || timeout_ms < 1) fail(USAGE);

  begin_process();
  double opening_ms = now_ms();
  open_all(sessions, words[1]);
  say("{\"openedMs\":%.1f}", now_ms() - opening_ms);
  double start_ms = now_ms(), start_cpu_ms = cpu_ms();
  hold();
  say("{\"moved\":%d,\"away\":%d,\"lost\":%d,\"longestAwayMs\":%.1f,\"generatorCpu\":%.3f}", moved,
      moved - back - lost, lost, longest_away_ms, (cpu_ms() - start_cpu_ms) / (now_ms() - start_ms));
  close_sessions(all, opened);
  return 0;
}
