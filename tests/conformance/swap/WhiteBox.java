package swap;

/**
 * Fails a test that looks inside the controller. Kafka's helpers retry after exceptions and failed
 * assertions for up to a minute, but not after other errors.
 */
public final class WhiteBox extends Error {
    public WhiteBox(String part) {
        super("the test looks inside the controller: " + part);
    }
}
