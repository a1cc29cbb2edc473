/* Compatibility tests for ZooKeeper's C client. Usage: c_client MEMBERS */
#include <arpa/inet.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include <zookeeper.h>

#define WAIT_TIMEOUT_MS 20000
#define TIMEOUT_MS 10000
/* A session timeout that is short enough for a test to wait for its expiry. */
#define SHORT_MS 3000
#define EVENTS 64

/* Asserts equality. The first failed assertion ends the step. */
#define SAME(expected, actual)                                                                  \
  do {                                                                                          \
    long want_ = (long)(expected), got_ = (long)(actual);                                       \
    if (want_ != got_) {                                                                        \
      snprintf(failure, sizeof failure, "line %d: expected %ld, got %ld", __LINE__, want_, got_); \
      return;                                                                                   \
    }                                                                                           \
  } while (0)
#define SAME_TEXT(expected, actual) SAME(0, strcmp(expected, actual))

typedef struct {
  char text[EVENTS][128];
  int written, read;
} events_t;

static const char *members;
static zhandle_t *client;
static char failure[256];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void pause_ms(int ms) {
  struct timespec span = {ms / 1000, (ms % 1000) * 1000000L};
  nanosleep(&span, NULL);
}

static void step(const char *name, void (*body)(void)) {
  failure[0] = 0;
  body();
  if (failure[0]) printf("FAILED %s: %s\n", name, failure);
  else printf("ok %s\n", name);
}

static void request_fault(const char *what) {
  char response[16];
  printf("ask %s\n", what);
  if (!fgets(response, sizeof response, stdin)) exit(1);
}

static void watcher(zhandle_t *from, int type, int state, const char *path, void *context) {
  static const char *const names[] = {"?", "created", "deleted", "changed", "child"};
  events_t *events = context;
  if (events == NULL || type < 1 || type > 4) return;
  pthread_mutex_lock(&lock);
  snprintf(events->text[events->written++ % EVENTS], 128, "%s %s", names[type], path);
  pthread_mutex_unlock(&lock);
}

/* Waits for the next event and returns its description, or "nothing" on timeout. */
static const char *next_event(events_t *events) {
  for (int waited = 0; waited < WAIT_TIMEOUT_MS; waited += 10) {
    pthread_mutex_lock(&lock);
    int is_there = events->read < events->written;
    pthread_mutex_unlock(&lock);
    if (is_there) return events->text[events->read++ % EVENTS];
    pause_ms(10);
  }
  return "nothing";
}

static int reaches(zhandle_t *handle, int state) {
  for (int waited = 0; waited < WAIT_TIMEOUT_MS; waited += 10) {
    if (zoo_state(handle) == state) return 1;
    pause_ms(10);
  }
  return 0;
}

static zhandle_t *open_client(int timeout_ms, const clientid_t *id) {
  zhandle_t *opened = zookeeper_init(members, watcher, timeout_ms, id, NULL, 0);
  if (!reaches(opened, ZOO_CONNECTED_STATE)) exit(1);
  return opened;
}

static int create(zhandle_t *handle, const char *path, int flags, char *name, int size) {
  return zoo_create(handle, path, "", 0, &ZOO_OPEN_ACL_UNSAFE, flags, name, size);
}

static void done(int code, const char *value, const void *data) {
  *(volatile int *)data = code == ZOK ? 1 : code;
}

/* Syncs with the leader, so that later reads see the earlier writes of other clients. */
static void sync_with_others(void) {
  volatile int is_done = 0;
  zoo_async(client, "/", done, (const void *)&is_done);
  while (!is_done) pause_ms(1);
}

static void operations(void) {
  char name[64], data[16];
  struct Stat stat;
  int length = sizeof data;
  SAME(ZOK, zoo_create2(client, "/basic", "one", 3, &ZOO_OPEN_ACL_UNSAFE, 0, name, 64, &stat));
  SAME_TEXT("/basic", name);
  SAME(3, stat.dataLength);
  SAME(ZOK, zoo_set2(client, "/basic", "two!", 4, 0, &stat));
  SAME(1, stat.version);
  SAME(ZOK, zoo_get(client, "/basic", 0, data, &length, &stat));
  SAME(4, length);
  SAME(0, memcmp("two!", data, 4));
  SAME(ZBADVERSION, zoo_set(client, "/basic", "", 0, 7));
  SAME(ZNODEEXISTS, create(client, "/basic", 0, NULL, 0));
  SAME(ZOK, create(client, "/basic/child", 0, NULL, 0));
  SAME(ZNOTEMPTY, zoo_delete(client, "/basic", -1));
  SAME(ZOK, zoo_delete(client, "/basic/child", 0));
  SAME(ZOK, zoo_delete(client, "/basic", 1));
  SAME(ZNONODE, zoo_exists(client, "/basic", 0, &stat));
}

static void ephemerals_and_sequences(void) {
  char name[64];
  struct Stat stat;
  struct String_vector names;
  zhandle_t *other = open_client(TIMEOUT_MS, NULL);
  SAME(ZOK, create(other, "/seq", 0, NULL, 0));
  SAME(ZOK, create(other, "/seq/n-", ZOO_EPHEMERAL | ZOO_SEQUENCE, name, 64));
  SAME_TEXT("/seq/n-0000000000", name);
  SAME(ZOK, create(other, "/seq/n-", ZOO_SEQUENCE, name, 64));
  SAME_TEXT("/seq/n-0000000001", name);
  sync_with_others();
  SAME(ZOK, zoo_exists(client, "/seq/n-0000000000", 0, &stat));
  SAME(zoo_client_id(other)->client_id, stat.ephemeralOwner);
  zookeeper_close(other);
  sync_with_others();
  SAME(ZOK, zoo_get_children2(client, "/seq", 0, &names, &stat));
  SAME(1, names.count);
  SAME_TEXT("n-0000000001", names.data[0]);
  deallocate_String_vector(&names);
}

static void watches(void) {
  static events_t events;
  struct Stat stat;
  struct String_vector names;
  char data[8];
  int length = sizeof data;
  SAME(ZNONODE, zoo_wexists(client, "/watched", watcher, &events, &stat));
  SAME(ZOK, create(client, "/watched", 0, NULL, 0));
  SAME_TEXT("created /watched", next_event(&events));
  SAME(ZOK, zoo_wget(client, "/watched", watcher, &events, data, &length, &stat));
  SAME(ZOK, zoo_set(client, "/watched", "a", 1, -1));
  SAME(ZOK, zoo_set(client, "/watched", "b", 1, -1));
  SAME_TEXT("changed /watched", next_event(&events));
  SAME(ZOK, zoo_wget_children(client, "/watched", watcher, &events, &names));
  deallocate_String_vector(&names);
  SAME(ZOK, create(client, "/watched/child", 0, NULL, 0));
  SAME_TEXT("child /watched", next_event(&events));
  SAME(events.written, events.read);
  SAME(ZOK, zoo_wexists(client, "/watched", watcher, &events, &stat));
  SAME(ZOK, zoo_remove_watches(client, "/watched", ZWATCHTYPE_DATA, watcher, &events, 0));
  SAME(ZNOWATCHER, zoo_remove_watches(client, "/watched", ZWATCHTYPE_DATA, watcher, &events, 0));
}

static void transactions(void) {
  char name[64];
  struct Stat stat;
  zoo_op_t ops[4];
  zoo_op_result_t results[4];
  zoo_create_op_init(&ops[0], "/tx", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, name, 64);
  zoo_check_op_init(&ops[1], "/tx", 0);
  zoo_set_op_init(&ops[2], "/tx", "x", 1, 0, &stat);
  zoo_create_op_init(&ops[3], "/tx/child", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, name, 64);
  SAME(ZOK, zoo_multi(client, 4, ops, results));
  SAME(1, stat.version);
  zoo_delete_op_init(&ops[0], "/tx/child", -1);
  zoo_delete_op_init(&ops[1], "/nobody", -1);
  SAME(ZNONODE, zoo_multi(client, 2, ops, results));
  SAME(ZOK, results[0].err);
  SAME(ZNONODE, results[1].err);
  SAME(ZOK, zoo_exists(client, "/tx/child", 0, &stat));
}

static void access_lists(void) {
  char data[8];
  int length = sizeof data;
  struct Stat stat;
  struct ACL_vector list;
  zhandle_t *owner = open_client(TIMEOUT_MS, NULL);
  zoo_add_auth(owner, "digest", "dora:secret", 11, (void_completion_t)NULL, NULL);
  SAME(ZOK, zoo_create(owner, "/doras", "hers", 4, &ZOO_CREATOR_ALL_ACL, 0, NULL, 0));
  sync_with_others();
  SAME(ZNOAUTH, zoo_get(client, "/doras", 0, data, &length, &stat));
  length = sizeof data;
  SAME(ZOK, zoo_get(owner, "/doras", 0, data, &length, &stat));
  SAME(ZOK, zoo_get_acl(owner, "/doras", &list, &stat));
  SAME(1, list.count);
  SAME_TEXT("digest", list.data[0].id.scheme);
  SAME(ZOK, zoo_set_acl(owner, "/doras", 0, &ZOO_READ_ACL_UNSAFE));
  deallocate_ACL_vector(&list);
  zookeeper_close(owner);
  sync_with_others();
  length = sizeof data;
  SAME(ZOK, zoo_get(client, "/doras", 0, data, &length, &stat));
  SAME(4, length);
}

static void containers_and_ttl(void) {
  static events_t events;
  struct Stat stat;
  const struct ACL_vector *all = &ZOO_OPEN_ACL_UNSAFE;
  SAME(ZOK, create(client, "/box", ZOO_CONTAINER, NULL, 0));
  SAME(ZOK, zoo_create_ttl(client, "/short", "", 0, all, ZOO_PERSISTENT_WITH_TTL, 500, NULL, 0));
  SAME(ZOK, zoo_wexists(client, "/short", watcher, &events, &stat));
  SAME(0, stat.ephemeralOwner & 0x00ffffffffffff00);
  SAME_TEXT("deleted /short", next_event(&events));
}

/*
 * Checks that the session, ephemerals and watches survive a fault. A second client writes, because
 * this one may be reconnecting.
 */
static void survives(const char *path, const char *fault) {
  static events_t events;
  struct Stat stat;
  int64_t id = zoo_client_id(client)->client_id;
  SAME(ZOK, create(client, path, ZOO_EPHEMERAL, NULL, 0));
  SAME(ZOK, zoo_wexists(client, path, watcher, &events, &stat));
  request_fault(fault);
  zhandle_t *other = open_client(TIMEOUT_MS, NULL);
  SAME(ZOK, zoo_set(other, path, "x", 1, -1));
  zookeeper_close(other);
  char expected[64];
  snprintf(expected, sizeof expected, "changed %s", path);
  SAME_TEXT(expected, next_event(&events));
  SAME(1, reaches(client, ZOO_CONNECTED_STATE));
  SAME(id, zoo_client_id(client)->client_id);
  SAME(ZOK, zoo_exists(client, path, 0, &stat));
  SAME(id, stat.ephemeralOwner);
}

static void member_stopped(void) {
  struct sockaddr_in at;
  socklen_t size = sizeof at;
  char fault[32];
  zookeeper_get_connected_host(client, (struct sockaddr *)&at, &size);
  snprintf(fault, sizeof fault, "kill %d", ntohs(at.sin_port));
  survives("/moves", fault);
}

static void leader_killed(void) { survives("/leaderless", "kill leader"); }

static void expiry(void) {
  struct Stat stat;
  zhandle_t *frozen = open_client(SHORT_MS, NULL);
  SAME(ZOK, create(frozen, "/frozen", ZOO_EPHEMERAL, NULL, 0));
  request_fault("freeze /frozen");
  SAME(1, reaches(frozen, ZOO_EXPIRED_SESSION_STATE));
  SAME(1, is_unrecoverable(frozen) != 0);
  zookeeper_close(frozen);
  sync_with_others();
  SAME(ZNONODE, zoo_exists(client, "/frozen", 0, &stat));
}

int main(int count, char **arguments) {
  members = arguments[1];
  setvbuf(stdout, NULL, _IOLBF, 0);
  zoo_set_debug_level(0);
  client = open_client(TIMEOUT_MS, NULL);
  step("basic operations: a node is created, read, changed and deleted", operations);
  step("ephemerals and sequences: sequence numbers increase, and ephemerals are deleted on close", ephemerals_and_sequences);
  step("watches: each watch fires exactly once, and can be removed", watches);
  step("transactions: a transaction applies all operations or none", transactions);
  step("access lists: only the creator's credentials can read a node with CREATOR_ALL_ACL", access_lists);
  step("containers and ttl: a node is deleted when its TTL expires", containers_and_ttl);
  step("a member stopped: the session, ephemerals and watches continue on another member", member_stopped);
  request_fault("start all");
  step("the leader killed: the session, ephemerals and watches survive a leader change", leader_killed);
  step("expiry: a client that pauses past its timeout is notified that its session expired", expiry);
  zookeeper_close(client);
  printf("end\n");
  return 0;
}
