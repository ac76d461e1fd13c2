import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.ClientBuilder;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.kv.TxnResponse;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import io.grpc.Context;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;

/** jetcd with its defaults, as a program for the drill. programs.py describes its input and output. */
public final class Jetcd {
  private static final int TAG_BYTES = 16;

  private final Client client;
  private final long timeoutSeconds;

  private Jetcd(String endpoints, String user, String password, long timeoutSeconds) {
    ClientBuilder builder = Client.builder().endpoints(endpoints.split(","));
    this.client = (user.equals("-") ? builder : builder.user(bytes(user)).password(bytes(password))).build();
    this.timeoutSeconds = timeoutSeconds;
  }

  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  private String update(ByteSequence key, long revision, int size, String tag) throws Exception {
    byte[] value = new byte[size];
    ThreadLocalRandom.current().nextBytes(value);
    System.arraycopy(tag.getBytes(UTF_8), 0, value, 0, TAG_BYTES);
    TxnResponse response = client.getKVClient().txn()
        .If(new Cmp(key, Cmp.Op.EQUAL, CmpTarget.modRevision(revision)))
        .Then(Op.put(key, ByteSequence.from(value), PutOption.DEFAULT))
        .Else(Op.get(key, GetOption.DEFAULT))
        .commit().get(timeoutSeconds, TimeUnit.SECONDS);
    if (response.isSucceeded()) {
      return response.getHeader().getRevision() + " " + tag;
    }
    for (KeyValue stored : response.getGetResponses().get(0).getKvs()) {
      return stored.getModRevision() + " " + stored.getValue().substring(0, TAG_BYTES).toString(UTF_8);
    }
    return "0 none";
  }

  private String watch(String id, ByteSequence prefix, long revision) throws Exception {
    CompletableFuture<String> end = new CompletableFuture<>();
    Watch.Listener listener = Watch.listener(
        response -> response.getEvents().forEach(
            event -> System.out.println(id + " event " + event.getKeyValue().getModRevision())),
        end::completeExceptionally, () -> end.complete(""));
    WatchOption option = WatchOption.builder().isPrefix(true).withRevision(revision).build();
    try (AutoCloseable watcher = client.getWatchClient().watch(prefix, option, listener)) {
      return end.get();
    }
  }

  private String keep(long lease) throws Exception {
    CompletableFuture<String> end = new CompletableFuture<>();
    try (AutoCloseable renewals = client.getLeaseClient().keepAlive(lease, Observers.<LeaseKeepAliveResponse>builder()
        .onError(end::completeExceptionally).onCompleted(() -> end.complete("")).build())) {
      return end.get();
    }
  }

  private String list(ByteSequence prefix) throws Exception {
    GetOption option = GetOption.builder().isPrefix(true).build();
    return "" + client.getKVClient().get(prefix, option).get(10 * timeoutSeconds, TimeUnit.SECONDS).getKvs().size();
  }

  private String burst(String prefix, int puts, int cancels) throws Exception {
    // To close a watcher does not cancel its stream. To cancel its context does.
    List<Runnable> ends = new ArrayList<>();
    for (int i = 0; i < puts * cancels; i++) {
      Context.CancellableContext context = Context.current().withCancellation();
      Watch.Watcher watcher = context.call(() -> client.getWatchClient().watch(bytes(prefix), response -> { }));
      ends.add(() -> {
        watcher.close();
        context.cancel(null);
      });
    }
    if (cancels > 0) {
      client.getKVClient().get(bytes(prefix)).get(timeoutSeconds, TimeUnit.SECONDS); // the streams are open by then
    }
    CompletableFuture<?>[] calls = new CompletableFuture<?>[puts];
    for (int i = 0; i < puts; i++) {
      calls[i] = client.getKVClient().put(bytes(prefix + i), bytes("value"));
      ends.subList(i * cancels, (i + 1) * cancels).forEach(Runnable::run);
    }
    CompletableFuture.allOf(calls).get(timeoutSeconds, TimeUnit.SECONDS);
    return "";
  }

  private void call(String[] words) {
    String id = words[0];
    try {
      System.out.println(id + " ok " + switch (words[2]) {
        case "update" -> update(bytes(words[3]), Long.parseLong(words[4]), Integer.parseInt(words[5]), words[6]);
        case "watch" -> watch(id, bytes(words[3]), Long.parseLong(words[4]));
        case "keep" -> keep(Long.parseLong(words[3]));
        case "list" -> list(bytes(words[3]));
        case "burst" -> burst(words[3], Integer.parseInt(words[4]), Integer.parseInt(words[5]));
        case "ping" -> "";
        default -> throw new AssertionError("no such operation: " + words[2]);
      });
    } catch (Exception error) {
      System.out.println(id + " error " + (error.getCause() == null ? error : error.getCause()).toString().replace('\n', ' '));
    }
  }

  public static void main(String[] arguments) throws Exception {
    Map<String, Jetcd> sessions = new HashMap<>();
    ExecutorService threads = Executors.newCachedThreadPool();
    new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().map(line -> line.split(" ")).forEach(words -> {
      Jetcd session = sessions.get(words[1]);
      switch (words[2]) {
        case "open" -> sessions.put(words[1], new Jetcd(words[4], words[5], words[6], Long.parseLong(words[7])));
        case "close" -> threads.execute(sessions.remove(words[1]).client::close);
        default -> threads.execute(() -> session.call(words));
      }
    });
    System.exit(0);
  }
}
