package runner;

import java.io.*;
import java.nio.file.Path;
import java.util.*;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.*;
import org.junit.platform.launcher.core.*;
import runner.Result.Outcome;
import swap.*;

/**
 * A JVM that runs one test method after another. Each line of its input has a directory for the
 * results and the method's IDs, separated by tabs.
 */
public final class Worker implements TestExecutionListener {
    /** Ends the output of a method. */
    static final String READY = "-- ready for the next method";
    /** Does the same after a failure, which may have left brokers or clients running. */
    static final String TAINTED = "-- threads remain after a failure";

    /** Tests replace `System.out`. */
    private final PrintStream log = System.out;
    private final List<Result> results = new ArrayList<>();
    private long started;

    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        Launcher launcher = LauncherFactory.create();
        for (String line; (line = input.readLine()) != null; ) {
            List<String> fields = List.of(line.split("\t"));
            new Worker().run(launcher, Path.of(fields.get(0)), fields.subList(1, fields.size()));
        }
        Runtime.getRuntime().halt(0);
    }

    private void run(Launcher launcher, Path directory, List<String> ids) throws Exception {
        log.println("server: " + Path.of(System.getenv("DMQ_METADATA_BIN")).toRealPath());
        Swap.logTo(directory);
        launcher.execute(LauncherDiscoveryRequestBuilder.request()
            .selectors(ids.stream().map(DiscoverySelectors::selectUniqueId).toList())
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
            .configurationParameter("junit.jupiter.execution.timeout.default", "3m")
            .build(), this);
        if (results.isEmpty()) results.add(new Result(Outcome.IGNORED, 0, "no invocations"));
        Result.write(directory, results);
        boolean hasFailed = results.stream().anyMatch(it -> it.outcome() == Outcome.FAILED);
        log.println(hasFailed && hasKafkaThreads() ? TAINTED : READY);
    }

    private static boolean hasKafkaThreads() {
        return Thread.getAllStackTraces().keySet().stream()
            .anyMatch(thread -> thread.getName().matches("(?i).*(kafka|event-handler|reaper-).*"));
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        started = System.currentTimeMillis();
        if (test.isTest()) log.println("-- started " + test.getDisplayName());
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        results.add(new Result(Outcome.IGNORED, 0, reason));
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult execution) {
        boolean hasFailed = execution.getStatus() == TestExecutionResult.Status.FAILED;
        if (!test.isTest() && !hasFailed) return;
        boolean counts = Swap.isUsed() && execution.getThrowable().isEmpty();
        List<String> problems = new ArrayList<>();
        try {
            problems.addAll(Swap.reset());
        } catch (Exception e) {
            problems.add("failed to remove the nodes: " + e);
        }
        if (hasFailed) {
            Throwable failure = execution.getThrowable().orElseThrow();
            failure.printStackTrace(log);
            problems.add(describe(failure));
        }
        List<String> wording = Wording.drain();
        Outcome outcome = !problems.isEmpty() ? Outcome.FAILED
            : !counts ? Outcome.IGNORED
            : wording.isEmpty() ? Outcome.PASSED
            : Outcome.WORDING;
        problems.addAll(wording);
        long millis = System.currentTimeMillis() - started;
        results.add(new Result(outcome, millis, String.join(" | ", problems)));
    }

    private static String describe(Throwable failure) {
        Throwable cause = failure;
        while (cause.getCause() != null) cause = cause.getCause();
        boolean isRepeated = failure.toString().contains(cause.toString());
        return isRepeated ? failure.toString() : failure + ", caused by " + cause;
    }
}
