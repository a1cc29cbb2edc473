/*
 * Measures stale reads. One client writes at the first member, and as soon as the write is
 * acknowledged another client reads at a different member. Prints one line when all clients are
 * connected, and one with how many of the READS missed the write.
 */
#include "zookeeper.h"

#define USAGE "zookeeper-elsewhere WRITE_PORT READ_PORT,… READS"

enum { VALUE_BYTES = 100, TIMEOUT_MS = 30000, REST_US = 1000 };

static int32_t change;

/* Each value starts with its sequence number. */
static void write_next(struct connection *writer) {
  uint8_t bytes[256], value[VALUE_BYTES] = {0};
  write_int(value, ++change);
  if (int_at(round_trip(writer, set_frame(bytes, NODE, value, VALUE_BYTES)) + ERROR_AT) != 0) fail("a write failed");
}

static bool holds_it(struct connection *reader) {
  uint8_t bytes[128];
  const uint8_t *reply = round_trip(reader, get_frame(bytes, false));
  if (int_at(reply + ERROR_AT) != 0) return false;
  return int_at(reply + BODY_AT + 4) == change;
}

int main(int count, char **args) {
  if (count != 4) fail(USAGE);
  int ports[MEMBERS_MAX], reads = atoi(args[3]), members = read_ports(args[2], ports), missed = 0;
  if (members < 1 || reads < 1) fail(USAGE);

  begin_process();
  double opening_ms = now_ms();
  struct connection *writer = open_sessions(1, args[1], TIMEOUT_MS);
  struct connection *readers = open_sessions(members, args[2], TIMEOUT_MS);
  uint8_t value[VALUE_BYTES] = {0};
  make_nodes(writer, value, VALUE_BYTES);
  print_line("{\"openedMs\":%.1f}", now_ms() - opening_ms);

  double start_ms = now_ms(), start_cpu_ms = cpu_ms();
  for (int i = 0; i < reads; i++) {
    usleep(REST_US);
    write_next(writer);
    if (!holds_it(&readers[i % members])) missed++;
  }
  print_line("{\"missed\":%d,\"generatorCpu\":%.3f}", missed, (cpu_ms() - start_cpu_ms) / (now_ms() - start_ms));
  close_sessions(readers, members);
  close_sessions(writer, 1);
  return 0;
}
