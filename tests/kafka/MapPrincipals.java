// Runs Kafka's own principal mapper: MapPrincipals CASES RESULTS, both files of JSON.
//
// A case is an array of the rules and some subjects. Its result has one string for each subject:
// "User:" and the name, "no rule", or the exception.

import com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

void main(String[] arguments) throws IOException {
    ObjectMapper json = new ObjectMapper();
    String[][] cases = json.readValue(new File(arguments[0]), String[][].class);
    Object[] results = Arrays.stream(cases)
        .map(words -> Arrays.stream(words).skip(1).map(it -> map(words[0], it)).toArray())
        .toArray();
    json.writeValue(new File(arguments[1]), results);
}

String map(String rules, String subject) {
    String result;
    try {
        result = "User:" + SslPrincipalMapper.fromRules(rules).getName(subject);
    } catch (SslPrincipalMapper.NoMatchingRule _) {
        result = "no rule";
    } catch (IOException | RuntimeException error) {
        result = error.toString();
    }
    // Replaces half a surrogate pair, which Rust's strings cannot hold.
    return new String(result.getBytes(StandardCharsets.UTF_8), StandardCharsets.UTF_8);
}
