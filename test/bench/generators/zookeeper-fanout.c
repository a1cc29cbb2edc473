/*
 * Measures the time until each of WATCHERS sessions has the value of one change: a watch notifies
 * the session, and a read fetches the data and sets the next watch. Prints one line after WARM_UPS
 * changes, and one with the latencies of CHANGES more.
 */
#include "zookeeper.h"

#define USAGE "zookeeper-fanout PORT,… WATCHERS CHANGES WARM_UPS"

enum { VALUE_BYTES = 100, TIMEOUT_MS = 30000, REST_US = 20000 };

static struct connection *watchers, *writer;
static int watcher_count, poll_fd, holding;
/* Each value starts with its sequence number. */
static int32_t change;
/* The times at which the median and the last watcher had the value. */
static double middle_ms, last_ms, busy_ms, busy_cpu_ms;

static void read_and_watch(struct connection *watcher) {
  uint8_t bytes[128];
  struct frame frame = get_frame(bytes, true);
  number_frame(bytes, ++watcher->sent_count);
  send_all(watcher, bytes, frame.length);
}

static void take_frames(struct connection *watcher) {
  const uint8_t *frame;
  int length;
  if (!receive(watcher)) fail("a member closed a connection");
  while ((frame = next_frame(watcher, &length)) != NULL) {
    if (int_at(frame) == EVENT_XID) {
      read_and_watch(watcher);
      continue;
    }
    if (int_at(frame) != ++watcher->response_count || int_at(frame + ERROR_AT) != 0) fail("a read failed");
    if (int_at(frame + BODY_AT) != VALUE_BYTES || int_at(frame + BODY_AT + 4) != change) continue;
    holding++;
    if (holding == (watcher_count + 1) / 2) middle_ms = now_ms();
    if (holding == watcher_count) last_ms = now_ms();
  }
}

static void wait_until_all_hold(void) {
  struct epoll_event events[EVENTS_AT_ONCE];
  while (holding < watcher_count) {
    int count = epoll_wait(poll_fd, events, EVENTS_AT_ONCE, TIMEOUT_MS);
    if (count == 0) fail("only %d of %d watchers have the value after %d ms", holding, watcher_count, TIMEOUT_MS);
    for (int i = 0; i < count; i++) take_frames(events[i].data.ptr);
  }
}

/* Latencies are measured from just before the write is sent. */
static void make_change(void) {
  uint8_t bytes[256], value[VALUE_BYTES] = {0};
  int length;
  usleep(REST_US);
  write_int(value, ++change);
  struct frame frame = set_frame(bytes, NODE, value, VALUE_BYTES);
  number_frame(bytes, ++writer->sent_count);
  holding = 0;
  double start_ms = now_ms(), start_cpu_ms = cpu_ms();
  send_all(writer, bytes, frame.length);
  wait_until_all_hold();
  busy_ms += now_ms() - start_ms;
  busy_cpu_ms += cpu_ms() - start_cpu_ms;
  middle_ms -= start_ms;
  last_ms -= start_ms;
  if (int_at(wait_for_frame(writer, &length)) != ++writer->response_count) fail("a response arrived out of order");
}

static void print_times(const char *name, const double *times, int count) {
  printf("\"%s\":[", name);
  for (int i = 0; i < count; i++) printf("%s%.3f", i > 0 ? "," : "", times[i]);
  printf("],");
}

static void measure(int changes) {
  double *middles = allocate(changes, sizeof *middles), *lasts = allocate(changes, sizeof *lasts);
  busy_ms = busy_cpu_ms = 0;
  for (int i = 0; i < changes; i++) {
    make_change();
    middles[i] = middle_ms;
    lasts[i] = last_ms;
  }
  putchar('{');
  print_times("middles", middles, changes);
  print_times("lasts", lasts, changes);
  print_line("\"generatorCpu\":%.3f}", busy_cpu_ms / busy_ms);
}

int main(int count, char **args) {
  if (count != 5) fail(USAGE);
  const char *ports = args[1];
  int changes = atoi(args[3]), warm_ups = atoi(args[4]);
  watcher_count = atoi(args[2]);
  if (watcher_count < 1 || changes < 1 || warm_ups < 1) fail(USAGE);

  begin_process();
  double opening_ms = now_ms();
  uint8_t value[VALUE_BYTES] = {0};
  writer = open_sessions(1, ports, TIMEOUT_MS);
  make_nodes(writer, value, VALUE_BYTES);
  watchers = open_sessions(watcher_count, ports, TIMEOUT_MS);
  poll_fd = watch_all(watchers, watcher_count);
  for (int i = 0; i < watcher_count; i++) read_and_watch(&watchers[i]);
  wait_until_all_hold();
  double opened_ms = now_ms() - opening_ms;
  for (int i = 0; i < warm_ups; i++) make_change();
  print_line("{\"openedMs\":%.1f}", opened_ms);
  measure(changes);
  close_sessions(watchers, watcher_count);
  close_sessions(writer, 1);
  return 0;
}
