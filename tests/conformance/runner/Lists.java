package runner;

import java.io.IOException;
import java.nio.file.*;
import java.util.List;

/** Reads the suite's checked-in lists. */
public final class Lists {
    /** Returns the lines that are neither empty nor comments. */
    public static List<String> read(Path file) throws IOException {
        return Files.readAllLines(file).stream()
            .map(String::strip)
            .filter(line -> !line.isEmpty() && !line.startsWith("#"))
            .toList();
    }
}
