/*
 * Load generator for the ZooKeeper protocol: CONNECTIONS sessions that each keep DEPTH writes in
 * flight. Prints one line when all are connected, and one with the results. Every response is
 * checked, and the number of writes is verified against the node's stat.
 */
#include "zookeeper.h"

#define USAGE "zookeeper-load PORT,… CONNECTIONS DEPTH BYTES COUNT|SECONDSs"

/* Latency histogram in microseconds: exact below 128, then 64 buckets per doubling (1.6 %). */
enum { STEPS = 64, BUCKETS = 32 * STEPS, TIMEOUT_MS = 30000 };

static int64_t buckets[BUCKETS];
static int depth, value_length;
static struct connection *all;
static double *sent_at;
/* The batch of requests that a connection sends next, and the value that each carries. */
static uint8_t *requests, *value;
static int request_length;
static int64_t left, done, errors, own_writes;
static double end_ms, worst_ms;

static void note_latency(double ms) {
  uint64_t us = ms > 0 ? ms * 1e3 : 0;
  int doublings = us < 2 * STEPS ? 0 : 63 - __builtin_clzll(us) - 6;
  int bucket = doublings * STEPS + (us >> doublings);
  buckets[bucket < BUCKETS ? bucket : BUCKETS - 1]++;
  if (ms > worst_ms) worst_ms = ms;
}

static double quantile_ms(double share) {
  int64_t seen = 0;
  int bucket = 0;
  while (bucket < BUCKETS - 1 && (seen += buckets[bucket]) <= share * done) bucket++;
  int doublings = bucket < 2 * STEPS ? 0 : bucket / STEPS - 1;
  return ((uint64_t)(bucket - doublings * STEPS) << doublings) / 1e3;
}

static void prepare_requests(void) {
  requests = allocate(depth, value_length + 256);
  request_length = set_frame(requests, NODE, value, value_length).length;
  for (int i = 1; i < depth; i++) memcpy(requests + i * request_length, requests, request_length);
}

/* Refills the connection's pipeline with a single write. */
static void fill_up(struct connection *connection, double now) {
  double *times = sent_at + (connection - all) * depth;
  int count = 0;
  while (connection->sent_count - connection->response_count < depth && left > 0 && now < end_ms) {
    times[connection->sent_count % depth] = now;
    number_frame(requests + count++ * request_length, ++connection->sent_count);
    left--;
  }
  if (count > 0) send_all(connection, requests, (size_t)count * request_length);
}

static void read_responses(struct connection *connection, double now) {
  const double *times = sent_at + (connection - all) * depth;
  const uint8_t *reply;
  int length;
  if (!receive(connection)) fail("a member closed a connection");
  while ((reply = next_frame(connection, &length)) != NULL) {
    note_latency(now - times[connection->response_count % depth]);
    if (int_at(reply) != ++connection->response_count) fail("a response arrived out of order");
    done++;
    if (int_at(reply + ERROR_AT) != 0) errors++;
  }
}

/*
 * Returns the number of applied changes, from the node's version. It uses a write, whose response
 * reflects all earlier writes. ZooKeeper does not guarantee that for reads.
 */
static int32_t count_effects(void) {
  uint8_t *bytes = allocate(1, value_length + 256);
  struct frame frame = set_frame(bytes, NODE, value, value_length);
  int32_t found = int_at(round_trip(&all[0], frame) + VERSION_AT);
  free(bytes);
  return found - ++own_writes;
}

static void run(int connections) {
  struct epoll_event events[EVENTS_AT_ONCE];
  int poll = watch_all(all, connections);
  for (int i = 0; i < connections; i++) fill_up(&all[i], now_ms());
  for (int64_t open = 1; open > 0;) {
    int count = epoll_wait(poll, events, EVENTS_AT_ONCE, TIMEOUT_MS);
    if (count == 0) fail("timed out after %d ms", TIMEOUT_MS);
    for (int i = 0; i < count; i++) {
      struct connection *connection = events[i].data.ptr;
      read_responses(connection, now_ms());
      fill_up(connection, now_ms());
    }
    open = left > 0 && now_ms() < end_ms;
    for (int i = 0; i < connections && open == 0; i++) open = all[i].sent_count - all[i].response_count;
  }
}

static void report(double took_ms, double cpu) {
  print_line("{\"perSecond\":%.1f,\"done\":%ld,\"errors\":%ld,\"p50Ms\":%.3f,\"p90Ms\":%.3f,\"p99Ms\":%.3f,\"p99.9Ms\":%.3f,"
      "\"maxMs\":%.3f,\"generatorCpu\":%.3f}",
      done / took_ms * 1e3, (long)done, (long)errors, quantile_ms(0.5), quantile_ms(0.9), quantile_ms(0.99),
      quantile_ms(0.999), worst_ms, cpu / took_ms);
}

/* Parses a request count such as `100000`, or a duration such as `5s`. */
static void run_for(int connections, const char *amount) {
  bool is_timed = strchr(amount, 's') != NULL;
  double start_ms = now_ms(), start_cpu = cpu_ms();
  left = is_timed ? INT64_MAX : atoll(amount);
  end_ms = is_timed ? start_ms + atof(amount) * 1e3 : start_ms + 1e12;
  run(connections);
  report(now_ms() - start_ms, cpu_ms() - start_cpu);
}

static void prepare(int connections) {
  value = allocate(1, value_length + 1);
  memset(value, 'x', value_length);
  prepare_requests();
  make_nodes(&all[0], value, value_length);
  sent_at = allocate((size_t)connections * depth, sizeof *sent_at);
}

int main(int count, char **args) {
  if (count != 6) fail(USAGE);
  const char *ports = args[1], *amount = args[5];
  int connections = atoi(args[2]);
  depth = atoi(args[3]);
  value_length = atoi(args[4]);
  bool fits = value_length >= 0 && value_length <= IN_BYTES / 2;
  if (connections < 1 || depth < 1 || !fits || atof(amount) <= 0) fail(USAGE);

  begin_process();
  double opening_ms = now_ms();
  all = open_sessions(connections, ports, TIMEOUT_MS);
  prepare(connections);
  int32_t before = count_effects();
  print_line("{\"openedMs\":%.1f}", now_ms() - opening_ms);
  run_for(connections, amount);
  int32_t effects = count_effects() - before;
  if (effects != done - errors) fail("%ld acknowledged writes made %d changes", (long)(done - errors), effects);
  close_sessions(all, connections);
  return 0;
}
