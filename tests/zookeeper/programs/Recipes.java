import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.apache.curator.retry.RetryOneTime;

/**
 * Uses Curator's recipes until its standard input ends: a lock, a leader latch, a cache and a counter. Prints a line for
 * each round, and what it observed at the end.
 */
public final class Recipes {
    private static final int CLIENTS = 3;

    private static final AtomicBoolean RUNNING = new AtomicBoolean(true);
    private static final AtomicInteger HOLDERS = new AtomicInteger();
    private static final AtomicInteger ROUNDS = new AtomicInteger();
    private static final ConcurrentLinkedQueue<String> FAULTS = new ConcurrentLinkedQueue<>();

    public static void main(String[] arguments) throws Exception {
        CuratorFramework first = connect(arguments[0]);
        CuratorCache cache = CuratorCache.build(first, "/recipes");
        cache.start();
        List<Thread> workers = new ArrayList<>();
        for (int number = 0; number < CLIENTS; number++) {
            String name = "worker" + number;
            Thread worker = new Thread(() -> work(arguments[0], name));
            worker.start();
            workers.add(worker);
        }
        while (System.in.read() >= 0) {
            // Until it ends.
        }
        RUNNING.set(false);
        for (Thread worker : workers) {
            worker.join();
        }
        // The cache learns of the last write.
        String last = "last " + ROUNDS.get();
        first.create().orSetData().creatingParentsIfNeeded().forPath("/recipes/last", bytes(last));
        long deadline = System.nanoTime() + 30_000_000_000L;
        while (!cache.get("/recipes/last").map(it -> text(it.getData()).equals(last)).orElse(false)) {
            if (System.nanoTime() > deadline) {
                FAULTS.add("the cache misses the last write");
                break;
            }
            Thread.sleep(10);
        }
        long counted = counter(first).get().postValue();
        System.out.println("{\"done\": true, \"rounds\": " + ROUNDS + ", \"counted\": " + counted
                + ", \"faults\": " + FAULTS.size() + "}");
        FAULTS.forEach(System.err::println);
        System.exit(FAULTS.isEmpty() ? 0 : 1);
    }

    private static void work(String servers, String name) {
        CuratorFramework client = connect(servers);
        InterProcessMutex lock = new InterProcessMutex(client, "/recipes/lock");
        while (RUNNING.get()) {
            try (LeaderLatch latch = new LeaderLatch(client, "/recipes/leader", name)) {
                lock.acquire();
                try {
                    if (HOLDERS.incrementAndGet() != 1) {
                        FAULTS.add(name + " shares its lock");
                    }
                    if (!counter(client).increment().succeeded()) {
                        FAULTS.add(name + " cannot count");
                    }
                    HOLDERS.decrementAndGet();
                } finally {
                    lock.release();
                }
                latch.start();
                latch.await();
                System.out.println("{\"round\": " + (ROUNDS.incrementAndGet() - 1) + "}");
            } catch (Exception lost) {
                // The node of this client was killed; the next round begins on another one.
                HOLDERS.set(0);
            }
        }
        client.close();
    }

    private static CuratorFramework connect(String servers) {
        CuratorFramework client = CuratorFrameworkFactory.newClient(
                servers, 10_000, 10_000, new ExponentialBackoffRetry(50, 10));
        client.start();
        return client;
    }

    private static DistributedAtomicLong counter(CuratorFramework client) {
        return new DistributedAtomicLong(client, "/recipes/counter", new RetryOneTime(10));
    }

    private static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    private static String text(byte[] bytes) {
        return new String(bytes, StandardCharsets.UTF_8);
    }
}
