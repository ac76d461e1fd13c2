/* kvd in C. docs/embedding-c.md has a tutorial. The comments of the C++ headers hold here too.
 *
 *   kvd_call* call = kvd_read(client, kvd_prefix(kvd_text("users/")), NULL, 5000);
 *   if (kvd_call_wait(call, KVD_FOREVER) == KVD_OK) Show(kvd_call_response(call)->kvs);
 *   kvd_call_free(call);
 *
 * Calls: a function that returns a kvd_call starts the work and never returns null. It copies its arguments. Its
 * `timeout_ms` limits the work, or is KVD_FOREVER. Calls that are under way may take effect in any order.
 * Options: a null pointer, and a field that is 0 or null, mean the default.
 * Threads: every function may be called from any thread, unless its comment says otherwise.
 * Ownership: what a function creates may be freed in any order, but not while another thread uses it. Functions whose
 * names end with _free take null. The layouts of the structs do not change; kvd_response may grow at its end.
 */
#ifndef KVD_C_H_
#define KVD_C_H_

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "kvd/version.h"

#ifdef __cplusplus
extern "C" {
#endif

#define KVD_C_API __attribute__((visibility("default")))

/* The codes of gRPC. */
enum {
  KVD_PENDING = -1, /* only from kvd_call_wait */
  KVD_OK = 0,
  KVD_CANCELLED = 1,
  KVD_UNKNOWN = 2,
  KVD_INVALID_ARGUMENT = 3,
  KVD_DEADLINE_EXCEEDED = 4,
  KVD_NOT_FOUND = 5,
  KVD_ALREADY_EXISTS = 6,
  KVD_PERMISSION_DENIED = 7,
  KVD_RESOURCE_EXHAUSTED = 8,
  KVD_FAILED_PRECONDITION = 9,
  KVD_ABORTED = 10,
  KVD_OUT_OF_RANGE = 11,
  KVD_UNIMPLEMENTED = 12,
  KVD_INTERNAL = 13,
  KVD_UNAVAILABLE = 14,
  KVD_DATA_LOSS = 15,
  KVD_UNAUTHENTICATED = 16
};

#define KVD_FOREVER INT64_MAX

/* Keys and values. No zero byte ends them. */
typedef struct kvd_bytes {
  const char* data;
  size_t size;
} kvd_bytes;

typedef struct kvd_member kvd_member;
typedef struct kvd_client kvd_client;
typedef struct kvd_call kvd_call;
typedef struct kvd_queue kvd_queue;
typedef struct kvd_cursor kvd_cursor;
typedef struct kvd_attempt kvd_attempt;
typedef struct kvd_watcher kvd_watcher;
typedef struct kvd_mirror kvd_mirror;
typedef struct kvd_session kvd_session;
typedef struct kvd_claim kvd_claim;
typedef struct kvd_observer kvd_observer;

/* The version of the library that is loaded: "0.9.0". */
KVD_C_API const char* kvd_version(void);

/* --- Ranges of keys --- */

enum { KVD_KEY, KVD_PREFIX, KVD_BETWEEN, KVD_FROM };

typedef struct kvd_range {
  int kind;
  kvd_bytes key;
  kvd_bytes end; /* for KVD_BETWEEN; is not in the range */
} kvd_range;

static inline kvd_bytes kvd_text(const char* text) {
  const kvd_bytes bytes = {text, strlen(text)};
  return bytes;
}
static inline kvd_range kvd_only(kvd_bytes key) {
  const kvd_range range = {KVD_KEY, key, {"", 0}};
  return range;
}
static inline kvd_range kvd_prefix(kvd_bytes prefix) {
  const kvd_range range = {KVD_PREFIX, prefix, {"", 0}};
  return range;
}
static inline kvd_range kvd_between(kvd_bytes first, kvd_bytes end) {
  const kvd_range range = {KVD_BETWEEN, first, end};
  return range;
}
static inline kvd_range kvd_from(kvd_bytes first) {
  const kvd_range range = {KVD_FROM, first, {"", 0}};
  return range;
}

/* --- Responses --- */

typedef struct kvd_kv {
  kvd_bytes key;
  kvd_bytes value;
  int64_t create_revision;
  int64_t mod_revision;
  int64_t version;
  int64_t lease;
} kvd_kv;

typedef struct kvd_change {
  int is_delete; /* then `kv` has only the key and mod_revision */
  kvd_kv kv;
  const kvd_kv* previous; /* or null */
} kvd_change;

typedef struct kvd_lease_info {
  int64_t id;
  int64_t ttl_s;
  int64_t remaining_s;
} kvd_lease_info;

typedef struct kvd_member_status {
  uint64_t member_id;
  uint64_t cluster_id;
  uint64_t leader_id; /* 0: it knows no leader */
  int is_leader;
  int is_learner;
  int64_t revision;
  uint64_t raft_term;
  uint64_t raft_index;
  uint64_t applied_index;
  int64_t database_bytes;
  int64_t used_bytes;
  kvd_bytes version;
} kvd_member_status;

typedef struct kvd_member_info {
  uint64_t id;
  kvd_bytes name;
  const kvd_bytes* peer_urls;
  size_t peer_url_count;
  const kvd_bytes* client_urls;
  size_t client_url_count;
  int is_learner;
} kvd_member_info;

enum { KVD_ACCESS_READ, KVD_ACCESS_WRITE, KVD_ACCESS_READ_WRITE };

typedef struct kvd_permission {
  kvd_range keys;
  int access;
} kvd_permission;

/* The comment of each function names, after "Response:", the fields that it sets. The others are 0. */
typedef struct kvd_response {
  int64_t revision;
  int64_t count;
  int more;
  int yes;
  const kvd_kv* kvs;
  size_t kv_count;
  const kvd_change* changes;
  size_t change_count;
  const struct kvd_response* const* responses;
  size_t response_count;
  const kvd_lease_info* leases;
  size_t lease_count;
  const kvd_bytes* names;
  size_t name_count;
  const kvd_member_info* members;
  size_t member_count;
  const kvd_permission* permissions;
  size_t permission_count;
  const kvd_member_status* status;
} kvd_response;

typedef struct kvd_failure {
  int code;
  const char* message;
  int outcome_unknown; /* a write may have taken effect. Without this mark, a failed write has had none */
  int is_compacted;    /* for KVD_OUT_OF_RANGE: the revision is compacted, and not in the future */
  int64_t
      compact_revision; /* of a watcher that has ended for this cause: the oldest revision that can be watched */
} kvd_failure;

/* --- Calls. One thread at a time uses a call, except for kvd_call_cancel. --- */

/* Returns the code of the call, or KVD_PENDING after `wait_ms`; the call goes on then. 0 only looks. */
KVD_C_API int kvd_call_wait(kvd_call* call, int64_t wait_ms);
/* These wait for the end of the call. What they return is valid until kvd_call_free. */
KVD_C_API const kvd_response* kvd_call_response(kvd_call* call); /* null after a failure */
KVD_C_API const kvd_failure* kvd_call_failure(kvd_call* call);   /* null after a success */
/* Ends the call with KVD_CANCELLED, unless it ends otherwise first. Another thread may be waiting for it. */
KVD_C_API void kvd_call_cancel(kvd_call* call);
/* Calls `done` exactly once when the call has ended, even if it is freed first: on this thread if it has ended already, and
 * otherwise on a thread of the library. `done` may be null. It may free the call if no other thread uses that. From here on,
 * several threads may wait for the call. */
KVD_C_API void kvd_call_notify(kvd_call* call, void (*done)(void* context), void* context);
/* Cancels a call that is under way, without waiting. Also frees an object that the call has made and nobody has taken. */
KVD_C_API void kvd_call_free(kvd_call* call);
/* Waits, frees the call, and returns its code. kvd_error() then has the text. */
KVD_C_API int kvd_call_finish(kvd_call* call);

/* These wait, and return the object that the call has made. The caller then owns it. Null after a failure, the second time,
 * and for a call of another kind. */
KVD_C_API kvd_member* kvd_take_member(kvd_call* call);
KVD_C_API kvd_watcher* kvd_take_watcher(kvd_call* call);
KVD_C_API kvd_mirror* kvd_take_mirror(kvd_call* call);
KVD_C_API kvd_session* kvd_take_session(kvd_call* call);
KVD_C_API kvd_claim* kvd_take_claim(kvd_call* call);
KVD_C_API kvd_observer* kvd_take_observer(kvd_call* call);

/* For event loops: collects the tags of calls that have ended. Null, with errno, if there is no file descriptor. */
KVD_C_API kvd_queue* kvd_queue_new(void);
/* Is readable while the queue has tags. Only poll it. */
KVD_C_API int kvd_queue_fd(const kvd_queue* queue);
/* The queue gets `tag` when the call has ended. */
KVD_C_API void kvd_queue_add(kvd_queue* queue, kvd_call* call, uint64_t tag);
/* Does not wait. Returns how many tags it has written. */
KVD_C_API size_t kvd_queue_take(kvd_queue* queue, uint64_t* tags, size_t capacity);
KVD_C_API void kvd_queue_free(kvd_queue* queue);

/* --- Members and clients (kvd/member.h, kvd/client.h) --- */

enum { KVD_JOIN_NEW, KVD_JOIN_EXISTING, KVD_JOIN_AUTO };

typedef struct kvd_tls_files {
  const char* certificate;
  const char* key;
  const char* ca;
} kvd_tls_files;

typedef struct kvd_peer {
  const char* name;
  const char* url;
} kvd_peer;

typedef struct kvd_member_options {
  const char* data_dir; /* null: in memory. "" is an error */
  const char* const* flags;
  size_t flag_count;
  const char* user;
  const char* password;
  const char* name;
  const char* peer_url;
  const char* client_url;
  const kvd_peer* cluster;
  size_t cluster_size;
  int join;
  const char* cluster_token;
  kvd_tls_files peer_tls;
  kvd_tls_files client_tls;
  int64_t history_revisions;
  int64_t history_s;
  int no_sync; /* the last writes are lost if the machine crashes */
  int64_t quota_bytes;
  int64_t election_timeout_ms;
  /* The member has ended by itself, and is to be stopped. Runs on a thread of the member, and must not stop it. */
  void (*on_end)(int code, const char* why, void* context);
  void* context;
} kvd_member_options;

typedef struct kvd_client_options {
  const char* const* endpoints;
  size_t endpoint_count;
  const char* user;
  const char* password;
  kvd_tls_files tls;
  /* PEM texts, instead of the files. */
  const char* ca_pem;
  const char* certificate_pem;
  const char* key_pem;
} kvd_client_options;

/* Ends when the member serves requests: kvd_take_member. kvd_member_client, kvd_halt and kvd_stop are below. */
KVD_C_API kvd_call* kvd_start_member(const kvd_member_options* options, int64_t timeout_ms);
/* Makes options->data_dir from a backup. `bump_revision` -1: the default. Response: revision. */
KVD_C_API kvd_call* kvd_restore(const char* snapshot, const kvd_member_options* options,
                                int64_t bump_revision, int skip_hash_check, int64_t timeout_ms);
/* Does not wait for a connection. Returns a code, with the text in kvd_error(). kvd_disconnect frees the client. */
KVD_C_API int kvd_open_client(const kvd_client_options* options, kvd_client** client);
/* Ends all calls, watches, mirrors and renewals of the client, which other threads may be using. Later calls fail. */
KVD_C_API void kvd_close_client(kvd_client* client);

/* Further options, as in C++. Set `size` to sizeof(kvd_more_options), so that later versions can add fields. */
typedef struct kvd_more_options {
  size_t size;
  kvd_bytes prefix;
  const char* server_name; /* only for a client; the rest is only for a member */
  int shared;
  int no_wait;
  const char* const* join_urls;
  size_t join_url_count;
  void (*on_leader)(uint64_t leader_id, int is_leader, void* context);
  void* context;
} kvd_more_options;

KVD_C_API kvd_call* kvd_start_member_with(const kvd_member_options* options, const kvd_more_options* more,
                                          int64_t timeout_ms);
KVD_C_API int kvd_open_client_with(const kvd_client_options* options, const kvd_more_options* more,
                                   kvd_client** client);
/* Member::FailOver, TakeBack and Recover. `more`, `to_time` and `timeline` may be null; `to_revision` 0: none. Response:
   revision, the last one that is kept. */
KVD_C_API kvd_call* kvd_fail_over(const kvd_member_options* options, const kvd_more_options* more,
                                  int64_t timeout_ms);
KVD_C_API kvd_call* kvd_take_back(const kvd_member_options* options, const kvd_more_options* more,
                                  int64_t timeout_ms);
KVD_C_API kvd_call* kvd_recover(const char* source, const kvd_member_options* options,
                                const kvd_more_options* more, int64_t to_revision, const char* to_time,
                                const char* timeline, int64_t timeout_ms);
/* Empty without a port. Valid until kvd_stop. */
KVD_C_API const char* kvd_member_client_url(const kvd_member* member);
KVD_C_API const char* kvd_member_peer_url(const kvd_member* member);
/* Ends when the member can write. */
KVD_C_API kvd_call* kvd_wait_ready(kvd_member* member, int64_t timeout_ms);
/* Gives up the leases and locks of the member's client, removes the member from its cluster, and halts it. */
KVD_C_API kvd_call* kvd_leave(kvd_member* member, int64_t timeout_ms);

/* --- Keys (kvd/keys.h) --- */

enum { KVD_BY_KEY, KVD_BY_VERSION, KVD_BY_CREATE_REVISION, KVD_BY_MOD_REVISION, KVD_BY_VALUE };

typedef struct kvd_read_options {
  int64_t revision;
  int64_t limit;
  int reverse;
  int keys_only;
  int count_only;
  int serializable;
  int sort_by;
  int64_t min_mod_revision;
  int64_t max_mod_revision;
  int64_t min_create_revision;
  int64_t max_create_revision;
} kvd_read_options;

typedef struct kvd_write_options {
  int64_t lease;
  int previous;
  int keep_value;
  int keep_lease;
} kvd_write_options;

/* Response: kvs, revision, count (of the whole range), more (the limit has left keys out). */
KVD_C_API kvd_call* kvd_read(kvd_client* client, kvd_range keys, const kvd_read_options* options,
                             int64_t timeout_ms);
/* As kvd_read of one key, for a caller that waits anyway: it may block for up to 100 ms. That is faster in a shared store. */
KVD_C_API kvd_call* kvd_read_key(kvd_client* client, kvd_bytes key, const kvd_read_options* options,
                                 int64_t timeout_ms);
/* Response: revision, kvs (the previous one, if it was asked for and there was one). */
KVD_C_API kvd_call* kvd_write(kvd_client* client, kvd_bytes key, kvd_bytes value,
                              const kvd_write_options* options, int64_t timeout_ms);
/* Response: revision, count, kvs (the deleted ones, with `previous`). */
KVD_C_API kvd_call* kvd_erase(kvd_client* client, kvd_range keys, int previous, int64_t timeout_ms);

/* Reads pages of options->limit keys, all at the revision of the first. Makes no call yet. */
KVD_C_API kvd_cursor* kvd_scan(kvd_client* client, kvd_range keys, const kvd_read_options* options);
/* The call before must have ended. Response: as kvd_read; `more` is 0 in the last page. */
KVD_C_API kvd_call* kvd_cursor_next(kvd_cursor* cursor, int64_t timeout_ms);
KVD_C_API void kvd_cursor_free(kvd_cursor* cursor);

/* --- Transactions (kvd/transaction.h) --- */

enum { KVD_OF_VALUE, KVD_OF_VERSION, KVD_OF_CREATE_REVISION, KVD_OF_MOD_REVISION, KVD_OF_LEASE };
enum { KVD_EQUAL, KVD_NOT_EQUAL, KVD_LESS, KVD_GREATER };
enum { KVD_OP_READ, KVD_OP_WRITE, KVD_OP_ERASE, KVD_OP_TXN };

typedef struct kvd_compare {
  kvd_range keys;
  int target;
  int relation;
  int64_t number;  /* for all targets but KVD_OF_VALUE */
  kvd_bytes value; /* for KVD_OF_VALUE */
} kvd_compare;

typedef struct kvd_op {
  int kind;
  kvd_range keys; /* one key for KVD_OP_WRITE */
  kvd_bytes value;
  kvd_read_options read;
  kvd_write_options write; /* its `previous` is for KVD_OP_ERASE too */
  const struct kvd_txn* txn;
} kvd_op;

typedef struct kvd_txn {
  const kvd_compare* conditions;
  size_t condition_count;
  const kvd_op* then;
  size_t then_count;
  const kvd_op* otherwise;
  size_t otherwise_count;
} kvd_txn;

/* Response: yes (the conditions held), revision, responses (one for each operation that was done). */
KVD_C_API kvd_call* kvd_execute(kvd_client* client, const kvd_txn* txn, int64_t timeout_ms);

/* Runs `body` and commits its writes; after a conflict it runs `body` again. Another code than KVD_OK from `body` ends the
 * call without a write. The work starts only when a thread waits for the call or asks to be notified, and blocks that thread
 * to the end. The client must live until then. Response: revision. */
KVD_C_API kvd_call* kvd_transact(kvd_client* client, int (*body)(kvd_attempt* attempt, void* context),
                                 void* context, int64_t timeout_ms);
/* For `body`. The two calls have ended when they are returned. Response: kvs. */
KVD_C_API kvd_call* kvd_attempt_get(kvd_attempt* attempt, kvd_bytes key);
KVD_C_API kvd_call* kvd_attempt_list(kvd_attempt* attempt, kvd_bytes prefix);
KVD_C_API void kvd_attempt_put(kvd_attempt* attempt, kvd_bytes key, kvd_bytes value, int64_t lease);
KVD_C_API void kvd_attempt_delete(kvd_attempt* attempt, kvd_bytes key);

/* --- Watches and mirrors (kvd/watch.h) --- */

typedef struct kvd_watch_options {
  int64_t from_revision;
  int previous;
  int progress;
  int no_puts;
  int no_deletes;
} kvd_watch_options;

/* kvd_take_watcher. */
KVD_C_API kvd_call* kvd_watch_range(kvd_client* client, kvd_range keys, const kvd_watch_options* options,
                                    int64_t timeout_ms);
/* The watcher goes on after a timeout or kvd_call_cancel, and has ended after any other failure. Changes are lost if the call
 * is freed without a look at its end. Response: changes (none in a report of progress), revision. */
KVD_C_API kvd_call* kvd_watcher_next(kvd_watcher* watcher, int64_t timeout_ms);
KVD_C_API void kvd_watcher_request_progress(kvd_watcher* watcher);
/* Ends the watcher, and the waits for it. */
KVD_C_API void kvd_watcher_cancel(kvd_watcher* watcher);
KVD_C_API void kvd_watcher_free(kvd_watcher* watcher);

/* kvd_take_mirror. `on_change` may be null. It gets all keys first and then each change, on a thread of the library, until
 * kvd_mirror_free has returned. Its argument has `changes` and `revision`, and is valid while it runs. If you free
 * the call before it has ended, `on_change` may still run: cancel it and wait first. */
KVD_C_API kvd_call* kvd_open_mirror(kvd_client* client, kvd_range keys,
                                    void (*on_change)(const kvd_response* changes, void* context),
                                    void* context, int64_t timeout_ms);
/* These four have ended when they are returned. */
KVD_C_API kvd_call* kvd_mirror_get(const kvd_mirror* mirror, kvd_bytes key);     /* Response: kvs */
KVD_C_API kvd_call* kvd_mirror_list(const kvd_mirror* mirror, kvd_bytes prefix); /* Response: as kvd_read */
KVD_C_API kvd_call* kvd_mirror_keys(const kvd_mirror* mirror, kvd_bytes prefix); /* the same, no values */
KVD_C_API kvd_call* kvd_mirror_status(
    const kvd_mirror* mirror); /* fails unless it follows a member that has a leader */
KVD_C_API int64_t kvd_mirror_revision(const kvd_mirror* mirror);
/* The number of keys, and whether the mirror has a key. Both copy nothing. */
KVD_C_API int64_t kvd_mirror_size(const kvd_mirror* mirror);
KVD_C_API int kvd_mirror_contains(const kvd_mirror* mirror, kvd_bytes key);
/* Ends when the mirror has this revision. */
KVD_C_API kvd_call* kvd_mirror_reach(kvd_mirror* mirror, int64_t revision, int64_t timeout_ms);
KVD_C_API void kvd_mirror_free(kvd_mirror* mirror);

/* --- Leases, locks and elections (kvd/lease.h) --- */

/* A lease that nothing renews. `id` 0: the member chooses one. Response of these three: leases (one). */
KVD_C_API kvd_call* kvd_grant_lease(kvd_client* client, int64_t ttl_s, int64_t id, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_renew_lease(kvd_client* client, int64_t id, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_describe_lease(kvd_client* client, int64_t id,
                                       int64_t timeout_ms); /* also names: its keys */
KVD_C_API kvd_call* kvd_revoke_lease(kvd_client* client, int64_t id, int64_t timeout_ms);
/* Response: leases, with only their IDs. */
KVD_C_API kvd_call* kvd_list_leases(kvd_client* client, int64_t timeout_ms);

/* A lease that is renewed in the background, a new one or one that exists: kvd_take_session. If the call is freed
 * without that, a new lease is revoked, and one that existed stays. */
KVD_C_API kvd_call* kvd_open_session(kvd_client* client, int64_t ttl_s, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_resume_session(kvd_client* client, int64_t id, int64_t timeout_ms);
KVD_C_API int64_t kvd_session_id(const kvd_session* session);
KVD_C_API int64_t kvd_session_ttl_s(const kvd_session* session);
KVD_C_API int kvd_session_is_alive(const kvd_session* session);
/* Fails, with the reason, when the session stops being alive. kvd_call_cancel has no effect on it. */
KVD_C_API kvd_call* kvd_session_ended(kvd_session* session);
KVD_C_API kvd_call* kvd_session_revoke(kvd_session* session, int64_t timeout_ms);
/* Stops the renewals, and leaves the lease to its TTL. */
KVD_C_API void kvd_session_detach(kvd_session* session);
/* Revokes a session that is alive, and waits up to 2 seconds for that. */
KVD_C_API void kvd_session_free(kvd_session* session);

typedef struct kvd_claim_options {
  int64_t ttl_s; /* how long others wait after this program has crashed; 0: 15 */
  int no_wait;   /* fails with KVD_ALREADY_EXISTS if another program holds it */
  /* 0: the claim ends once it could not be renewed in time. Otherwise the renewals go on until the cluster says that the
   * lease has ended, and kvd_claim_is_held is 0 meanwhile. For a holder that does not look whether it has lost the claim. */
  int keep_renewing;
} kvd_claim_options;

/* These end when this program holds the lock, or leads the election: kvd_take_claim. */
KVD_C_API kvd_call* kvd_claim_lock(kvd_client* client, kvd_bytes name, const kvd_claim_options* options,
                                   int64_t timeout_ms);
KVD_C_API kvd_call* kvd_campaign(kvd_client* client, kvd_bytes election, kvd_bytes value,
                                 const kvd_claim_options* options, int64_t timeout_ms);
KVD_C_API int kvd_claim_is_held(const kvd_claim* claim);
/* A condition that holds as long as this program is the owner. Its key is the claim's, and lives as long as the claim. Its
 * number is higher for each later owner: a fencing token. */
KVD_C_API kvd_compare kvd_claim_guard(const kvd_claim* claim);
KVD_C_API int64_t kvd_claim_lease(const kvd_claim* claim);
/* As kvd_session_ended. */
KVD_C_API kvd_call* kvd_claim_ended(kvd_claim* claim);
KVD_C_API kvd_call* kvd_claim_proclaim(kvd_claim* claim, kvd_bytes value, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_claim_release(kvd_claim* claim, int64_t timeout_ms);
/* Releases a claim that is held, and waits up to 2 seconds for that. */
KVD_C_API void kvd_claim_free(kvd_claim* claim);

/* Response: kvs (the leader or the holder of the lock, or none). */
KVD_C_API kvd_call* kvd_leader_of(kvd_client* client, kvd_bytes election, int64_t timeout_ms);
/* kvd_take_observer. It reports the present leader, and then each change of the leader or of its value. */
KVD_C_API kvd_call* kvd_observe(kvd_client* client, kvd_bytes election, int64_t timeout_ms);
/* As kvd_watcher_next. Response: as kvd_leader_of. */
KVD_C_API kvd_call* kvd_observer_next(kvd_observer* observer, int64_t timeout_ms);
KVD_C_API void kvd_observer_cancel(kvd_observer* observer);
KVD_C_API void kvd_observer_free(kvd_observer* observer);

/* --- Administration (kvd/admin.h) --- */

KVD_C_API kvd_call* kvd_compact(kvd_client* client, int64_t revision, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_defragment(kvd_client* client, int64_t timeout_ms);
/* Response: count (the bytes of the file). */
KVD_C_API kvd_call* kvd_snapshot(kvd_client* client, const char* path, int64_t timeout_ms);
/* Response: status, names (alarms, and "no leader"). */
KVD_C_API kvd_call* kvd_get_status(kvd_client* client, int64_t timeout_ms);
/* Response: members. */
KVD_C_API kvd_call* kvd_list_members(kvd_client* client, int serializable, int64_t timeout_ms);
/* Response: members (the new one). */
KVD_C_API kvd_call* kvd_add_member(kvd_client* client, const char* const* peer_urls, size_t url_count,
                                   int as_learner, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_promote_member(kvd_client* client, uint64_t id, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_update_member(kvd_client* client, uint64_t id, const char* const* peer_urls,
                                      size_t url_count, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_remove_member(kvd_client* client, uint64_t id, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_move_leader(kvd_client* client, uint64_t id, int64_t timeout_ms);

KVD_C_API kvd_call* kvd_add_user(kvd_client* client, const char* user, const char* password,
                                 int64_t timeout_ms);
KVD_C_API kvd_call* kvd_remove_user(kvd_client* client, const char* user, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_change_password(kvd_client* client, const char* user, const char* password,
                                        int64_t timeout_ms);
KVD_C_API kvd_call* kvd_grant_role(kvd_client* client, const char* user, const char* role,
                                   int64_t timeout_ms);
KVD_C_API kvd_call* kvd_revoke_role(kvd_client* client, const char* user, const char* role,
                                    int64_t timeout_ms);
KVD_C_API kvd_call* kvd_add_role(kvd_client* client, const char* role, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_remove_role(kvd_client* client, const char* role, int64_t timeout_ms);
/* Response of these three: names. */
KVD_C_API kvd_call* kvd_list_users(kvd_client* client, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_list_roles(kvd_client* client, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_roles_of(kvd_client* client, const char* user, int64_t timeout_ms);
/* Response: permissions. */
KVD_C_API kvd_call* kvd_permissions_of(kvd_client* client, const char* role, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_grant_permission(kvd_client* client, const char* role, kvd_range keys, int access,
                                         int64_t timeout_ms);
KVD_C_API kvd_call* kvd_revoke_permission(kvd_client* client, const char* role, kvd_range keys,
                                          int64_t timeout_ms);
KVD_C_API kvd_call* kvd_enable_auth(kvd_client* client, int64_t timeout_ms);
KVD_C_API kvd_call* kvd_disable_auth(kvd_client* client, int64_t timeout_ms);
/* Response: yes. */
KVD_C_API kvd_call* kvd_is_auth_enabled(kvd_client* client, int64_t timeout_ms);

/* --- The process (kvd/log.h) --- */

enum { KVD_LOG_DEBUG, KVD_LOG_INFO, KVD_LOG_WARNING, KVD_LOG_ERROR, KVD_LOG_FATAL };

KVD_C_API void kvd_set_log_level(int level);
/* `handler` gets the lines instead of stderr; null ends that. It runs on the threads of members, must return soon, and must
 * not call this library. */
KVD_C_API void kvd_set_log_handler(void (*handler)(int level, kvd_bytes message, kvd_bytes json,
                                                   void* context),
                                   void* context);
/* A handler for languages that cannot run on any thread: it sends each line of JSON as one message on a socket of type
 * SOCK_SEQPACKET or SOCK_DGRAM. Fatal lines, and lines that the socket does not take at once, go to stderr. */
KVD_C_API void kvd_set_log_socket(int fd);
/* For a thread that reads this socket and blocks all signals. Calls `handler` on that thread, with the signal mask of a log
 * handler. */
KVD_C_API void kvd_run_log_handler(void (*handler)(void* context), void* context);
/* As Member::OnFatalError: the process ends when `handler` has returned. */
KVD_C_API void kvd_on_fatal_error(void (*handler)(const char* what, void* context), void* context);

/* --- Short forms. They block, for 5 seconds at most unless they have a timeout, and return a code. A result or a watch
 * belongs to one thread at a time. --- */

typedef struct kvd_watch kvd_watch;
/* Keys or events. Free it with kvd_free. */
typedef struct kvd_result kvd_result;

/* The text of the last error of this thread. Valid until its next call. */
KVD_C_API const char* kvd_error(void);

/* `data_dir` null: in memory; "" is an error. `flags` as for the program kvd; none: the member is alone and has no port. */
KVD_C_API int kvd_start(const char* data_dir, const char* const* flags, size_t flag_count,
                        kvd_member** member);
/* Stops the member: calls and watches that run in other threads end with an error. */
KVD_C_API void kvd_halt(kvd_member* member);
/* Stops and frees the member and its client, which nothing may use any more: watches are to be freed before. */
KVD_C_API void kvd_stop(kvd_member* member);
KVD_C_API kvd_client* kvd_member_client(kvd_member* member);

/* `user` null: without a login. */
KVD_C_API int kvd_connect(const char* const* endpoints, size_t endpoint_count, const char* user,
                          const char* password, kvd_client** client);
KVD_C_API void kvd_disconnect(kvd_client* client);

KVD_C_API int kvd_put(kvd_client* client, kvd_bytes key, kvd_bytes value, int64_t* revision);
/* Puts only if the key has not changed since `mod_revision`; 0: only if it does not exist. Sets *done to 1 or 0. */
KVD_C_API int kvd_put_if(kvd_client* client, kvd_bytes key, kvd_bytes value, int64_t mod_revision, int* done);
/* The result has one key or none. */
KVD_C_API int kvd_get(kvd_client* client, kvd_bytes key, kvd_result** result);
KVD_C_API int kvd_list(kvd_client* client, kvd_bytes prefix, int64_t limit, kvd_result** result);
KVD_C_API int kvd_delete(kvd_client* client, kvd_bytes key, int64_t* deleted);

/* The changes of all keys with the prefix; `from_revision` 0: from now on. */
KVD_C_API int kvd_watch_prefix(kvd_client* client, kvd_bytes prefix, int64_t from_revision,
                               kvd_watch** watch);
KVD_C_API int kvd_next(kvd_watch* watch, int64_t timeout_ms, kvd_result** result);
/* Ends kvd_next, which another thread may be in. */
KVD_C_API void kvd_cancel(kvd_watch* watch);
KVD_C_API void kvd_unwatch(kvd_watch* watch);

/* What a result holds, at a place below kvd_count. */
KVD_C_API size_t kvd_count(const kvd_result* result);
KVD_C_API kvd_bytes kvd_key(const kvd_result* result, size_t at);
KVD_C_API kvd_bytes kvd_value(const kvd_result* result, size_t at);
KVD_C_API int64_t kvd_mod_revision(const kvd_result* result, size_t at);
/* 1 for the event of a deletion. */
KVD_C_API int kvd_is_delete(const kvd_result* result, size_t at);
KVD_C_API void kvd_free(kvd_result* result);

#ifdef __cplusplus
}
#endif

#endif /* KVD_C_H_ */
