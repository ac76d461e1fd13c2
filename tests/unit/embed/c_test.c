/* What kvd/c.h has beyond the functions that the Python tests reach. install_test.sh builds it as C99. */
#define _POSIX_C_SOURCE 200809L
#include <kvd/c.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#define CHECK(condition) ((condition) ? (void)0 : Fail(__LINE__, #condition))

enum { kWaitMs = 30000 };

static void Fail(int line, const char* condition) {
  fprintf(stderr, "c_test.c:%d: %s; last error: %s\n", line, condition, kvd_error());
  exit(1);
}

static int HasValue(kvd_client* client, const char* key, const char* value) {
  kvd_result* result = NULL;
  CHECK(kvd_get(client, kvd_text(key), &result) == KVD_OK);
  const int has = kvd_count(result) == 1 && kvd_value(result, 0).size == strlen(value) &&
                  memcmp(kvd_value(result, 0).data, value, strlen(value)) == 0;
  kvd_free(result);
  return has;
}

static void ShortForms(kvd_client* client) {
  int64_t revision = 0;
  int done = 0;
  kvd_watch* watch = NULL;
  kvd_result* events = NULL;
  CHECK(kvd_put(client, kvd_text("s"), kvd_text("1"), &revision) == KVD_OK);
  CHECK(kvd_put_if(client, kvd_text("s"), kvd_text("2"), revision, &done) == KVD_OK && done);
  CHECK(kvd_put_if(client, kvd_text("s"), kvd_text("3"), revision, &done) == KVD_OK && !done);
  CHECK(kvd_put_if(client, kvd_text("s"), kvd_text("3"), 0, &done) == KVD_OK && !done);
  CHECK(kvd_put_if(client, kvd_text("first"), kvd_text("1"), 0, &done) == KVD_OK && done);
  CHECK(kvd_watch_prefix(client, kvd_text("s"), revision, &watch) == KVD_OK);
  CHECK(kvd_next(watch, kWaitMs, &events) == KVD_OK && kvd_mod_revision(events, 0) == revision);
  kvd_free(events);
  kvd_unwatch(watch);
  CHECK(kvd_put(client, kvd_text(""), kvd_text(""), NULL) == KVD_INVALID_ARGUMENT);
  CHECK(strstr(kvd_error(), "key is not provided") != NULL);
}

static void ResumeWithoutTaking(kvd_client* client) {
  CHECK(kvd_call_finish(kvd_grant_lease(client, 600, 77, kWaitMs)) == KVD_OK);
  kvd_call_free(kvd_resume_session(client, 77, kWaitMs));
  CHECK(kvd_call_finish(kvd_resume_session(client, 77, kWaitMs)) == KVD_OK);
  kvd_call* resuming = kvd_resume_session(client, 77, kWaitMs);
  kvd_session* session = kvd_take_session(resuming);
  kvd_call_free(resuming);
  CHECK(session != NULL && kvd_session_is_alive(session));
  kvd_session_free(session);
  CHECK(kvd_call_finish(kvd_renew_lease(client, 77, kWaitMs)) == KVD_NOT_FOUND);
}

struct Body {
  kvd_client* client;
  int runs;
  int code;
};

/* Another write interferes with its first run. */
static int CopyFromTo(kvd_attempt* attempt, void* context) {
  struct Body* body = context;
  kvd_call* read = kvd_attempt_get(attempt, kvd_text("from"));
  kvd_attempt_put(attempt, kvd_text("to"), kvd_call_response(read)->kvs[0].value, 0);
  kvd_call_free(read);
  kvd_attempt_delete(attempt, kvd_text("from"));
  read = kvd_attempt_list(attempt, kvd_text("from"));
  CHECK(kvd_call_response(read)->kv_count == 0);
  kvd_call_free(read);
  if (++body->runs == 1) CHECK(kvd_put(body->client, kvd_text("from"), kvd_text("new"), NULL) == KVD_OK);
  return body->code;
}

static void Transact(kvd_client* client) {
  struct Body failing = {client, 0, KVD_ABORTED};
  struct Body body = {client, 0, KVD_OK};
  CHECK(kvd_put(client, kvd_text("from"), kvd_text("old"), NULL) == KVD_OK);
  CHECK(kvd_call_finish(kvd_transact(client, CopyFromTo, &failing, kWaitMs)) == KVD_ABORTED);
  kvd_call* cancelled = kvd_transact(client, CopyFromTo, &body, kWaitMs);
  kvd_call_free(cancelled);
  CHECK(body.runs == 0 && !HasValue(client, "to", "old"));
  CHECK(kvd_call_finish(kvd_transact(client, CopyFromTo, &body, kWaitMs)) == KVD_OK);
  CHECK(body.runs == 2 && HasValue(client, "to", "new"));
}

static void InvalidArguments(kvd_client* client) {
  const kvd_range odd = {9, {"k", 1}, {"", 0}};
  kvd_op op = {.kind = KVD_OP_WRITE, .keys = kvd_prefix(kvd_text("k"))};
  const kvd_txn txn = {.then = &op, .then_count = 1};
  CHECK(kvd_call_finish(kvd_erase(client, odd, 0, kWaitMs)) == KVD_INVALID_ARGUMENT);
  CHECK(strstr(kvd_error(), "kind of range") != NULL);
  CHECK(kvd_call_finish(kvd_execute(client, &txn, kWaitMs)) == KVD_INVALID_ARGUMENT);
  op = (kvd_op){.kind = KVD_OP_TXN, .txn = &txn};
  CHECK(kvd_call_finish(kvd_execute(client, &txn, kWaitMs)) == KVD_INVALID_ARGUMENT);
  kvd_cursor* cursor = kvd_scan(client, odd, NULL);
  CHECK(kvd_call_finish(kvd_cursor_next(cursor, kWaitMs)) == KVD_INVALID_ARGUMENT);
  kvd_cursor_free(cursor);
}

static void Post(void* semaphore) {
  sem_post(semaphore);
}

static void CancelAndNotify(kvd_client* client) {
  sem_t ended;
  sem_init(&ended, 0, 0);
  kvd_call* first = kvd_claim_lock(client, kvd_text("door"), NULL, kWaitMs);
  CHECK(kvd_take_watcher(first) == NULL);
  kvd_claim* claim = kvd_take_claim(first);
  CHECK(claim != NULL && kvd_take_claim(first) == NULL);
  kvd_call_free(first);

  kvd_call* cancelled = kvd_claim_lock(client, kvd_text("door"), NULL, KVD_FOREVER);
  kvd_call* freed = kvd_claim_lock(client, kvd_text("door"), NULL, KVD_FOREVER);
  CHECK(kvd_call_wait(cancelled, 10) == KVD_PENDING);
  kvd_call_notify(cancelled, Post, &ended);
  kvd_call_notify(freed, Post, &ended);
  kvd_call_cancel(cancelled);
  kvd_call_free(freed);
  sem_wait(&ended);
  sem_wait(&ended);
  CHECK(kvd_call_response(cancelled) == NULL && kvd_call_failure(cancelled)->code == KVD_CANCELLED);
  kvd_call_free(cancelled);
  kvd_claim_free(claim);
  /* The second call gets the lock only if freeing the first has released it. */
  CHECK(kvd_call_finish(kvd_claim_lock(client, kvd_text("door"), NULL, kWaitMs)) == KVD_OK);
  CHECK(kvd_call_finish(kvd_claim_lock(client, kvd_text("door"), NULL, kWaitMs)) == KVD_OK);
}

static volatile sig_atomic_t signals_taken;

static void TakeSignal(int number) {
  signals_taken += number == SIGUSR1;
}

static void RaiseAndPost(void* semaphore) {
  raise(SIGUSR1);
  sem_post(semaphore);
}

/* The second call ends on a thread of its own. */
static void RaiseInCallbacks(kvd_member* member) {
  const struct sigaction action = {.sa_handler = TakeSignal};
  sem_t ended;
  sem_init(&ended, 0, 0);
  sigaction(SIGUSR1, &action, NULL);
  kvd_call* waiting = kvd_claim_lock(kvd_member_client(member), kvd_text("door"), NULL, kWaitMs);
  kvd_call_notify(waiting, RaiseAndPost, &ended);
  sem_wait(&ended);
  kvd_call_free(waiting);
  waiting = kvd_wait_ready(member, kWaitMs);
  kvd_call_notify(waiting, RaiseAndPost, &ended);
  sem_wait(&ended);
  kvd_call_free(waiting);
  CHECK(signals_taken == 2);
}

static void CountLine(int level, kvd_bytes message, kvd_bytes json, void* lines) {
  if (level == KVD_LOG_INFO && message.size > 0 && json.data[0] == '{') ++*(int*)lines;
}

int main(void) {
  int lines = 0;
  CHECK(strcmp(kvd_version(), KVD_VERSION_STRING) == 0);
  kvd_set_log_level(KVD_LOG_INFO);
  kvd_set_log_handler(CountLine, &lines);
  kvd_call* start = kvd_start_member(NULL, kWaitMs);
  kvd_member* member = kvd_take_member(start);
  CHECK(kvd_call_finish(start) == KVD_OK);
  kvd_set_log_level(KVD_LOG_WARNING);
  kvd_set_log_handler(NULL, NULL);
  CHECK(lines > 0);

  kvd_client* client = kvd_member_client(member);
  ShortForms(client);
  Transact(client);
  InvalidArguments(client);
  CancelAndNotify(client);
  ResumeWithoutTaking(client);
  RaiseInCallbacks(member);
  kvd_stop(member);
  return 0;
}
