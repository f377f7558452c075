import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.Map;
import java.util.TreeMap;
import org.apache.hadoop.streaming.StreamJob;
import org.apache.hadoop.util.ToolRunner;

/** Runs a job with the arguments of Hadoop Streaming, and prints its counters as JSON. */
public final class Streaming extends StreamJob {
    public static void main(String[] arguments) throws Exception {
        var job = new Streaming();
        int code = ToolRunner.run(job, arguments);
        if (code == 0) {
            var groups = new TreeMap<String, Map<String, Long>>();
            for (var group : job.running_.getCounters()) {
                var values = groups.computeIfAbsent(group.getDisplayName(), name -> new TreeMap<>());
                group.forEach(counter -> values.put(counter.getDisplayName(), counter.getValue()));
            }
            System.out.println(new ObjectMapper().writeValueAsString(groups));
        }
        System.exit(code);
    }
}
