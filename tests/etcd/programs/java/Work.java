import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.election.LeaderKey;
import io.etcd.jetcd.kv.TxnResponse;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.grpc.Status;
import io.grpc.stub.StreamObserver;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;

/** Sends the requests that test_libraries.py describes through jetcd, until standard input ends. */
public final class Work {
    private static final int RETRIES_MAX = 5000;
    private static final int RETRY_PAUSE_MS = 20;
    private static final int ATTEMPT_TIMEOUT_SECONDS = 20;
    private static final int SESSION_SECONDS = 5;

    private final String name = System.getenv("WORK_NAME");
    private final Client client;
    private final AtomicInteger retries = new AtomicInteger();
    private final Set<String> told = ConcurrentHashMap.newKeySet();
    private long lastRevision;
    private int puts;
    private int increments;
    private final AtomicInteger lockedIncrements = new AtomicInteger();
    private final AtomicInteger leaders = new AtomicInteger();
    private final AtomicInteger terms = new AtomicInteger();

    private Work(Client client) {
        this.client = client;
    }

    public static void main(String[] arguments) throws Exception {
        String[] nodes = System.getenv("WORK_ENDPOINTS").split(",");
        String[] endpoints = Arrays.stream(nodes).map(node -> "http://" + node).toArray(String[]::new);
        Work work = new Work(Client.builder().endpoints(endpoints).build());
        var inputEnds = CompletableFuture.runAsync(Work::readInput);
        work.keepSession();
        work.watchPuts();
        for (int round = 0; !inputEnds.isDone(); round++) {
            together(work::putSome, work::increment, work::leaseEndsWithItsKey, work::incrementUnderLock,
                    work::incrementUnderLock, () -> work.leadOnce("a"), () -> work.leadOnce("b"));
            say("{\"round\": %d}", round);
        }
        work.finish();
        System.exit(0);
    }

    private void finish() throws InterruptedException {
        check("alive".equals(value("session")), "the key of a session that was kept alive is gone");
        check(value("locked").equals("" + lockedIncrements), "updates were lost under the lock");
        check(value("counter").equals("" + increments), "increments were lost or done twice");
        check(value("nested").equals("" + increments), "a nested transaction was lost");
        while (told.size() < puts) {
            Thread.sleep(RETRY_PAUSE_MS);
        }
        say("{\"done\": true, \"puts\": %d, \"increments\": %d, \"locked_increments\": %d, \"terms\": %d, "
                + "\"told\": %d, \"retries\": %d}",
                puts, increments, lockedIncrements.get(), terms.get(), told.size(), retries.get());
    }

    // --- watch and session ---

    /** Watches the puts. The library reports a broken connection as an error, and continues the watch. */
    private void watchPuts() {
        var option = WatchOption.builder().isPrefix(true).withRevision(1).build();
        var listener = Watch.listener(
                response -> response.getEvents().forEach(event -> see(event.getKeyValue())),
                error -> retries.incrementAndGet());
        client.getWatchClient().watch(key("put/"), option, listener);
    }

    private void see(KeyValue kv) {
        check(kv.getModRevision() > lastRevision, kv.getKey() + " arrived after revision " + lastRevision);
        lastRevision = kv.getModRevision();
        told.add(kv.getKey().toString());
    }

    /** Keeps a lease alive, with a key that must outlive the leaders. */
    private void keepSession() {
        long lease = grant(SESSION_SECONDS);
        put("session", "alive", lease);
        client.getLeaseClient().keepAlive(lease, new StreamObserver<>() {
            @Override
            public void onNext(LeaseKeepAliveResponse response) {}

            @Override
            public void onError(Throwable error) {
                retries.incrementAndGet(); // The library continues. If the lease is lost, so is the key.
            }

            @Override
            public void onCompleted() {}
        });
    }

    // --- the parts of a round ---

    private void putSome() {
        for (int step = 0; step < 20; step++) {
            put("put/" + puts, "" + puts, 0);
            puts++;
        }
    }

    /**
     * Increments the counter in a transaction, and copies it in a nested one. Only this program writes it, so a
     * read resolves an unknown outcome.
     */
    private void increment() {
        String before = "" + increments;
        ByteSequence after = bytes("" + (increments + 1));
        Cmp unchanged = increments == 0
                ? new Cmp(key("counter"), Cmp.Op.EQUAL, CmpTarget.version(0))
                : new Cmp(key("counter"), Cmp.Op.EQUAL, CmpTarget.value(bytes(before)));
        Op copy = Op.put(key("nested"), after, PutOption.DEFAULT);
        // All comparisons are made before the first operation, so this one holds as well.
        Op nested = Op.txn(new Cmp[] {unchanged}, new Op[] {copy}, new Op[] {});
        TxnResponse done = untilDone(() -> client.getKVClient().txn()
                .If(unchanged)
                .Then(Op.put(key("counter"), after, PutOption.DEFAULT), nested)
                .Else(Op.get(key("counter"), GetOption.DEFAULT))
                .commit());
        if (!done.isSucceeded()) {
            var found = done.getGetResponses().get(0).getKvs().get(0).getValue();
            check(found.equals(after), "the counter is " + found + " after " + before);
        }
        increments++;
    }

    private void leaseEndsWithItsKey() {
        long lease = grant(60);
        put("brief", "here", lease);
        untilDone(() -> client.getLeaseClient().revoke(lease).handle((revoked, error) -> {
            boolean gone = error != null && Status.fromThrowable(error).getCode() == Status.Code.NOT_FOUND;
            return error == null || gone ? CompletableFuture.completedFuture(true)
                    : CompletableFuture.<Boolean>failedFuture(error);
        }).thenCompose(result -> result));
        check(value("brief").isEmpty(), "a key outlived its lease");
    }

    private void incrementUnderLock() {
        long lease = grant(60);
        // A repeated request with the same lease has the same claim, so it is safe.
        ByteSequence held = untilDone(() -> client.getLockClient().lock(key("lock"), lease)).getKey();
        String count = value("locked");
        put("locked", "" + (count.isEmpty() ? 1 : Integer.parseInt(count) + 1), 0);
        lockedIncrements.incrementAndGet();
        untilDone(() -> client.getLockClient().unlock(held));
    }

    private void leadOnce(String candidate) {
        var election = client.getElectionClient();
        long lease = grant(60);
        ByteSequence proclaimed = bytes(candidate + " leads");
        LeaderKey won = untilDone(() -> election.campaign(key("election"), lease, bytes(candidate))).getLeader();
        check(leaders.incrementAndGet() == 1, "there are two leaders");
        untilDone(() -> election.proclaim(won, proclaimed));
        ByteSequence seen = untilDone(() -> election.leader(key("election"))).getKv().getValue();
        check(seen.equals(proclaimed), "the leader's value is " + seen + ", not " + proclaimed);
        leaders.decrementAndGet();
        terms.incrementAndGet();
        untilDone(() -> election.resign(won));
    }

    // --- requests ---

    private long grant(int seconds) {
        return untilDone(() -> client.getLeaseClient().grant(seconds)).getID();
    }

    private void put(String key, String value, long lease) {
        var option = PutOption.builder().withLeaseId(lease).build();
        untilDone(() -> client.getKVClient().put(key(key), bytes(value), option));
    }

    /** Returns the value of a key, or an empty text if it is missing. */
    private String value(String key) {
        List<KeyValue> found = untilDone(() -> client.getKVClient().get(key(key))).getKvs();
        return found.isEmpty() ? "" : found.get(0).getValue().toString();
    }

    /** Repeats a request until it succeeds. It must be safe to do twice. */
    private <T> T untilDone(Supplier<CompletableFuture<T>> request) {
        while (true) {
            CompletableFuture<T> answer = request.get();
            try {
                return answer.get(ATTEMPT_TIMEOUT_SECONDS, TimeUnit.SECONDS);
            } catch (ExecutionException | TimeoutException error) {
                answer.cancel(true);
                check(retries.incrementAndGet() <= RETRIES_MAX, "too many retries, the last one after " + error);
                pause();
            } catch (InterruptedException error) {
                throw new IllegalStateException("nothing interrupts this program", error);
            }
        }
    }

    private ByteSequence key(String rest) {
        return bytes(name + "/" + rest);
    }

    private static ByteSequence bytes(String text) {
        return ByteSequence.from(text.getBytes());
    }

    // --- the program ---

    private static void together(Runnable... parts) {
        var running = Arrays.stream(parts).map(part -> {
            var thread = new Thread(part);
            thread.setUncaughtExceptionHandler((where, error) -> fail("failed: " + error));
            thread.start();
            return thread;
        }).toList();
        for (Thread thread : running) {
            try {
                thread.join();
            } catch (InterruptedException error) {
                throw new IllegalStateException("nothing interrupts this program", error);
            }
        }
    }

    private static void pause() {
        try {
            Thread.sleep(RETRY_PAUSE_MS);
        } catch (InterruptedException error) {
            throw new IllegalStateException("nothing interrupts this program", error);
        }
    }

    private static void readInput() {
        try {
            System.in.readAllBytes();
        } catch (java.io.IOException error) {
            fail("cannot read standard input: " + error);
        }
    }

    private static void say(String format, Object... values) {
        System.out.println(String.format(format, values));
    }

    private static void check(boolean holds, String problem) {
        if (!holds) {
            fail(problem);
        }
    }

    private static void fail(String problem) {
        System.err.println(problem);
        Runtime.getRuntime().halt(1);
    }
}
