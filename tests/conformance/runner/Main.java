package runner;

import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import runner.Expectations.Kind;

/** Selects test methods, runs them in parallel, and compares the results with the list. */
public final class Main {
    private static final String MANUAL = "../../docs/development/conformance.md";
    /** Gives a producer 15 s to fill a log segment, which is too little while other JVMs run. */
    private static final String NEEDS_IDLE_MACHINE =
        "DynamicBrokerReconfigurationTest.testDefaultTopicConfig";

    private final Path source;
    private final Path output;
    private final Expectations expectations;

    private Main(Path source, Path output) throws Exception {
        this.source = source;
        this.output = output;
        this.expectations = new Expectations(Lists.read(source.resolve("expected.txt")));
    }

    /** Arguments: the suite's directory, and then those of `run.sh`. */
    public static void main(String[] arguments) throws Exception {
        HarnessTest.run();
        var main = new Main(Path.of(arguments[0]), Path.of(arguments[1]));
        var filters = new ArrayList<>(List.of(arguments).subList(2, arguments.length));
        List<String> problems = main.run(filters);
        problems.forEach(problem -> System.out.println("Error: " + problem));
        System.out.println("Results and logs are in " + main.output);
        System.exit(problems.isEmpty() ? 0 : 1);
    }

    private List<String> run(List<String> filters) throws Exception {
        boolean resumes = filters.remove("--resume");
        boolean onlyReports = filters.remove("--report");
        List<TestMethod> all = TestMethod.discover(Lists.read(source.resolve("classes.txt")));
        List<String> unknown = expectations.unknown(all.stream().map(TestMethod::name).toList());
        if (!unknown.isEmpty()) return unknown;
        List<TestMethod> selected = select(all, filters);
        var pending = new ConcurrentLinkedQueue<TestMethod>();
        var alone = new ConcurrentLinkedQueue<TestMethod>();
        for (TestMethod method : selected) {
            boolean isSettled = onlyReports || resumes && problems(method).isEmpty();
            if (!expectations.isRun(method.name()) || isSettled) continue;
            (method.name().equals(NEEDS_IDLE_MACHINE) ? alone : pending).add(method);
        }
        execute(pending);
        execute(alone);
        var problems = new ArrayList<String>();
        for (TestMethod method : selected) problems.addAll(problems(method));
        if (!problems.isEmpty()) return problems;
        String table = count(selected).table();
        System.out.println("\n" + table);
        String manual = Files.readString(source.resolve(MANUAL));
        if (selected.size() == all.size() && !manual.contains(table)) {
            problems.add("copy the table above to docs/development/conformance.md");
        }
        return problems;
    }

    private List<TestMethod> select(List<TestMethod> all, List<String> filters) throws Exception {
        if (filters.remove("short")) filters.addAll(Lists.read(source.resolve("short.txt")));
        if (filters.isEmpty()) throw new IllegalArgumentException("no tests are named");
        var selected = new LinkedHashSet<TestMethod>();
        for (String filter : filters) {
            var matches = all.stream().filter(it -> it.matches(filter)).toList();
            if (matches.isEmpty()) throw new IllegalArgumentException("no test is named " + filter);
            selected.addAll(matches);
        }
        return List.copyOf(selected);
    }

    private void execute(Queue<TestMethod> pending) throws Exception {
        int total = pending.size();
        if (total == 0) return;
        var finished = new AtomicInteger();
        Callable<Void> job = () -> {
            try (var worker = new WorkerProcess()) {
                for (TestMethod method; (method = pending.poll()) != null; ) {
                    List<Result> results = worker.run(method, output.resolve(method.name()));
                    System.out.printf("[%d/%d] %s %s in %d s%s%n",
                        finished.incrementAndGet(), total, method.name(),
                        results.stream().map(Result::outcome).toList(),
                        results.stream().mapToLong(Result::millis).sum() / 1000,
                        problems(method).isEmpty() ? "" : ", UNEXPECTED");
                }
            }
            return null;
        };
        // Tests spend much of their time waiting, but each JVM must first warm up.
        int usual = Math.min(Runtime.getRuntime().availableProcessors() * 2, 1 + total / 20);
        String wanted = System.getenv("DMQ_CONFORMANCE_JOBS");
        int jobs = wanted == null ? usual : Integer.parseInt(wanted);
        var threads = Executors.newFixedThreadPool(jobs, task -> {
            var thread = new Thread(task);
            thread.setDaemon(true);
            return thread;
        });
        for (Future<Void> done : threads.invokeAll(Collections.nCopies(jobs, job))) done.get();
    }

    private List<String> problems(TestMethod method) throws Exception {
        if (!expectations.isRun(method.name())) return List.of();
        return expectations.problems(method.name(), Result.read(output.resolve(method.name())));
    }

    private Counts count(List<TestMethod> methods) throws Exception {
        var counts = new Counts();
        for (TestMethod method : methods) {
            if (!expectations.isRun(method.name())) {
                counts.add(Kind.NOT_RUN);
                continue;
            }
            List<Result> results = Result.read(output.resolve(method.name()));
            for (int i = 0; i < results.size(); i++) {
                if (results.get(i).outcome() == Result.Outcome.IGNORED) continue;
                counts.add(expectations.kind(method.name(), i + 1));
            }
        }
        return counts;
    }
}
