package runner;

import java.util.*;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.*;
import org.junit.platform.launcher.core.*;

/**
 * A test method, which is the unit of scheduling. With parameters, it stands for several tests.
 *
 * @param name `Class.method`, with the package only if another class has the same name
 * @param ids JUnit's IDs of the method and its overloads
 */
record TestMethod(String name, List<String> ids) {
    static List<TestMethod> discover(List<String> classes) {
        var selectors = classes.stream().map(DiscoverySelectors::selectClass).toList();
        TestPlan plan = LauncherFactory.create()
            .discover(LauncherDiscoveryRequestBuilder.request().selectors(selectors).build());
        var methods = new LinkedHashMap<String, TestMethod>();
        for (TestIdentifier root : plan.getRoots()) {
            for (TestIdentifier test : plan.getDescendants(root)) {
                if (test.getSource().orElse(null) instanceof MethodSource source) {
                    String type = nameOf(source.getClassName(), classes);
                    String name = type + "." + source.getMethodName();
                    methods.computeIfAbsent(name, key -> new TestMethod(key, new ArrayList<>()))
                        .ids.add(test.getUniqueId());
                }
            }
        }
        return List.copyOf(methods.values());
    }

    /** Whether the filter is `all`, or names this method or its class. */
    boolean matches(String filter) {
        return filter.equals("all") || name.equals(filter) || name.startsWith(filter + ".");
    }

    private static String nameOf(String type, List<String> classes) {
        String suffix = type.substring(type.lastIndexOf('.'));
        boolean isUnique = classes.stream().filter(other -> other.endsWith(suffix)).count() == 1;
        return isUnique ? suffix.substring(1) : type;
    }
}
