package runner;

import java.io.*;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.common.utils.Utils;
import org.mockito.Mockito;

/** Runs a {@link Worker} in its own namespaces, and replaces it if it is no longer usable. */
final class WorkerProcess implements AutoCloseable {
    /** For all tests of a method together. JUnit interrupts a single test earlier. */
    private static final int TIMEOUT_MINUTES = 10;

    private Process process;
    private BufferedReader output;
    private Path temporary;

    List<Result> run(TestMethod method, Path directory) throws Exception {
        Utils.delete(directory.toFile());
        Files.createDirectories(directory);
        if (process == null) start();
        var timeout = new FutureTask<>(process::destroyForcibly);
        CompletableFuture.delayedExecutor(TIMEOUT_MINUTES, TimeUnit.MINUTES).execute(timeout);
        String last = "";
        try (var log = new PrintStream(directory.resolve("test.log").toFile())) {
            process.outputWriter().write(directory + "\t" + String.join("\t", method.ids()) + "\n");
            process.outputWriter().flush();
            for (String line; (line = output.readLine()) != null; ) {
                log.println(last = line);
                if (line.endsWith(Worker.READY) || line.endsWith(Worker.TAINTED)) break;
            }
        } catch (IOException e) {
            last = e.toString();
        }
        timeout.cancel(false);
        if (!last.endsWith(Worker.READY)) close();
        if (Result.read(directory).isEmpty()) {
            String detail = "the JVM exited or timed out after: " + last;
            Result.write(directory, List.of(new Result(Result.Outcome.FAILED, 0, detail)));
        }
        return Result.read(directory);
    }

    /**
     * The network namespace has only loopback, so tests can neither leave the machine nor take
     * each other's ports. The PID namespace ends the nodes together with the JVM.
     */
    private void start() throws Exception {
        temporary = Files.createTempDirectory(
            Path.of(System.getenv().getOrDefault("TMPDIR", "/tmp")), "conformance");
        Path hosts = Files.writeString(temporary.resolve("hosts"), "127.0.0.1 localhost\n");
        Path mockito = Path.of(
            Mockito.class.getProtectionDomain().getCodeSource().getLocation().toURI());
        var command = new ArrayList<>(List.of("setpriv", "--pdeathsig", "KILL", "--", "unshare"));
        if (!System.getProperty("user.name").equals("root")) command.add("--map-root-user");
        command.addAll(List.of(
            "--net", "--uts", "--pid", "--mount-proc", "--kill-child", "--",
            "sh", "-c", "ip link set lo up && hostname localhost && exec \"$@\"", "sh",
            "java", "-Xmx2g", "-Xmn256m", "-Xss4m", "-XX:+UseSerialGC", "-XX:-UsePerfData",
            // Most code runs too briefly to pay for the optimising compiler.
            "-XX:TieredStopAtLevel=1", "-XX:ReservedCodeCacheSize=256m",
            "-Djava.io.tmpdir=" + temporary, "-Djdk.net.hosts.file=" + hosts,
            // Mockito fails to attach to a JVM that is the first process of its namespace.
            "-javaagent:" + mockito,
            "--add-opens=java.base/java.util=ALL-UNNAMED",
            "--add-opens=java.security.jgss/sun.security.krb5=ALL-UNNAMED",
            "-cp", System.getProperty("java.class.path"), Worker.class.getName()));
        process = new ProcessBuilder(command)
            .directory(temporary.toFile())
            .redirectErrorStream(true)
            .start();
        output = process.inputReader();
    }

    @Override
    public void close() throws Exception {
        if (process == null) return;
        // The namespace's first process is reaped only after all the others have exited.
        process.children().forEach(ProcessHandle::destroyForcibly);
        process.waitFor();
        process = null;
        Utils.delete(temporary.toFile());
    }
}
