CREATE TABLE public.cluster_properties (
    scope text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    value text COLLATE pg_catalog."C"
);
COMMENT ON TABLE public.cluster_properties IS 'DMQ Metadata: settings of brokers and users, and feature flags';
CREATE VIEW public.acls AS
 SELECT split_part(cluster_properties.name, '|'::text, 1) AS resource_type,
    split_part(cluster_properties.name, '|'::text, 2) AS pattern_type,
    replace(replace(split_part(cluster_properties.name, '|'::text, 3), '%7C'::text, '|'::text), '%25'::text, '%'::text) AS resource_name,
    replace(replace(split_part(cluster_properties.name, '|'::text, 4), '%7C'::text, '|'::text), '%25'::text, '%'::text) AS principal,
    replace(replace(split_part(cluster_properties.name, '|'::text, 5), '%7C'::text, '|'::text), '%25'::text, '%'::text) AS host,
    split_part(cluster_properties.name, '|'::text, 6) AS operation,
    split_part(cluster_properties.name, '|'::text, 7) AS permission
   FROM public.cluster_properties
  WHERE (cluster_properties.scope = 'acls'::text);
COMMENT ON VIEW public.acls IS 'DMQ Metadata: the ACLs of Kafka';
CREATE TABLE public.brokers (
    broker_id bigint NOT NULL,
    broker_epoch bigint NOT NULL,
    incarnation_id uuid,
    host text NOT NULL COLLATE pg_catalog."C",
    port integer NOT NULL,
    rack text COLLATE pg_catalog."C",
    fenced boolean NOT NULL,
    registered_at timestamp with time zone NOT NULL,
    registered_index bigint NOT NULL,
    listeners text DEFAULT '[]'::text NOT NULL,
    features text,
    shutdown_index bigint,
    kafka text,
    CONSTRAINT brokers_port_check CHECK (((port >= 0) AND (port <= 65535)))
)
WITH (fillfactor='75');
COMMENT ON TABLE public.brokers IS 'DMQ Metadata: registered brokers';
CREATE TABLE public.partitions (
    topic_id uuid NOT NULL,
    partition_id bigint NOT NULL,
    replicas bigint[] NOT NULL,
    isr bigint[] NOT NULL,
    leader bigint,
    leader_epoch bigint NOT NULL,
    partition_epoch bigint NOT NULL,
    recovering boolean NOT NULL,
    original_replicas bigint[] DEFAULT '{}'::bigint[] NOT NULL,
    target_replicas bigint[] DEFAULT '{}'::bigint[] NOT NULL,
    eligible_leader_replicas bigint[] DEFAULT '{}'::bigint[] NOT NULL,
    last_known_leader bigint,
    log_directories text,
    CONSTRAINT partitions_replicas_check CHECK ((cardinality(replicas) > 0))
)
WITH (fillfactor='75');
COMMENT ON TABLE public.partitions IS 'DMQ Metadata: replicas, in-sync replicas and leader of every partition';
CREATE VIEW public.broker_overview AS
 SELECT b.broker_id,
    b.host,
    b.port,
    b.rack,
    b.fenced,
    ( SELECT count(*) AS count
           FROM public.partitions p
          WHERE (p.leader = b.broker_id)) AS leading_partitions,
    ( SELECT count(*) AS count
           FROM public.partitions p
          WHERE (b.broker_id = ANY (p.replicas))) AS replicas,
    b.registered_at
   FROM public.brokers b;
COMMENT ON VIEW public.broker_overview IS 'DMQ Metadata: brokers with what they lead and hold';
CREATE VIEW public.client_quotas AS
 SELECT replace(replace(substr(NULLIF(split_part(cluster_properties.name, '|'::text, 1), ''::text), 2), '%7C'::text, '|'::text), '%25'::text, '%'::text) AS user_name,
    replace(replace(substr(NULLIF(split_part(cluster_properties.name, '|'::text, 2), ''::text), 2), '%7C'::text, '|'::text), '%25'::text, '%'::text) AS client_id,
    replace(replace(substr(NULLIF(split_part(cluster_properties.name, '|'::text, 3), ''::text), 2), '%7C'::text, '|'::text), '%25'::text, '%'::text) AS ip,
    split_part(cluster_properties.name, '|'::text, 4) AS name,
        CASE
            WHEN (cluster_properties.scope = 'client-quotas'::text) THEN (cluster_properties.value)::double precision
            ELSE NULL::double precision
        END AS value
   FROM public.cluster_properties
  WHERE (cluster_properties.scope = 'client-quotas'::text);
COMMENT ON VIEW public.client_quotas IS 'DMQ Metadata: the client quotas of Kafka';
CREATE TABLE public.consumer_groups (
    group_id text NOT NULL COLLATE pg_catalog."C",
    topic text NOT NULL COLLATE pg_catalog."C",
    app_id text NOT NULL COLLATE pg_catalog."C",
    broker_id bigint NOT NULL,
    created_at_ms bigint NOT NULL,
    modified_at_ms bigint NOT NULL
);
COMMENT ON TABLE public.consumer_groups IS 'DMQ Metadata: consumer groups of the Java client';
CREATE TABLE public.dmq_migrations (
    version bigint NOT NULL,
    description text NOT NULL,
    installed_on timestamp with time zone DEFAULT now() NOT NULL,
    success boolean NOT NULL,
    checksum bytea NOT NULL,
    execution_time bigint NOT NULL
);
CREATE VIEW public.leaders_by_broker AS
 SELECT b.broker_id,
    b.fenced,
    COALESCE(l.partitions, (0)::bigint) AS leaders,
    COALESCE(f.partitions, (0)::bigint) AS preferred_leaders
   FROM ((public.brokers b
     LEFT JOIN ( SELECT partitions.leader AS broker_id,
            count(*) AS partitions
           FROM public.partitions
          GROUP BY partitions.leader) l USING (broker_id))
     LEFT JOIN ( SELECT p.replicas[1] AS broker_id,
            count(*) AS partitions
           FROM public.partitions p
          GROUP BY p.replicas[1]) f USING (broker_id));
COMMENT ON VIEW public.leaders_by_broker IS 'DMQ Metadata: how many partitions each broker leads, and should lead';
CREATE TABLE public.node_meta (
    id integer NOT NULL,
    cluster_id text NOT NULL COLLATE pg_catalog."C",
    incarnation bigint NOT NULL,
    incarnation_nonce text NOT NULL COLLATE pg_catalog."C",
    node_id bigint NOT NULL,
    directory_id uuid NOT NULL,
    schema_version integer NOT NULL,
    owner_epoch bigint NOT NULL,
    last_applied_index bigint NOT NULL,
    last_applied_term bigint NOT NULL,
    last_config bytea,
    last_config_index bigint,
    feature_level bigint NOT NULL,
    log_time_ms bigint NOT NULL,
    state_hash text NOT NULL COLLATE pg_catalog."C",
    snapshot_index bigint NOT NULL,
    updated_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    CONSTRAINT node_meta_id_check CHECK ((id = 1)),
    CONSTRAINT node_meta_incarnation_nonce_check CHECK ((length(incarnation_nonce) = 16)),
    CONSTRAINT node_meta_state_hash_check CHECK ((length(state_hash) = 32))
)
WITH (fillfactor='10');
COMMENT ON TABLE public.node_meta IS 'DMQ Metadata: whose projection this is and which log position it shows';
CREATE TABLE public.topics (
    topic_id uuid NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    partition_count bigint NOT NULL,
    replication_factor bigint NOT NULL,
    created_at timestamp with time zone NOT NULL,
    created_index bigint NOT NULL,
    CONSTRAINT topics_partition_count_check CHECK ((partition_count > 0)),
    CONSTRAINT topics_replication_factor_check CHECK ((replication_factor > 0))
);
COMMENT ON TABLE public.topics IS 'DMQ Metadata: one row per topic';
CREATE VIEW public.partition_overview AS
 SELECT t.name AS topic,
    p.partition_id,
    p.leader,
    p.leader_epoch,
    p.replicas,
    p.isr,
    p.partition_epoch,
    (p.leader IS NULL) AS offline,
    (cardinality(p.isr) < COALESCE(NULLIF(cardinality(p.original_replicas), 0), cardinality(p.replicas))) AS under_replicated,
    p.recovering,
    p.eligible_leader_replicas,
    p.last_known_leader
   FROM (public.partitions p
     JOIN public.topics t USING (topic_id));
COMMENT ON VIEW public.partition_overview IS 'DMQ Metadata: partitions with the names of their topics';
CREATE VIEW public.offline_partitions AS
 SELECT partition_overview.topic,
    partition_overview.partition_id,
    partition_overview.replicas,
    partition_overview.isr,
    partition_overview.eligible_leader_replicas,
    partition_overview.last_known_leader
   FROM public.partition_overview
  WHERE partition_overview.offline;
COMMENT ON VIEW public.offline_partitions IS 'DMQ Metadata: partitions without a leader';
CREATE VIEW public.reassignments AS
 SELECT t.name AS topic,
    p.partition_id,
    p.original_replicas,
    p.target_replicas,
    p.isr
   FROM (public.partitions p
     JOIN public.topics t USING (topic_id))
  WHERE (cardinality(p.target_replicas) > 0);
COMMENT ON VIEW public.reassignments IS 'DMQ Metadata: partitions on their way to other brokers';
CREATE TABLE public.request_dedup (
    principal text NOT NULL COLLATE pg_catalog."C",
    idempotency_key text NOT NULL COLLATE pg_catalog."C",
    fingerprint text NOT NULL COLLATE pg_catalog."C",
    entry_index bigint NOT NULL,
    log_time_ms bigint NOT NULL,
    outcome bytea NOT NULL,
    CONSTRAINT request_dedup_fingerprint_check CHECK ((length(fingerprint) = 32))
);
COMMENT ON TABLE public.request_dedup IS 'DMQ Metadata: answers remembered for idempotency keys';
CREATE TABLE public.topic_configs (
    topic_id uuid NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    value text NOT NULL COLLATE pg_catalog."C"
);
COMMENT ON TABLE public.topic_configs IS 'DMQ Metadata: topic settings that differ from the defaults';
CREATE VIEW public.topic_overview AS
SELECT
    NULL::text COLLATE pg_catalog."C" AS topic,
    NULL::uuid AS topic_id,
    NULL::bigint AS partition_count,
    NULL::bigint AS replication_factor,
    NULL::bigint AS offline_partitions,
    NULL::bigint AS under_replicated_partitions,
    NULL::timestamp with time zone AS created_at;
COMMENT ON VIEW public.topic_overview IS 'DMQ Metadata: topics with counts of partitions in trouble';
CREATE VIEW public.under_min_isr_partitions AS
 SELECT sized.topic,
    sized.partition_id,
    sized.leader,
    sized.isr,
    sized.min_insync_replicas
   FROM ( SELECT t.name AS topic,
            p.partition_id,
            p.leader,
            p.isr,
            LEAST((COALESCE(c.value, d.value, '1'::text))::bigint, (cardinality(p.replicas))::bigint) AS min_insync_replicas
           FROM (((public.partitions p
             JOIN public.topics t USING (topic_id))
             LEFT JOIN public.topic_configs c ON (((c.topic_id = p.topic_id) AND (c.name = 'min.insync.replicas'::text))))
             LEFT JOIN public.cluster_properties d ON (((d.scope = 'brokers/default'::text) AND (d.name = 'min.insync.replicas'::text))))) sized
  WHERE ((sized.leader IS NULL) OR (cardinality(sized.isr) < sized.min_insync_replicas));
COMMENT ON VIEW public.under_min_isr_partitions IS 'DMQ Metadata: partitions that take no write with acks=all';
CREATE VIEW public.under_replicated_partitions AS
 SELECT partition_overview.topic,
    partition_overview.partition_id,
    partition_overview.leader,
    partition_overview.replicas,
    partition_overview.isr
   FROM public.partition_overview
  WHERE partition_overview.under_replicated;
COMMENT ON VIEW public.under_replicated_partitions IS 'DMQ Metadata: partitions with a replica that is not in sync';
INSERT INTO public.brokers VALUES (101, 6, NULL, '127.0.0.1', 9092, NULL, false, '2026-12-31 13:15:33.164+00', 6, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (102, 8, NULL, '127.0.0.1', 9092, NULL, false, '2026-12-31 13:15:33.178+00', 8, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (104, 27, '6f1c5c0e-52a4-4a0e-9f0e-3c8f8e0c7d11', 'broker-104.example', 9093, 'zone-a', true, '2026-12-31 13:15:34.757+00', 27, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (105, 31, NULL, 'in-snapshot', 9092, NULL, true, '2026-12-31 13:15:34.783+00', 31, '[{"host":"inner","name":"INTERNAL","port":9093,"securityProtocol":"SSL"}]', '{"flags":["tiered"],"supportedMax":4294967295,"supportedMin":0}', NULL, NULL);
INSERT INTO public.brokers VALUES (107, 44, '00000000-0000-0001-0000-00000000006b', 'kafka.example', 9092, NULL, true, '2026-12-31 13:15:38.491+00', 44, '[{"host":"kafka.example","name":"PLAINTEXT","port":9092,"securityProtocol":"PLAINTEXT"}]', NULL, NULL, '{"cordonedLogDirectories":["00000000-0000-0002-0000-00000000006b"],"features":[{"max":1,"min":0,"name":"eligible.leader.replicas.version"},{"max":1,"min":0,"name":"group.version"},{"max":1,"min":0,"name":"kraft.version"},{"max":30,"min":0,"name":"metadata.version"},{"max":2,"min":0,"name":"transaction.version"}],"logDirectories":["00000000-0000-0002-0000-00000000006b","00000000-0000-0003-0000-00000000006b"]}');
INSERT INTO public.brokers VALUES (106, 65, NULL, 'in-log', 9092, NULL, true, '2026-12-31 13:15:38.767+00', 65, '[{"host":"inner","name":"INTERNAL","port":9093,"securityProtocol":"SSL"}]', '{"flags":["tiered"],"supportedMax":4294967295,"supportedMin":0}', NULL, NULL);
INSERT INTO public.brokers VALUES (108, 60, '00000000-0000-0001-0000-00000000006c', 'kafka.example', 9092, NULL, true, '2026-12-31 13:15:38.732+00', 60, '[{"host":"kafka.example","name":"PLAINTEXT","port":9092,"securityProtocol":"PLAINTEXT"}]', NULL, NULL, '{"cordonedLogDirectories":["00000000-0000-0002-0000-00000000006c"],"features":[{"max":1,"min":0,"name":"eligible.leader.replicas.version"},{"max":1,"min":0,"name":"group.version"},{"max":1,"min":0,"name":"kraft.version"},{"max":30,"min":0,"name":"metadata.version"},{"max":2,"min":0,"name":"transaction.version"}],"logDirectories":["00000000-0000-0002-0000-00000000006c","00000000-0000-0003-0000-00000000006c"]}');
INSERT INTO public.brokers VALUES (103, 10, NULL, '127.0.0.1', 9092, NULL, true, '2026-12-31 13:15:33.189+00', 10, '[]', NULL, NULL, NULL);
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'log.retention.ms', '3600000');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'min.insync.replicas', '2');
INSERT INTO public.cluster_properties VALUES ('users/in-snapshot', 'controller_mutation_rate', '100');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'directory.id', '8565f128-28a1-4054-8b05-b4f226614325');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'supported.max', '7');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'url', 'http://127.0.0.1:15110');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'directory.id', '0fea2aa7-eb3e-4b89-9bec-1220ab036b82');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'supported.max', '7');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'url', 'http://127.0.0.1:15112');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'directory.id', 'f3f37f99-810c-4c49-b366-d376b230743c');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'supported.max', '7');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'url', 'http://127.0.0.1:15114');
INSERT INTO public.cluster_properties VALUES ('kafka', 'node.id.base', '9000');
INSERT INTO public.cluster_properties VALUES ('kafka', 'voters', '9001 1 8565f128-28a1-4054-8b05-b4f226614325 CONTROLLER 127.0.0.1 15111,9002 2 0fea2aa7-eb3e-4b89-9bec-1220ab036b82 CONTROLLER 127.0.0.1 15113,9003 3 f3f37f99-810c-4c49-b366-d376b230743c CONTROLLER 127.0.0.1 15115');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'eligible.leader.replicas.version', '1');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'group.version', '1');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'transaction.version', '2');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'delete.topic.enable', 'false');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'group.consumer.max.session.timeout.ms', '120000');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'remote.log.storage.system.enable', 'true');
INSERT INTO public.cluster_properties VALUES ('brokers/101', 'follower.replication.throttled.rate', '1000001');
INSERT INTO public.cluster_properties VALUES ('brokers/101', 'leader.replication.throttled.rate', '1000000');
INSERT INTO public.cluster_properties VALUES ('brokers/102', 'follower.replication.throttled.rate', '1000001');
INSERT INTO public.cluster_properties VALUES ('brokers/102', 'leader.replication.throttled.rate', '1000000');
INSERT INTO public.cluster_properties VALUES ('brokers/107', 'log.cleanup.policy', '');
INSERT INTO public.cluster_properties VALUES ('brokers/107', 'log.retention.bytes', '-5');
INSERT INTO public.cluster_properties VALUES ('groups/in-snapshot', 'consumer.session.timeout.ms', '90000');
INSERT INTO public.cluster_properties VALUES ('groups/in-snapshot', 'future.in-snapshot', 'b');
INSERT INTO public.cluster_properties VALUES ('acls', 'TOPIC|PREFIXED|in-snapshot|User:in-snapshot|*|READ|ALLOW|41', '');
INSERT INTO public.cluster_properties VALUES ('client-quotas', '=in-snapshot|||producer_byte_rate', '1000');
INSERT INTO public.cluster_properties VALUES ('scram-credentials', 'in-snapshot|SCRAM-SHA-256', NULL);
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'metadata.version', '30');
INSERT INTO public.cluster_properties VALUES ('cordons', '107', 'true');
INSERT INTO public.cluster_properties VALUES ('users/in-log', 'controller_mutation_rate', '100');
INSERT INTO public.cluster_properties VALUES ('users/lowered-min-isr:01a2cc3d-e6c4-70f5-bf5a-ad0866b3c10e:3', 'controller_mutation_rate', '1');
INSERT INTO public.cluster_properties VALUES ('acls', 'TOPIC|PREFIXED|in-log|User:in-log|*|READ|ALLOW|57', '');
INSERT INTO public.cluster_properties VALUES ('client-quotas', '=in-log|||producer_byte_rate', '1000');
INSERT INTO public.cluster_properties VALUES ('scram-credentials', 'in-log|SCRAM-SHA-256', NULL);
INSERT INTO public.cluster_properties VALUES ('cordons', '108', 'true');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'additional.group.config.names', 'future.in-snapshot,future.in-log');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'additional.topic.config.names', 'future.in-snapshot,future.in-log');
INSERT INTO public.cluster_properties VALUES ('groups/in-log', 'consumer.session.timeout.ms', '90000');
INSERT INTO public.cluster_properties VALUES ('groups/in-log', 'future.in-log', 'b');
INSERT INTO public.cluster_properties VALUES ('brokers/108', 'log.cleanup.policy', '');
INSERT INTO public.cluster_properties VALUES ('brokers/108', 'log.retention.bytes', '-5');
INSERT INTO public.cluster_properties VALUES ('users/lowered-min-isr:01a2cc3d-f2a0-71e5-b6fc-2ab700e67a93:default', 'controller_mutation_rate', '1');
INSERT INTO public.consumer_groups VALUES ('G_in-snapshot_billing', 'in-snapshot', 'billing', 102, 1798722936402, 1798722936402);
INSERT INTO public.consumer_groups VALUES ('G_in-log_billing', 'in-log', 'billing', 102, 1798722940098, 1798722940098);
INSERT INTO public.dmq_migrations VALUES (1, 'projection', '2026-12-31 13:15:34.748656+00', true, '\x1b501d53fc514f3f2ae449d110ea301e0748152c03cf8328a92ae90e8c3ab04844c3328a24c1259c22a466a30efa3900', 80524473);
INSERT INTO public.dmq_migrations VALUES (2, 'controller', '2026-12-31 13:15:34.829843+00', true, '\xc88d76d0070d4bde077049f6fa59e8b465ed3b7f2e629e5641b7c47ad82b45a818b5ebcb5aa5db4071f9d8921883deb2', 35381488);
INSERT INTO public.dmq_migrations VALUES (3, 'eligible replicas', '2026-12-31 13:15:34.865548+00', true, '\x05e8f97f257a0b15dffddbcae7c234bd9002de644fa593cb64efaf240af867403c79157445d35d4822dcc204510d9c07', 15737940);
INSERT INTO public.node_meta VALUES (1, 'dmq', 1, '0000000000000000', 3, 'f3f37f99-810c-4c49-b366-d376b230743c', 3, 5, 87, 9, '\x08011214080112108565f12828a140548b05b4f2266143251214080212100fea2aa7eb3e4b899bec1220ab036b82121408031210f3f37f99810c4c49b366d376b230743c', 19, 7, 2350, 'afb1e484171d793e639af85925d52b8d', 56, '2026-12-31 13:15:41.774706+00');
INSERT INTO public.partitions VALUES ('01a2cc3d-d7d3-74fb-b1d9-f2bbe9d6af3d', 1, '{101}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-d7da-7d10-8cf6-3178480fbd2d', 0, '{102,101}', '{102,101}', 102, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-d7f2-7fc0-a079-471032122faf', 0, '{102,103,101}', '{102,101}', 101, 0, 1, false, '{101,102}', '{102,103}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-e6c4-70f5-bf5a-ad0866b3c10e', 0, '{102,101}', '{101}', 101, 0, 1, false, '{101}', '{102}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-e780-79ff-95d2-a85a178d06fb', 0, '{102,103,101}', '{102,101}', 101, 0, 1, false, '{101,102}', '{102,103}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-e780-79ff-95d2-a85a178d06fb', 1, '{102,104}', '{102}', 102, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-f2a0-71e5-b6fc-2ab700e67a93', 0, '{102,101}', '{101}', 101, 0, 1, false, '{101}', '{102}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-d7c7-7d9d-9518-fb9c6915167e', 0, '{103,102,101}', '{102,101}', 102, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-d7c7-7d9d-9518-fb9c6915167e', 2, '{102,101,103}', '{102,101}', 102, 0, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-d7cc-749f-b02a-2b2f8ea6d11e', 0, '{103,101}', '{101}', 101, 1, 2, true, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-d7d3-74fb-b1d9-f2bbe9d6af3d', 0, '{103}', '{103}', NULL, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-d7d6-7f77-a468-a3bf2046ed1d', 0, '{103}', '{103}', NULL, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-d7f2-7fc0-a079-471032122faf', 1, '{103,104}', '{103}', NULL, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-d7c7-7d9d-9518-fb9c6915167e', 1, '{101,103,102}', '{101,102}', 102, 1, 2, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2cc3d-f305-713d-87f0-b3ea78e0462e', 0, '{101}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.request_dedup VALUES ('anonymous', '4b75c613-52f2-42e1-b06c-6b843236d9e0', '4f42d8aa3318636e4cdf5526f84e462d', 53, 1940, '\x7802');
INSERT INTO public.request_dedup VALUES ('anonymous', '8a5dcfd3-ef50-412a-914e-5d92be97b348', '420338bfb9d7e219d9f88fd85425a06c', 54, 1960, '\x7802');
INSERT INTO public.request_dedup VALUES ('anonymous', '02918c4f-4e39-4364-9195-b53588c45a94', '04359df348693fd632ed184aa7e754fd', 56, 1960, '\x9a01330801122772250a1001a2cc3de6c470f5bf5aad0866b3c10e1a026665220165286538014a060a01651201661202780112027801');
INSERT INTO public.request_dedup VALUES ('anonymous', '9221d276-3828-4bba-9a09-0cc4f88a95c9', '53299faec3fc3ffed1c21242b9171024', 55, 1960, '\x9201040a027802');
INSERT INTO public.request_dedup VALUES ('anonymous', 'd2cfcaaf-0944-4cbf-a0bf-304636fa3b70', '7425c0adc953ec5ecec0519c3067d02d', 81, 2220, '\x9a01330801122772250a1001a2cc3df2a071e5b6fc2ab700e67a931a026665220165286538014a060a01651201661202780112027801');
INSERT INTO public.request_dedup VALUES ('anonymous', 'de7ccaef-32a9-4366-89c3-7975b85dd395', '6004cce3c524899655a479f87ea371eb', 80, 2220, '\x9201040a027802');
INSERT INTO public.request_dedup VALUES ('anonymous', 'a-key', '2a5e23e53fe81b4865be6fc9865a570d', 85, 2280, '\x121d0a1001a2cc3df305713d87f0b3ea78e0462e12056b6579656418012001');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-d7c7-7d9d-9518-fb9c6915167e', 'cleanup.policy', 'compact');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-d7c7-7d9d-9518-fb9c6915167e', 'retention.ms', '60000');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-d7cc-749f-b02a-2b2f8ea6d11e', 'unclean.leader.election.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-d7f2-7fc0-a079-471032122faf', 'future.in-snapshot', 'a');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-d7f2-7fc0-a079-471032122faf', 'internal.segment.bytes', '1024');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-d7f2-7fc0-a079-471032122faf', 'min.cleanable.dirty.ratio', '0.50');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-d7f2-7fc0-a079-471032122faf', 'remote.storage.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-d7f2-7fc0-a079-471032122faf', 'segment.ms', '600000');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-e6c4-70f5-bf5a-ad0866b3c10e', 'follower.replication.throttled.replicas', '0:102,2147483647:103424351');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-e6c4-70f5-bf5a-ad0866b3c10e', 'leader.replication.throttled.replicas', '0:101,2147483647:103424350');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-e6c4-70f5-bf5a-ad0866b3c10e', 'min.insync.replicas', '1');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-e780-79ff-95d2-a85a178d06fb', 'future.in-log', 'a');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-e780-79ff-95d2-a85a178d06fb', 'internal.segment.bytes', '1024');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-e780-79ff-95d2-a85a178d06fb', 'min.cleanable.dirty.ratio', '0.50');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-e780-79ff-95d2-a85a178d06fb', 'remote.storage.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-e780-79ff-95d2-a85a178d06fb', 'segment.ms', '600000');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-f2a0-71e5-b6fc-2ab700e67a93', 'follower.replication.throttled.replicas', '0:102,2147483647:103424351');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-f2a0-71e5-b6fc-2ab700e67a93', 'leader.replication.throttled.replicas', '0:101,2147483647:103424350');
INSERT INTO public.topic_configs VALUES ('01a2cc3d-f2a0-71e5-b6fc-2ab700e67a93', 'min.insync.replicas', '1');
INSERT INTO public.topics VALUES ('01a2cc3d-d7c7-7d9d-9518-fb9c6915167e', 'orders', 3, 3, '2026-12-31 13:15:34.727+00', 20);
INSERT INTO public.topics VALUES ('01a2cc3d-d7cc-749f-b02a-2b2f8ea6d11e', 'unclean', 1, 2, '2026-12-31 13:15:34.732+00', 21);
INSERT INTO public.topics VALUES ('01a2cc3d-d7d3-74fb-b1d9-f2bbe9d6af3d', 'offline', 2, 1, '2026-12-31 13:15:34.739+00', 22);
INSERT INTO public.topics VALUES ('01a2cc3d-d7d6-7f77-a468-a3bf2046ed1d', '..-A_z.9', 1, 1, '2026-12-31 13:15:34.742+00', 23);
INSERT INTO public.topics VALUES ('01a2cc3d-d7da-7d10-8cf6-3178480fbd2d', 'xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx', 1, 2, '2026-12-31 13:15:34.746+00', 24);
INSERT INTO public.topics VALUES ('01a2cc3d-d7f2-7fc0-a079-471032122faf', 'in-snapshot', 2, 2, '2026-12-31 13:15:34.771+00', 28);
INSERT INTO public.topics VALUES ('01a2cc3d-e6c4-70f5-bf5a-ad0866b3c10e', 'moving-in-snapshot', 1, 1, '2026-12-31 13:15:38.564+00', 52);
INSERT INTO public.topics VALUES ('01a2cc3d-e780-79ff-95d2-a85a178d06fb', 'in-log', 2, 2, '2026-12-31 13:15:38.752+00', 62);
INSERT INTO public.topics VALUES ('01a2cc3d-f2a0-71e5-b6fc-2ab700e67a93', 'moving-in-log', 1, 1, '2026-12-31 13:15:41.6+00', 79);
INSERT INTO public.topics VALUES ('01a2cc3d-f305-713d-87f0-b3ea78e0462e', 'keyed', 1, 1, '2026-12-31 13:15:41.701+00', 85);
ALTER TABLE ONLY public.brokers
    ADD CONSTRAINT brokers_pkey PRIMARY KEY (broker_id);
ALTER TABLE ONLY public.cluster_properties
    ADD CONSTRAINT cluster_properties_pkey PRIMARY KEY (scope, name);
ALTER TABLE ONLY public.consumer_groups
    ADD CONSTRAINT consumer_groups_pkey PRIMARY KEY (group_id);
ALTER TABLE ONLY public.dmq_migrations
    ADD CONSTRAINT dmq_migrations_pkey PRIMARY KEY (version);
ALTER TABLE ONLY public.node_meta
    ADD CONSTRAINT node_meta_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.partitions
    ADD CONSTRAINT partitions_pkey PRIMARY KEY (topic_id, partition_id);
ALTER TABLE ONLY public.request_dedup
    ADD CONSTRAINT request_dedup_pkey PRIMARY KEY (principal, idempotency_key);
ALTER TABLE ONLY public.topic_configs
    ADD CONSTRAINT topic_configs_pkey PRIMARY KEY (topic_id, name);
ALTER TABLE ONLY public.topics
    ADD CONSTRAINT topics_name_key UNIQUE (name);
ALTER TABLE ONLY public.topics
    ADD CONSTRAINT topics_pkey PRIMARY KEY (topic_id);
CREATE OR REPLACE VIEW public.topic_overview AS
 SELECT t.name AS topic,
    t.topic_id,
    t.partition_count,
    t.replication_factor,
    count(p.topic_id) FILTER (WHERE (p.leader IS NULL)) AS offline_partitions,
    count(p.topic_id) FILTER (WHERE (cardinality(p.isr) < COALESCE(NULLIF(cardinality(p.original_replicas), 0), cardinality(p.replicas)))) AS under_replicated_partitions,
    t.created_at
   FROM (public.topics t
     LEFT JOIN public.partitions p USING (topic_id))
  GROUP BY t.topic_id;
