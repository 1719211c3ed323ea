package swap;

import java.lang.StackWalker.StackFrame;
import java.util.*;
import java.util.concurrent.*;
import java.util.regex.Pattern;
import org.apache.kafka.common.requests.ApiError;

/**
 * Lets a test continue after an assertion that fails only because of the text of an error message,
 * so that its later assertions still run. Such a test does not count as passed.
 */
public final class Wording {
    /** Shorter messages could occur in other text by chance. */
    private static final int SHORTEST_MESSAGE = 12;
    /** How far `assertTrue` may be from the search that is its argument. */
    private static final int NEARBY_LINES = 3;
    private static final Pattern EXCEPTION = Pattern.compile("\\w*Exception");

    private record Miss(StackFrame frame, String wanted, String text) {}

    private static final Set<String> MESSAGES = ConcurrentHashMap.newKeySet();
    private static final List<String> DIFFERENCES = new CopyOnWriteArrayList<>();
    private static final ThreadLocal<Miss> LAST_MISS = new ThreadLocal<>();

    /** Receives the message of every exception or result that has one of Kafka's error codes. */
    public static void recordMessage(String message) {
        if (message != null && message.length() >= SHORTEST_MESSAGE) MESSAGES.add(message);
    }

    /** This and the next two replace the methods of `String` in the tests. */
    public static boolean contains(String text, CharSequence wanted) {
        return searched(text, wanted, text.contains(wanted));
    }

    public static boolean startsWith(String text, String wanted) {
        return searched(text, wanted, text.startsWith(wanted));
    }

    public static boolean endsWith(String text, String wanted) {
        return searched(text, wanted, text.endsWith(wanted));
    }

    private static boolean searched(String text, CharSequence wanted, boolean found) {
        // The name of an exception is an error code, not wording.
        boolean isMiss = !found
            && EXCEPTION.matcher(wanted).results().allMatch(name -> text.contains(name.group()));
        LAST_MISS.set(isMiss ? new Miss(caller(), wanted.toString(), text) : null);
        return found;
    }

    /** Whether a failed `assertTrue` has just looked for some text in an error message. */
    public static boolean explainsFalse() {
        Miss miss = LAST_MISS.get();
        LAST_MISS.remove();
        StackFrame frame = caller();
        return miss != null
            && miss.frame.getMethodName().equals(frame.getMethodName())
            && Math.abs(miss.frame.getLineNumber() - frame.getLineNumber()) <= NEARBY_LINES
            && MESSAGES.stream().anyMatch(miss.text::contains)
            && record(miss.wanted, miss.text);
    }

    /** Whether two values would print the same if an error message in one were different. */
    public static boolean explainsInequality(Object expected, Object actual) {
        if (expected == null || actual == null) return false;
        String text = actual.toString();
        List<String> messages = MESSAGES.stream()
            .filter(text::contains)
            .sorted(Comparator.comparing(String::length).reversed())
            .toList();
        String masked = text;
        for (String message : messages) masked = masked.replace(message, "\0");
        var parts = Arrays.stream(masked.split("\0", -1)).map(Pattern::quote).toList();
        return !messages.isEmpty()
            && !expected.toString().equals(text)
            && expected.toString().matches(String.join(".+", parts))
            && record(expected.toString(), text);
    }

    /** Whether two errors have the same code, but different messages. */
    public static boolean isSameError(ApiError error, Object other) {
        return other instanceof ApiError that
            && error.isFailure()
            && error.error() == that.error()
            && !Objects.equals(error.message(), that.message())
            && record(error.message(), that.message());
    }

    /** Returns the differences since the last call. */
    public static List<String> drain() {
        List<String> differences = List.copyOf(DIFFERENCES);
        DIFFERENCES.clear();
        MESSAGES.clear();
        return differences;
    }

    private static boolean record(String expected, String actual) {
        return DIFFERENCES.add("expected <" + expected + "> but was <" + actual + ">");
    }

    private static StackFrame caller() {
        return StackWalker.getInstance().walk(frames -> frames
            .filter(frame -> !frame.getClassName().equals(Wording.class.getName()))
            .filter(frame -> !frame.getClassName().startsWith("org.junit."))
            .findFirst()
            .orElseThrow());
    }
}
