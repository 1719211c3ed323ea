package swap;

import static java.util.concurrent.CompletableFuture.completedFuture;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.*;
import java.util.concurrent.CompletionStage;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.server.authorizer.*;

/** Serves the tests that read and change ACLs through the controller's authorizer. */
record Acls(Quorum quorum) {
    @SuppressWarnings("unchecked")
    Authorizer asAuthorizer() {
        return StandIns.of(Authorizer.class, Map.of(
            "acls", arguments -> find((AclBindingFilter) arguments[0]),
            "createAcls", arguments -> create((List<AclBinding>) arguments[1]),
            "deleteAcls", arguments -> delete((List<AclBindingFilter>) arguments[1])));
    }

    private List<AclBinding> find(AclBindingFilter filter) throws Exception {
        var acls = new ArrayList<AclBinding>();
        for (JsonNode acl : quorum.leader().get("/kafka/acls?limit=1000").get("acls")) {
            acls.add(fromJson(acl));
        }
        return acls.stream().filter(filter::matches).toList();
    }

    private List<?> create(List<AclBinding> acls) throws Exception {
        change("create", acls);
        return Collections.nCopies(acls.size(), completedFuture(AclCreateResult.SUCCESS));
    }

    private List<?> delete(List<AclBindingFilter> filters) throws Exception {
        var results = new ArrayList<CompletionStage<AclDeleteResult>>();
        for (AclBindingFilter filter : filters) {
            List<AclBinding> acls = find(filter);
            change("delete", acls);
            results.add(completedFuture(new AclDeleteResult(
                acls.stream().map(AclDeleteResult.AclBindingDeleteResult::new).toList())));
        }
        return results;
    }

    private void change(String operation, List<AclBinding> acls) throws Exception {
        if (acls.isEmpty()) return;
        var body = Map.of(operation, acls.stream().map(Acls::toJson).toList());
        quorum.leader().request("PATCH", "/kafka/acls", body);
    }

    private static Map<String, Object> toJson(AclBinding acl) {
        return Map.of(
            "resourceType", acl.pattern().resourceType(),
            "resourceName", acl.pattern().name(),
            "patternType", acl.pattern().patternType(),
            "principal", acl.entry().principal(),
            "host", acl.entry().host(),
            "operation", acl.entry().operation(),
            "permission", acl.entry().permissionType());
    }

    private static AclBinding fromJson(JsonNode acl) {
        return new AclBinding(
            new ResourcePattern(
                ResourceType.valueOf(acl.get("resourceType").asText()),
                acl.get("resourceName").asText(),
                PatternType.valueOf(acl.get("patternType").asText())),
            new AccessControlEntry(
                acl.get("principal").asText(),
                acl.get("host").asText(),
                AclOperation.valueOf(acl.get("operation").asText()),
                AclPermissionType.valueOf(acl.get("permission").asText())));
    }
}
