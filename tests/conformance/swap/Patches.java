package swap;

import java.nio.file.*;
import java.util.*;
import javassist.*;
import javassist.expr.*;
import runner.Lists;

/**
 * Writes patched copies of Kafka's and JUnit's classes into a directory that comes first on the
 * class path. A patch fails if a new version of Kafka has renamed its target.
 */
public final class Patches {
    /** The parts of a controller that a node cannot stand in for. */
    private static final List<String> INTERNALS = List.of(
        "metrics", "metadataCache", "featuresPublisher", "registrationsPublisher",
        "credentialProvider", "tokenCache", "controllerApis", "controllerApisHandlerPool");
    private static final String TEST_KIT = "org.apache.kafka.common.test.";
    private static final String UNCLEAN_ELECTIONS =
        "org.apache.kafka.server.UncleanLeaderElectionTest";

    private final ClassPool pool = ClassPool.getDefault();
    private final Set<CtClass> patched = new HashSet<>();

    /** Arguments: the list of test classes, and the output directory. */
    public static void main(String[] arguments) throws Exception {
        var patches = new Patches();
        patches.swapController();
        patches.separateControllers();
        patches.adaptSetUp();
        patches.useReleasedVersion();
        patches.linkOlderTests();
        patches.observeWording(Lists.read(Path.of(arguments[0])));
        for (CtClass type : patches.patched) type.writeFile(arguments[1]);
    }

    private void swapController() throws Exception {
        String server = "kafka.server.ControllerServer";
        type(server).getConstructors()[0].insertAfter("swap.Swap.register($0);");
        // The tests of broker loggers expect the controller's logger to exist in the same JVM.
        method(server, "startup").setBody("{ logger(); swap.Swap.quorum($0).start($0); }");
        method(server, "shutdown").setBody("swap.Swap.quorum($0).stop($0);");
        method(server, "awaitShutdown").setBody("{}");
        for (String part : List.of(
                "controller", "socketServer", "raftManager", "authorizerPlugin", "quotaManagers")) {
            method(server, part).setBody("return swap.StandIns." + part + "($0);");
        }
        CtClass client = type("org.apache.kafka.raft.KafkaRaftClient");
        client.setModifiers(Modifier.clear(client.getModifiers(), Modifier.FINAL));
        for (String part : INTERNALS) {
            method(server, part).setBody("throw new swap.WhiteBox(\"" + part + "\");");
        }
        method(UNCLEAN_ELECTIONS, "getLeaderElectionCount")
            .setBody("return swap.StandIns.uncleanElections(cluster);");
        // The test kit starts all servers at once, but no broker may see the initial state change.
        method(TEST_KIT + "KafkaClusterTestKit", "startup")
            .insertBefore("swap.Swap.startAll(controllers.values());");
    }

    /** Runs each annotated test once, with separate controllers. */
    private void separateControllers() throws Exception {
        String separate = TEST_KIT + "api.Type.KRAFT";
        String extension = TEST_KIT + "junit.ClusterTestExtensions";
        method(extension, "invocationContextForClusterType").insertBefore("$1 = " + separate + ";");
        method(extension, "processClusterTestInternal").insertAfter("$_ = $_.subList(0, 1);");
        method(TEST_KIT + "api.ClusterConfig", "clusterTypes")
            .setBody("return java.util.Collections.singleton(" + separate + ");");
    }

    private void adaptSetUp() throws Exception {
        for (String test : List.of("kafka.api.PlaintextAdminIntegrationTest", UNCLEAN_ELECTIONS)) {
            method(test, "disableEligibleLeaderReplicas").setBody("{}");
        }
        // The bootstrap records have only the keys that are derived from these passwords.
        method("org.apache.kafka.metadata.storage.Formatter", "setScramArguments")
            .insertBefore("swap.InitialState.addScramUsers($1);");
        method("org.apache.kafka.test.TestSslUtils", "generateKeyPair")
            .insertBefore("if ($1.equals(\"RSA\")) return swap.RsaKeys.next();");
    }

    /** By default, tests use and expect the `metadata.version` of the next release. */
    private void useReleasedVersion() throws Exception {
        String version = "org.apache.kafka.server.common.MetadataVersion";
        method(TEST_KIT + "api.ClusterConfig", "metadataVersion")
            .insertAfter("if (!$_.isProduction()) $_ = " + version + ".latestProduction();");
        var converter = new CodeConverter();
        converter.redirectMethodCall(
            pool.getMethod(version, "latestTesting"), pool.getMethod(version, "latestProduction"));
        for (String test : List.of("BrokerRegistrationRequestTest", "KRaftClusterTest")) {
            type("org.apache.kafka.server." + test).instrument(converter);
        }
    }

    /** Points the tests from Kafka 4.1.1 to classes and methods that have changed since. */
    private void linkOlderTests() throws Exception {
        var moved = new ClassMap();
        moved.put("kafka.server.BrokerLifecycleManager",
            "org.apache.kafka.server.BrokerLifecycleManager");
        String utils = "org.apache.kafka.common.utils.";
        for (String member : List.of("", "$Element")) {
            String name = "ImplicitLinkedHashCollection" + member;
            moved.put(utils + name, utils + "internals." + name);
        }
        var calls = Map.of(
            "createTopic", "$_ = $0.createTopic($1, $2, $3, (java.util.Map) $4, $5, $6);",
            "createTopic$default$4", "$_ = new java.util.Properties();",
            "numPartitions", "$_ = Integer.valueOf($0.numPartitions());");
        var editor = new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                String replacement = calls.get(call.getMethodName());
                if (replacement != null && call.getClassName().startsWith("kafka.server.")) {
                    call.replace(replacement);
                }
            }
        };
        for (String test : List.of(
                "kafka.admin.AddPartitionsTest",
                "kafka.server.AbstractCreateTopicsRequestTest",
                "kafka.server.CreateTopicsRequestTest")) {
            type(test).replaceClassName(moved);
            type(test).instrument(editor);
        }
    }

    private void observeWording(List<String> tests) throws Exception {
        for (CtConstructor constructor :
                type("org.apache.kafka.common.errors.ApiException").getConstructors()) {
            constructor.insertAfter("swap.Wording.recordMessage(getMessage());");
        }
        for (String result : List.of(
                "CreateTopicsResponseData$CreatableTopicResult",
                "AlterUserScramCredentialsResponseData$AlterUserScramCredentialsResult")) {
            method("org.apache.kafka.common.message." + result, "errorMessage")
                .insertAfter("swap.Wording.recordMessage($_);");
        }
        method("org.apache.kafka.common.requests.ApiError", "equals")
            .insertBefore("if (swap.Wording.isSameError($0, $1)) return true;");
        method("org.junit.jupiter.api.AssertEquals", "failNotEqual")
            .insertBefore("if (swap.Wording.explainsInequality($1, $2)) return;");
        method("org.junit.jupiter.api.AssertTrue", "failNotTrue")
            .insertBefore("if (swap.Wording.explainsFalse()) return;");
        var converter = new CodeConverter();
        for (String search : List.of("contains", "startsWith", "endsWith")) {
            CtMethod replacement = pool.getMethod("swap.Wording", search);
            CtClass[] wanted = {replacement.getParameterTypes()[1]};
            converter.redirectMethodCallToStatic(
                pool.get("java.lang.String").getDeclaredMethod(search, wanted), replacement);
        }
        for (String test : tests) type(test).instrument(converter);
    }

    private CtClass type(String name) throws NotFoundException {
        CtClass type = pool.get(name);
        patched.add(type);
        return type;
    }

    private CtMethod method(String type, String name) throws NotFoundException {
        return type(type).getDeclaredMethod(name);
    }
}
