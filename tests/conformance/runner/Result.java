package runner;

import java.io.IOException;
import java.nio.file.*;
import java.util.*;

/** The outcome of one test. Those of a method are stored in one file, beside its logs. */
record Result(Outcome outcome, long millis, String detail) {
    private static final String FILE = "results.tsv";

    enum Outcome {
        PASSED,
        /** Every assertion held, except for some that compare the text of an error message. */
        WORDING,
        FAILED,
        /** Kafka has disabled the test, or it passed without a controller. */
        IGNORED,
    }

    static void write(Path directory, List<Result> results) throws IOException {
        Files.write(directory.resolve(FILE), results.stream()
            .map(it -> it.outcome + "\t" + it.millis + "\t" + it.detail.replaceAll("\\s+", " "))
            .toList());
    }

    /** Returns no results if the method has not finished. */
    static List<Result> read(Path directory) throws IOException {
        if (!Files.exists(directory.resolve(FILE))) return List.of();
        return Files.readAllLines(directory.resolve(FILE)).stream()
            .map(line -> line.split("\t", 3))
            .map(field -> new Result(Outcome.valueOf(field[0]), Long.parseLong(field[1]), field[2]))
            .toList();
    }
}
