package runner;

import static org.junit.jupiter.api.Assertions.*;
import static runner.Result.Outcome.*;

import java.util.*;
import org.apache.kafka.common.errors.InvalidTopicException;
import org.opentest4j.AssertionFailedError;
import swap.Wording;

/** Tests the parts of the harness that could hide a failure. They run before every run. */
final class HarnessTest {
    private static final Expectations LIST = new Expectations(List.of(
        "[differs] A reason", "A.fails", "A.second[2]", "[wording] Another", "A.worded"));

    static void run() {
        listedFailuresAreAccepted();
        everyOtherOutcomeIsAProblem();
        listedTestsMustExist();
        onlyTheTextOfAnErrorMayDiffer();
    }

    private static void listedFailuresAreAccepted() {
        assertEquals(0, problems("A.unlisted", PASSED, IGNORED));
        assertEquals(0, problems("A.fails", FAILED, FAILED));
        assertEquals(0, problems("A.second", PASSED, FAILED));
        assertEquals(0, problems("A.worded", WORDING));
    }

    private static void everyOtherOutcomeIsAProblem() {
        assertEquals(2, problems("A.unlisted", FAILED, WORDING));
        assertEquals(3, problems("A.fails", PASSED, WORDING, IGNORED));
        assertEquals(2, problems("A.second", FAILED, PASSED));
        assertEquals(2, problems("A.worded", PASSED, FAILED));
        assertEquals(1, problems("A.unlisted"));
    }

    private static void listedTestsMustExist() {
        assertEquals(List.of(), LIST.unknown(List.of("A.fails", "A.second", "A.worded")));
        assertEquals(2, LIST.unknown(List.of("A.fails")).size());
        assertEquals(1, problems("A.second", PASSED));
    }

    private static void onlyTheTextOfAnErrorMayDiffer() {
        var error = new InvalidTopicException("our words for the error");
        assertEquals("Kafka's words", error.getMessage());
        assertEquals(error.getClass().getName() + ": Kafka's words", error.toString());
        assertTrue(Wording.contains(error.toString(), "Kafka's words"));
        assertFails(() -> assertEquals("TimeoutException: Kafka's words", error.toString()));
        assertFails(() -> assertEquals(null, error.getMessage()));
        assertFails(() -> assertEquals("one value", "any other value"));
        assertFails(() -> assertTrue(Wording.contains(error.toString(), "TimeoutException")));
        assertFails(() -> assertTrue(Wording.contains("the output of a tool", "Kafka's words")));
        assertFails(() -> assertTrue(false));
        assertEquals(3, Wording.drain().size());
    }

    private static void assertFails(Runnable assertion) {
        assertThrows(AssertionFailedError.class, assertion::run);
    }

    private static int problems(String method, Result.Outcome... outcomes) {
        var results = Arrays.stream(outcomes).map(outcome -> new Result(outcome, 0, "")).toList();
        return LIST.problems(method, results).size();
    }
}
