import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.Base64;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FsShell;
import org.apache.hadoop.util.Tool;
import org.apache.hadoop.util.ToolRunner;
import org.apache.log4j.LogManager;

/** Runs many commands in one JVM, whose start takes seconds. Reads and prints one line of JSON for each. */
public final class Driver {
    public record Command(String tool, Map<String, String> settings, String[] words) {}

    /** {@code out} is in Base64. */
    public record Ended(int code, String out, String err) {}

    public static void main(String[] arguments) throws Exception {
        // The log keeps the real standard error.
        LogManager.getRootLogger();
        var json = new ObjectMapper();
        var responses = new PrintStream(System.out, true, UTF_8);
        var commands = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line; (line = commands.readLine()) != null; ) {
            responses.println(json.writeValueAsString(run(json.readValue(line, Command.class))));
        }
        System.exit(0);
    }

    private static Ended run(Command command) throws Exception {
        var out = new ByteArrayOutputStream();
        var err = new ByteArrayOutputStream();
        System.setOut(new PrintStream(out, true, UTF_8));
        System.setErr(new PrintStream(err, true, UTF_8));
        var configuration = new Configuration();
        command.settings().forEach(configuration::set);
        Tool tool = command.tool().equals("shell") ? new FsShell() : new WordCount();
        int code = 1;
        try {
            code = ToolRunner.run(configuration, tool, command.words());
        } catch (Exception error) {
            error.printStackTrace();
        }
        // Cached clients would keep this command's settings.
        FileSystem.closeAll();
        return new Ended(code, Base64.getEncoder().encodeToString(out.toByteArray()), err.toString(UTF_8));
    }
}
