package swap;

import java.lang.StackWalker.StackFrame;
import java.util.*;
import java.util.concurrent.*;
import java.util.regex.Pattern;

/**
 * Lets a test continue after an assertion that fails only because of the text of an error message,
 * so that its later assertions still run. Such a test does not count as passed.
 */
public final class Wording {
    /** Shorter messages could occur in other text by chance. */
    private static final int SHORTEST_MESSAGE = 12;
    /** How far `assertTrue` may be from the `contains` that is its argument. */
    private static final int NEARBY_LINES = 3;

    private record Miss(StackFrame frame, String wanted, String text) {}

    private static final Set<String> MESSAGES = ConcurrentHashMap.newKeySet();
    private static final List<String> DIFFERENCES = new CopyOnWriteArrayList<>();
    private static final ThreadLocal<Miss> LAST_MISS = new ThreadLocal<>();

    /** Receives the message of every exception or result that has one of Kafka's error codes. */
    public static void recordMessage(String message) {
        if (message != null && message.length() >= SHORTEST_MESSAGE) MESSAGES.add(message);
    }

    /** Replaces `String.contains` in the tests. */
    public static boolean contains(String text, CharSequence wanted) {
        boolean found = text.contains(wanted);
        // The name of an exception is an error code, not wording.
        boolean isMiss = !found && !wanted.toString().contains("Exception");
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
