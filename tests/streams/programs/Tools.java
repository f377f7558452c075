import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.util.Arrays;
import java.util.Base64;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's tools one after another in one JVM, which saves seconds for each. A line of input has a class and its
 * arguments, separated by tabs. A line of output has the exit code, and what the tool has printed in Base64.
 */
public class Tools {
    static final class Exited extends Error {}

    static final ByteArrayOutputStream PRINTED = new ByteArrayOutputStream();
    static String result;

    /** Only the first end counts, because some tools catch and print `Exited`. */
    static void end(int code) {
        if (result == null) {
            result = code + " " + Base64.getEncoder().encodeToString(PRINTED.toByteArray());
        }
    }

    public static void main(String[] unused) throws Exception {
        Exit.setExitProcedure((code, message) -> {
            end(code);
            throw new Exited();
        });
        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        PrintStream out = System.out, captured = new PrintStream(PRINTED, true, UTF_8);
        // Binds the log to the real standard error.
        org.slf4j.LoggerFactory.getLogger(Tools.class);
        System.setOut(captured);
        System.setErr(captured);
        for (String line; (line = input.readLine()) != null;) {
            String[] words = line.split("\t", -1);
            result = null;
            PRINTED.reset();
            try {
                Class.forName(words[0]).getMethod("main", String[].class)
                    .invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
                end(0);
            } catch (InvocationTargetException thrown) {
                captured.println(thrown.getCause());
                end(1);
            }
            out.println(result);
        }
    }
}
