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
CREATE TABLE public.cluster_events (
    log_index bigint NOT NULL,
    "position" bigint NOT NULL,
    occurred_at timestamp with time zone GENERATED ALWAYS AS (to_timestamp((((occurred_at_ms)::numeric / 1000.0))::double precision)) STORED,
    occurred_at_ms bigint NOT NULL,
    kind text NOT NULL COLLATE pg_catalog."C",
    ordinal bigint NOT NULL,
    subject text NOT NULL COLLATE pg_catalog."C",
    job_id bigint,
    actor text NOT NULL COLLATE pg_catalog."C",
    message text NOT NULL,
    evidence text NOT NULL,
    config_name text COLLATE pg_catalog."C",
    old_value text,
    new_value text
);
COMMENT ON TABLE public.cluster_events IS 'DMQ Metadata: what was changed, when and by whom';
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
INSERT INTO public.brokers VALUES (101, 7, NULL, '127.0.0.1', 9092, NULL, false, '2027-01-04 19:57:06.687+00', 7, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (102, 9, NULL, '127.0.0.1', 9092, NULL, false, '2027-01-04 19:57:06.695+00', 9, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (104, 32, '6f1c5c0e-52a4-4a0e-9f0e-3c8f8e0c7d11', 'broker-104.example', 9093, 'zone-a', true, '2027-01-04 19:57:07.924+00', 32, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (105, 36, NULL, 'in-snapshot', 9092, NULL, true, '2027-01-04 19:57:07.994+00', 36, '[{"host":"inner","name":"INTERNAL","port":9093,"securityProtocol":"SSL"}]', '{"flags":["tiered"],"supportedMax":4294967295,"supportedMin":0}', NULL, NULL);
INSERT INTO public.brokers VALUES (107, 49, '00000000-0000-0001-0000-00000000006b', 'kafka.example', 9092, NULL, true, '2027-01-04 19:57:11.531+00', 49, '[{"host":"kafka.example","name":"PLAINTEXT","port":9092,"securityProtocol":"PLAINTEXT"}]', NULL, NULL, '{"cordonedLogDirectories":["00000000-0000-0002-0000-00000000006b"],"features":[{"max":1,"min":0,"name":"eligible.leader.replicas.version"},{"max":1,"min":0,"name":"group.version"},{"max":1,"min":0,"name":"kraft.version"},{"max":30,"min":0,"name":"metadata.version"},{"max":2,"min":0,"name":"transaction.version"}],"logDirectories":["00000000-0000-0002-0000-00000000006b","00000000-0000-0003-0000-00000000006b"]}');
INSERT INTO public.brokers VALUES (109, 66, NULL, 'sick-109', 9092, NULL, false, '2027-01-04 19:57:12.331+00', 66, '[]', NULL, NULL, '{"quarantine":{"automatic":false,"keepsPartitions":false,"probation":false,"reason":"disk hangs","sinceMs":1799092632440,"strikes":0}}');
INSERT INTO public.brokers VALUES (106, 78, NULL, 'in-log', 9092, NULL, true, '2027-01-04 19:57:12.733+00', 78, '[{"host":"inner","name":"INTERNAL","port":9093,"securityProtocol":"SSL"}]', '{"flags":["tiered"],"supportedMax":4294967295,"supportedMin":0}', NULL, NULL);
INSERT INTO public.brokers VALUES (108, 73, '00000000-0000-0001-0000-00000000006c', 'kafka.example', 9092, NULL, true, '2027-01-04 19:57:12.638+00', 73, '[{"host":"kafka.example","name":"PLAINTEXT","port":9092,"securityProtocol":"PLAINTEXT"}]', NULL, NULL, '{"cordonedLogDirectories":["00000000-0000-0002-0000-00000000006c"],"features":[{"max":1,"min":0,"name":"eligible.leader.replicas.version"},{"max":1,"min":0,"name":"group.version"},{"max":1,"min":0,"name":"kraft.version"},{"max":30,"min":0,"name":"metadata.version"},{"max":2,"min":0,"name":"transaction.version"}],"logDirectories":["00000000-0000-0002-0000-00000000006c","00000000-0000-0003-0000-00000000006c"]}');
INSERT INTO public.brokers VALUES (103, 11, NULL, '127.0.0.1', 9092, NULL, true, '2027-01-04 19:57:06.704+00', 11, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (110, 102, NULL, 'sick-110', 9092, NULL, false, '2027-01-04 19:57:16.647+00', 102, '[]', NULL, NULL, '{"quarantine":{"automatic":false,"keepsPartitions":false,"probation":false,"reason":"disk hangs","sinceMs":1799092636748,"strikes":0}}');
INSERT INTO public.cluster_events VALUES (3, 0, DEFAULT, 1799092626611, 'FEATURE_LEVEL_RAISED', 0, 'cluster', NULL, 'controller', 'raised the feature level from 0 to 9', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (4, 0, DEFAULT, 1799092626660, 'CONTROLLER_ELECTED', 0, 'controllers/1', NULL, 'controller', 'node 1 became the controller of voters 1', 'term 2', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 0, DEFAULT, 1799092626672, 'KAFKA_ENABLED', 0, 'kafka', NULL, 'controller', 'enabled Kafka with node ID base 9000', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 1, DEFAULT, 1799092626672, 'KAFKA_VOTERS_SET', 0, 'kafka', NULL, 'controller', 'advertised Kafka voter 9001 at 127.0.0.1:26855', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 2, DEFAULT, 1799092626672, 'KAFKA_FEATURE_SET', 0, 'kafka-features', NULL, 'controller', 'set Kafka feature metadata.version=25', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 3, DEFAULT, 1799092626672, 'KAFKA_FEATURE_SET', 1, 'kafka-features', NULL, 'controller', 'set Kafka feature eligible.leader.replicas.version=1', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 4, DEFAULT, 1799092626672, 'KAFKA_FEATURE_SET', 2, 'kafka-features', NULL, 'controller', 'set Kafka feature group.version=1', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 5, DEFAULT, 1799092626672, 'KAFKA_FEATURE_SET', 3, 'kafka-features', NULL, 'controller', 'set Kafka feature transaction.version=2', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 6, DEFAULT, 1799092626672, 'CONFIG_OVERRIDDEN', 0, 'brokers/default', NULL, 'controller', 'changed config min.insync.replicas of brokers/default from the default to "2"', '', 'min.insync.replicas', NULL, '2');
INSERT INTO public.cluster_events VALUES (7, 0, DEFAULT, 1799092626687, 'BROKER_REGISTERED', 0, 'brokers/101', NULL, 'anonymous', 'registered broker 101 at 127.0.0.1:9092 with epoch 7', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (8, 0, DEFAULT, 1799092626691, 'BROKER_UNFENCED', 0, 'brokers/101', NULL, 'controller', 'unfenced broker 101', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (9, 0, DEFAULT, 1799092626695, 'BROKER_REGISTERED', 1, 'brokers/102', NULL, 'anonymous', 'registered broker 102 at 127.0.0.1:9092 with epoch 9', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (10, 0, DEFAULT, 1799092626699, 'BROKER_UNFENCED', 1, 'brokers/102', NULL, 'controller', 'unfenced broker 102', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (11, 0, DEFAULT, 1799092626704, 'BROKER_REGISTERED', 2, 'brokers/103', NULL, 'anonymous', 'registered broker 103 at 127.0.0.1:9092 with epoch 11', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (12, 0, DEFAULT, 1799092626707, 'BROKER_UNFENCED', 2, 'brokers/103', NULL, 'controller', 'unfenced broker 103', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (14, 0, DEFAULT, 1799092627149, 'MEMBERSHIP_CHANGED', 0, 'controllers/2', NULL, 'admin', 'added node 2 with directory 5edb23f5-ac9d-43b3-8590-c0bc773a15ad as an observer', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (17, 0, DEFAULT, 1799092627638, 'MEMBERSHIP_CHANGED', 1, 'controllers/3', NULL, 'admin', 'added node 3 with directory f5ee4e53-e96e-4856-ab11-9c62364fae42 as an observer', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (19, 0, DEFAULT, 1799092627712, 'KAFKA_VOTERS_SET', 1, 'kafka', NULL, 'controller', 'advertised 2 Kafka voters: 9001 at 127.0.0.1:26855, 9003 at 127.0.0.1:26859', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (21, 0, DEFAULT, 1799092627741, 'MEMBERSHIP_CHANGED', 2, 'cluster', NULL, 'admin', 'changed the voters from [1] to [1, 2, 3]', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (24, 0, DEFAULT, 1799092627780, 'TOPIC_CREATED', 0, 'topics/orders', NULL, 'anonymous', 'created topic orders with 3 partitions', 'cleanup.policy="compact", retention.ms="60000"', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (25, 0, DEFAULT, 1799092627815, 'TOPIC_CREATED', 1, 'topics/unclean', NULL, 'anonymous', 'created topic unclean with 1 partition', 'unclean.leader.election.enable="true"', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (26, 0, DEFAULT, 1799092627824, 'KAFKA_VOTERS_SET', 2, 'kafka', NULL, 'controller', 'advertised 3 Kafka voters: 9001 at 127.0.0.1:26855, 9002 at 127.0.0.1:26857, 9003 at 127.0.0.1:26859', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (27, 0, DEFAULT, 1799092627838, 'TOPIC_CREATED', 2, 'topics/offline', NULL, 'anonymous', 'created topic offline with 2 partitions', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (28, 0, DEFAULT, 1799092627854, 'TOPIC_CREATED', 3, 'topics/..-A_z.9', NULL, 'anonymous', 'created topic ..-A_z.9 with 1 partition', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (29, 0, DEFAULT, 1799092627876, 'TOPIC_CREATED', 4, 'topics/xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx', NULL, 'anonymous', 'created topic xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx with 1 partition', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (30, 0, DEFAULT, 1799092627898, 'TOPIC_CREATED', 5, 'topics/gone', NULL, 'anonymous', 'created topic gone with 1 partition', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (31, 0, DEFAULT, 1799092627915, 'TOPIC_DELETED', 0, 'topics/gone', NULL, 'anonymous', 'deleted topic gone with 1 partition', 'topic ID 01a2e246-e9b9-7fff-b312-e6790e23e03d', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (32, 0, DEFAULT, 1799092627924, 'BROKER_REGISTERED', 3, 'brokers/104', NULL, 'anonymous', 'registered broker 104 at broker-104.example:9093 with epoch 32', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (33, 0, DEFAULT, 1799092627938, 'TOPIC_CREATED', 6, 'topics/in-snapshot', NULL, 'anonymous', 'created topic in-snapshot with 1 partition', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (34, 0, DEFAULT, 1799092627970, 'PARTITIONS_ADDED', 0, 'topics/in-snapshot', NULL, 'anonymous', 'added partitions to topic in-snapshot, which now has 2 partitions', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (35, 0, DEFAULT, 1799092627984, 'REASSIGNMENT_STARTED', 0, 'topics/in-snapshot', NULL, 'anonymous', 'started the reassignment of partition in-snapshot:0 ([101,102] to [102,103])', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (36, 0, DEFAULT, 1799092627994, 'BROKER_REGISTERED', 4, 'brokers/105', NULL, 'anonymous', 'registered broker 105 at in-snapshot:9092 with epoch 36', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (38, 0, DEFAULT, 1799092628013, 'CONFIG_CHANGED', 0, 'topics/in-snapshot', NULL, 'anonymous', 'changed config segment.ms of topics/in-snapshot from the default to "600000"', '', 'segment.ms', NULL, '600000');
INSERT INTO public.cluster_events VALUES (39, 0, DEFAULT, 1799092628026, 'CONFIG_CHANGED', 1, 'users/in-snapshot', NULL, 'admin', 'changed config controller_mutation_rate of users/in-snapshot from the default to "100"', '', 'controller_mutation_rate', NULL, '100');
INSERT INTO public.cluster_events VALUES (40, 0, DEFAULT, 1799092628036, 'CONFIG_CHANGED', 2, 'brokers/default', NULL, 'anonymous', 'changed config log.retention.ms of brokers/default from the default to "3600000"', '', 'log.retention.ms', NULL, '3600000');
INSERT INTO public.cluster_events VALUES (45, 0, DEFAULT, 1799092631479, 'ACL_CREATED', 0, 'acls', NULL, 'User:ANONYMOUS', 'created ACL ALLOW READ for "User:in-snapshot" from "*" on PREFIXED TOPIC "in-snapshot"', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (46, 0, DEFAULT, 1799092631492, 'CREDENTIAL_SET', 0, 'scram-credentials', NULL, 'User:ANONYMOUS', 'set credential SCRAM-SHA-256 of "in-snapshot"', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (47, 0, DEFAULT, 1799092631511, 'QUOTA_SET', 0, 'client-quotas', NULL, 'User:ANONYMOUS', 'set client quota producer_byte_rate of user "in-snapshot" to 1000', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (48, 0, DEFAULT, 1799092631514, 'CONTROLLER_ELECTED', 1, 'controllers/2', NULL, 'controller', 'node 2 became the controller of voters 1, 2, 3', 'term 6', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (49, 0, DEFAULT, 1799092631531, 'BROKER_REGISTERED', 5, 'brokers/107', NULL, 'User:ANONYMOUS', 'registered broker 107 at kafka.example:9092 with epoch 49', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (50, 0, DEFAULT, 1799092631566, 'BROKER_CORDONED', 0, 'brokers/107', NULL, 'anonymous', 'cordoned broker 107', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (51, 0, DEFAULT, 1799092631600, 'CONFIG_CHANGED', 3, 'brokers/default', NULL, 'anonymous', 'changed config delete.topic.enable of brokers/default from the default to "false"', '', 'delete.topic.enable', NULL, 'false');
INSERT INTO public.cluster_events VALUES (51, 1, DEFAULT, 1799092631600, 'CONFIG_CHANGED', 4, 'brokers/default', NULL, 'anonymous', 'changed config group.consumer.max.session.timeout.ms of brokers/default from the default to "120000"', '', 'group.consumer.max.session.timeout.ms', NULL, '120000');
INSERT INTO public.cluster_events VALUES (51, 2, DEFAULT, 1799092631600, 'CONFIG_CHANGED', 5, 'brokers/default', NULL, 'anonymous', 'changed config remote.log.storage.system.enable of brokers/default from the default to "true"', '', 'remote.log.storage.system.enable', NULL, 'true');
INSERT INTO public.cluster_events VALUES (51, 3, DEFAULT, 1799092631600, 'CONFIG_CHANGED', 6, 'brokers/default', NULL, 'anonymous', 'changed config additional.group.config.names of brokers/default from the default to "future.in-snapshot"', '', 'additional.group.config.names', NULL, 'future.in-snapshot');
INSERT INTO public.cluster_events VALUES (51, 4, DEFAULT, 1799092631600, 'CONFIG_CHANGED', 7, 'brokers/default', NULL, 'anonymous', 'changed config additional.topic.config.names of brokers/default from the default to "future.in-snapshot"', '', 'additional.topic.config.names', NULL, 'future.in-snapshot');
INSERT INTO public.cluster_events VALUES (52, 0, DEFAULT, 1799092631631, 'CONFIG_CHANGED', 8, 'topics/in-snapshot', NULL, 'anonymous', 'changed config future.in-snapshot of topics/in-snapshot from the default to "a"', '', 'future.in-snapshot', NULL, 'a');
INSERT INTO public.cluster_events VALUES (52, 1, DEFAULT, 1799092631631, 'CONFIG_CHANGED', 9, 'topics/in-snapshot', NULL, 'anonymous', 'changed config internal.segment.bytes of topics/in-snapshot from the default to "1024"', '', 'internal.segment.bytes', NULL, '1024');
INSERT INTO public.cluster_events VALUES (52, 2, DEFAULT, 1799092631631, 'CONFIG_CHANGED', 10, 'topics/in-snapshot', NULL, 'anonymous', 'changed config min.cleanable.dirty.ratio of topics/in-snapshot from the default to "0.50"', '', 'min.cleanable.dirty.ratio', NULL, '0.50');
INSERT INTO public.cluster_events VALUES (52, 3, DEFAULT, 1799092631631, 'CONFIG_CHANGED', 11, 'topics/in-snapshot', NULL, 'anonymous', 'changed config remote.storage.enable of topics/in-snapshot from the default to "true"', '', 'remote.storage.enable', NULL, 'true');
INSERT INTO public.cluster_events VALUES (53, 0, DEFAULT, 1799092631667, 'CONFIG_CHANGED', 12, 'groups/in-snapshot', NULL, 'anonymous', 'changed config consumer.session.timeout.ms of groups/in-snapshot from the default to "90000"', '', 'consumer.session.timeout.ms', NULL, '90000');
INSERT INTO public.cluster_events VALUES (53, 1, DEFAULT, 1799092631667, 'CONFIG_CHANGED', 13, 'groups/in-snapshot', NULL, 'anonymous', 'changed config future.in-snapshot of groups/in-snapshot from the default to "b"', '', 'future.in-snapshot', NULL, 'b');
INSERT INTO public.cluster_events VALUES (54, 0, DEFAULT, 1799092631690, 'CONFIG_CHANGED', 14, 'brokers/107', NULL, 'anonymous', 'changed config log.cleanup.policy of brokers/107 from the default to ""', '', 'log.cleanup.policy', NULL, '');
INSERT INTO public.cluster_events VALUES (54, 1, DEFAULT, 1799092631690, 'CONFIG_CHANGED', 15, 'brokers/107', NULL, 'anonymous', 'changed config log.retention.bytes of brokers/107 from the default to "-5"', '', 'log.retention.bytes', NULL, '-5');
INSERT INTO public.cluster_events VALUES (55, 0, DEFAULT, 1799092631775, 'KAFKA_FEATURE_SET', 4, 'kafka-features', NULL, 'User:ANONYMOUS', 'set Kafka feature metadata.version=30', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (56, 0, DEFAULT, 1799092631812, 'BROKER_UPDATED', 0, 'brokers/107', NULL, 'User:ANONYMOUS', 'updated the registration of broker 107 at kafka.example:9092 with epoch 49', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (57, 0, DEFAULT, 1799092631843, 'TOPIC_CREATED', 7, 'topics/moving-in-snapshot', NULL, 'anonymous', 'created topic moving-in-snapshot with 1 partition', 'min.insync.replicas="3"', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (59, 0, DEFAULT, 1799092632013, 'JOB_SUBMITTED', 0, 'jobs/58', 58, 'anonymous', 'set move job 58 (File by "anonymous", 1000000 bytes/s) to RUNNING', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (60, 0, DEFAULT, 1799092632032, 'CONFIG_OVERRIDDEN', 1, 'topics/moving-in-snapshot', 58, 'controller', 'changed config min.insync.replicas of topics/moving-in-snapshot from "3" to "1"', '', 'min.insync.replicas', '3', '1');
INSERT INTO public.cluster_events VALUES (60, 1, DEFAULT, 1799092632032, 'REASSIGNMENT_STARTED', 1, 'topics/moving-in-snapshot', 58, 'controller', 'started the reassignment of partition moving-in-snapshot:0 ([101] to [102])', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (61, 0, DEFAULT, 1799092632098, 'TOPIC_CREATED', 8, 'topics/growing', NULL, 'anonymous', 'created topic growing with 3 partitions', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (63, 0, DEFAULT, 1799092632203, 'JOB_SUBMITTED', 1, 'jobs/62', 62, 'anonymous', 'set move job 62 (File by "anonymous", 1000000 bytes/s) to RUNNING', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (65, 0, DEFAULT, 1799092632240, 'CONFIG_OVERRIDDEN', 2, 'topics/growing', 62, 'controller', 'changed config min.insync.replicas of topics/growing from the default to "1"', '', 'min.insync.replicas', NULL, '1');
INSERT INTO public.cluster_events VALUES (65, 1, DEFAULT, 1799092632240, 'REASSIGNMENT_STARTED', 2, 'topics/growing', 62, 'controller', 'started the reassignment of partition growing:0 ([101] to [101,102])', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (66, 0, DEFAULT, 1799092632331, 'BROKER_REGISTERED', 6, 'brokers/109', NULL, 'anonymous', 'registered broker 109 at sick-109:9092 with epoch 66', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (67, 0, DEFAULT, 1799092632342, 'BROKER_UNFENCED', 3, 'brokers/109', NULL, 'controller', 'unfenced broker 109', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (68, 0, DEFAULT, 1799092632361, 'TOPIC_CREATED', 9, 'topics/led-by-109', NULL, 'anonymous', 'created topic led-by-109 with 1 partition', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (69, 0, DEFAULT, 1799092632440, 'BROKER_QUARANTINED', 0, 'brokers/109', NULL, 'admin', 'quarantined broker 109, in an entry that changed 1 partition', 'disk hangs', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (70, 0, DEFAULT, 1799092632605, 'ACL_CREATED', 1, 'acls', NULL, 'User:ANONYMOUS', 'created ACL ALLOW READ for "User:in-log" from "*" on PREFIXED TOPIC "in-log"', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (71, 0, DEFAULT, 1799092632620, 'CREDENTIAL_SET', 1, 'scram-credentials', NULL, 'User:ANONYMOUS', 'set credential SCRAM-SHA-256 of "in-log"', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (72, 0, DEFAULT, 1799092632630, 'QUOTA_SET', 1, 'client-quotas', NULL, 'User:ANONYMOUS', 'set client quota producer_byte_rate of user "in-log" to 1000', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (73, 0, DEFAULT, 1799092632638, 'BROKER_REGISTERED', 7, 'brokers/108', NULL, 'User:ANONYMOUS', 'registered broker 108 at kafka.example:9092 with epoch 73', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (74, 0, DEFAULT, 1799092632662, 'BROKER_CORDONED', 1, 'brokers/108', NULL, 'anonymous', 'cordoned broker 108', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (75, 0, DEFAULT, 1799092632688, 'TOPIC_CREATED', 10, 'topics/in-log', NULL, 'anonymous', 'created topic in-log with 1 partition', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (76, 0, DEFAULT, 1799092632701, 'PARTITIONS_ADDED', 1, 'topics/in-log', NULL, 'anonymous', 'added partitions to topic in-log, which now has 2 partitions', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (77, 0, DEFAULT, 1799092632719, 'REASSIGNMENT_STARTED', 3, 'topics/in-log', NULL, 'anonymous', 'started the reassignment of partition in-log:0 ([101,102] to [102,103])', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (78, 0, DEFAULT, 1799092632733, 'BROKER_REGISTERED', 8, 'brokers/106', NULL, 'anonymous', 'registered broker 106 at in-log:9092 with epoch 78', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (80, 0, DEFAULT, 1799092632764, 'CONFIG_CHANGED', 16, 'topics/in-log', NULL, 'anonymous', 'changed config segment.ms of topics/in-log from the default to "600000"', '', 'segment.ms', NULL, '600000');
INSERT INTO public.cluster_events VALUES (81, 0, DEFAULT, 1799092632779, 'CONFIG_CHANGED', 17, 'users/in-log', NULL, 'admin', 'changed config controller_mutation_rate of users/in-log from the default to "100"', '', 'controller_mutation_rate', NULL, '100');
INSERT INTO public.cluster_events VALUES (84, 0, DEFAULT, 1799092634261, 'CONTROLLER_ELECTED', 2, 'controllers/3', NULL, 'controller', 'node 3 became the controller of voters 1, 2, 3', 'term 8', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (87, 0, DEFAULT, 1799092636229, 'CONFIG_CHANGED', 18, 'brokers/default', NULL, 'anonymous', 'changed config additional.group.config.names of brokers/default from "future.in-snapshot" to "future.in-snapshot,future.in-log"', '', 'additional.group.config.names', 'future.in-snapshot', 'future.in-snapshot,future.in-log');
INSERT INTO public.cluster_events VALUES (87, 1, DEFAULT, 1799092636229, 'CONFIG_CHANGED', 19, 'brokers/default', NULL, 'anonymous', 'changed config additional.topic.config.names of brokers/default from "future.in-snapshot" to "future.in-snapshot,future.in-log"', '', 'additional.topic.config.names', 'future.in-snapshot', 'future.in-snapshot,future.in-log');
INSERT INTO public.cluster_events VALUES (88, 0, DEFAULT, 1799092636255, 'CONFIG_CHANGED', 20, 'topics/in-log', NULL, 'anonymous', 'changed config future.in-log of topics/in-log from the default to "a"', '', 'future.in-log', NULL, 'a');
INSERT INTO public.cluster_events VALUES (88, 1, DEFAULT, 1799092636255, 'CONFIG_CHANGED', 21, 'topics/in-log', NULL, 'anonymous', 'changed config internal.segment.bytes of topics/in-log from the default to "1024"', '', 'internal.segment.bytes', NULL, '1024');
INSERT INTO public.cluster_events VALUES (88, 2, DEFAULT, 1799092636255, 'CONFIG_CHANGED', 22, 'topics/in-log', NULL, 'anonymous', 'changed config min.cleanable.dirty.ratio of topics/in-log from the default to "0.50"', '', 'min.cleanable.dirty.ratio', NULL, '0.50');
INSERT INTO public.cluster_events VALUES (88, 3, DEFAULT, 1799092636255, 'CONFIG_CHANGED', 23, 'topics/in-log', NULL, 'anonymous', 'changed config remote.storage.enable of topics/in-log from the default to "true"', '', 'remote.storage.enable', NULL, 'true');
INSERT INTO public.cluster_events VALUES (89, 0, DEFAULT, 1799092636280, 'CONTROLLER_ELECTED', 3, 'controllers/2', NULL, 'controller', 'node 2 became the controller of voters 1, 2, 3', 'term 9', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (90, 0, DEFAULT, 1799092636281, 'CONFIG_CHANGED', 24, 'groups/in-log', NULL, 'anonymous', 'changed config consumer.session.timeout.ms of groups/in-log from the default to "90000"', '', 'consumer.session.timeout.ms', NULL, '90000');
INSERT INTO public.cluster_events VALUES (90, 1, DEFAULT, 1799092636281, 'CONFIG_CHANGED', 25, 'groups/in-log', NULL, 'anonymous', 'changed config future.in-log of groups/in-log from the default to "b"', '', 'future.in-log', NULL, 'b');
INSERT INTO public.cluster_events VALUES (91, 0, DEFAULT, 1799092636303, 'CONFIG_CHANGED', 26, 'brokers/108', NULL, 'anonymous', 'changed config log.cleanup.policy of brokers/108 from the default to ""', '', 'log.cleanup.policy', NULL, '');
INSERT INTO public.cluster_events VALUES (91, 1, DEFAULT, 1799092636303, 'CONFIG_CHANGED', 27, 'brokers/108', NULL, 'anonymous', 'changed config log.retention.bytes of brokers/108 from the default to "-5"', '', 'log.retention.bytes', NULL, '-5');
INSERT INTO public.cluster_events VALUES (93, 0, DEFAULT, 1799092636339, 'BROKER_UPDATED', 1, 'brokers/108', NULL, 'User:ANONYMOUS', 'updated the registration of broker 108 at kafka.example:9092 with epoch 73', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (94, 0, DEFAULT, 1799092636353, 'TOPIC_CREATED', 11, 'topics/moving-in-log', NULL, 'anonymous', 'created topic moving-in-log with 1 partition', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (96, 0, DEFAULT, 1799092636447, 'JOB_SUBMITTED', 2, 'jobs/95', 95, 'anonymous', 'set move job 95 (File by "anonymous", 1000000 bytes/s) to RUNNING', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (97, 0, DEFAULT, 1799092636466, 'CONFIG_OVERRIDDEN', 3, 'topics/moving-in-log', 95, 'controller', 'changed config min.insync.replicas of topics/moving-in-log from the default to "1"', '', 'min.insync.replicas', NULL, '1');
INSERT INTO public.cluster_events VALUES (97, 1, DEFAULT, 1799092636466, 'REASSIGNMENT_STARTED', 4, 'topics/moving-in-log', 95, 'controller', 'started the reassignment of partition moving-in-log:0 ([101] to [102])', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (100, 0, DEFAULT, 1799092636565, 'CONFIG_OVERRIDDEN', 4, 'topics/growing', NULL, 'controller', 'changed config min.insync.replicas of topics/growing from "1" to the default', '', 'min.insync.replicas', '1', NULL);
INSERT INTO public.cluster_events VALUES (101, 0, DEFAULT, 1799092636585, 'CONFIG_OVERRIDDEN', 5, 'topics/growing', 62, 'controller', 'changed config min.insync.replicas of topics/growing from the default to "1"', '', 'min.insync.replicas', NULL, '1');
INSERT INTO public.cluster_events VALUES (101, 1, DEFAULT, 1799092636585, 'REASSIGNMENT_STARTED', 5, 'topics/growing', 62, 'controller', 'started the reassignment of partition growing:1 ([101] to [101,102])', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (102, 0, DEFAULT, 1799092636647, 'BROKER_REGISTERED', 9, 'brokers/110', NULL, 'anonymous', 'registered broker 110 at sick-110:9092 with epoch 102', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (103, 0, DEFAULT, 1799092636661, 'BROKER_UNFENCED', 4, 'brokers/110', NULL, 'controller', 'unfenced broker 110', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (104, 0, DEFAULT, 1799092636691, 'TOPIC_CREATED', 12, 'topics/led-by-110', NULL, 'anonymous', 'created topic led-by-110 with 1 partition', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (105, 0, DEFAULT, 1799092636748, 'BROKER_QUARANTINED', 1, 'brokers/110', NULL, 'admin', 'quarantined broker 110, in an entry that changed 1 partition', 'disk hangs', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (107, 0, DEFAULT, 1799092636781, 'BROKER_FENCED', 0, 'brokers/103', NULL, 'controller', 'fenced broker 103, in an entry that changed 6 partitions', 'REQUESTED', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (107, 1, DEFAULT, 1799092636781, 'UNCLEAN_ELECTION', 0, 'topics/unclean', NULL, 'controller', 'unclean leader election may have lost acknowledged records of partition unclean:0 (leader 101)', 'NO_LOGS_COMPARED', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (108, 0, DEFAULT, 1799092636808, 'LEADER_ELECTED', 0, 'topics/orders', NULL, 'anonymous', 'elected the leader of partition orders:1 (leader 102)', '', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (109, 0, DEFAULT, 1799092636821, 'TOPIC_CREATED', 13, 'topics/keyed', NULL, 'anonymous', 'created topic keyed with 1 partition', '', NULL, NULL, NULL);
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'min.insync.replicas', '2');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'directory.id', '59f43d7e-c388-43b9-a394-1381fbb89ad4');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'supported.max', '9');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'url', 'http://127.0.0.1:26854');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'directory.id', '5edb23f5-ac9d-43b3-8590-c0bc773a15ad');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'supported.max', '9');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'url', 'http://127.0.0.1:26856');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'directory.id', 'f5ee4e53-e96e-4856-ab11-9c62364fae42');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'supported.max', '9');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'url', 'http://127.0.0.1:26858');
INSERT INTO public.cluster_properties VALUES ('kafka', 'node.id.base', '9000');
INSERT INTO public.cluster_properties VALUES ('kafka', 'served.directories', '00000000-0000-0000-0000-000000000000');
INSERT INTO public.cluster_properties VALUES ('kafka', 'voters', '9001 1 59f43d7e-c388-43b9-a394-1381fbb89ad4 CONTROLLER 127.0.0.1 26855,9002 2 5edb23f5-ac9d-43b3-8590-c0bc773a15ad CONTROLLER 127.0.0.1 26857,9003 3 f5ee4e53-e96e-4856-ab11-9c62364fae42 CONTROLLER 127.0.0.1 26859');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'eligible.leader.replicas.version', '1');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'group.version', '1');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'transaction.version', '2');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'log.retention.ms', '3600000');
INSERT INTO public.cluster_properties VALUES ('users/in-snapshot', 'controller_mutation_rate', '100');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'delete.topic.enable', 'false');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'group.consumer.max.session.timeout.ms', '120000');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'remote.log.storage.system.enable', 'true');
INSERT INTO public.cluster_properties VALUES ('acls', 'TOPIC|PREFIXED|in-snapshot|User:in-snapshot|*|READ|ALLOW|45', '');
INSERT INTO public.cluster_properties VALUES ('client-quotas', '=in-snapshot|||producer_byte_rate', '1000');
INSERT INTO public.cluster_properties VALUES ('scram-credentials', 'in-snapshot|SCRAM-SHA-256', NULL);
INSERT INTO public.cluster_properties VALUES ('cordons', '107', 'true');
INSERT INTO public.cluster_properties VALUES ('brokers/107', 'log.cleanup.policy', '');
INSERT INTO public.cluster_properties VALUES ('brokers/107', 'log.retention.bytes', '-5');
INSERT INTO public.cluster_properties VALUES ('groups/in-snapshot', 'consumer.session.timeout.ms', '90000');
INSERT INTO public.cluster_properties VALUES ('groups/in-snapshot', 'future.in-snapshot', 'b');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'metadata.version', '30');
INSERT INTO public.cluster_properties VALUES ('brokers/102', 'follower.replication.throttled.rate', '1000000');
INSERT INTO public.cluster_properties VALUES ('brokers/102', 'leader.replication.throttled.rate', '1000000');
INSERT INTO public.cluster_properties VALUES ('undo', 'min-isr:01a2e246-f923-7402-a3a0-6d3dc668787a', '3 to 1');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-rate:102', 'true');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-replicas:01a2e246-f923-7402-a3a0-6d3dc668787a', 'true');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '58', '083a10021a490a10056daf2d493c4dc49e0e3c6b41224b071209616e6f6e796d6f75731a1408053210235a6aabac2b42b7579706f24caef30722060832100a185528c0843d320800010203040506072a0558da0f600140cdf39b92ae3448e0f39b92ae34');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '58/running/01a2e246-f923-7402-a3a0-6d3dc668787a/0', '0a120a1001a2e246f9237402a3a06d3dc668787a1201651a0166');
INSERT INTO public.cluster_properties VALUES ('undo', 'min-isr:01a2e246-fa22-7146-abf9-e9ca9a9dc78b', 'default to 1');
INSERT INTO public.cluster_properties VALUES ('acls', 'TOPIC|PREFIXED|in-log|User:in-log|*|READ|ALLOW|70', '');
INSERT INTO public.cluster_properties VALUES ('client-quotas', '=in-log|||producer_byte_rate', '1000');
INSERT INTO public.cluster_properties VALUES ('scram-credentials', 'in-log|SCRAM-SHA-256', NULL);
INSERT INTO public.cluster_properties VALUES ('users/in-log', 'controller_mutation_rate', '100');
INSERT INTO public.cluster_properties VALUES ('cordons', '108', 'true');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'additional.group.config.names', 'future.in-snapshot,future.in-log');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'additional.topic.config.names', 'future.in-snapshot,future.in-log');
INSERT INTO public.cluster_properties VALUES ('brokers/108', 'log.cleanup.policy', '');
INSERT INTO public.cluster_properties VALUES ('brokers/108', 'log.retention.bytes', '-5');
INSERT INTO public.cluster_properties VALUES ('groups/in-log', 'consumer.session.timeout.ms', '90000');
INSERT INTO public.cluster_properties VALUES ('groups/in-log', 'future.in-log', 'b');
INSERT INTO public.cluster_properties VALUES ('undo', 'min-isr:01a2e247-0ac1-7802-92bc-9ceb9c66bea9', 'default to 1');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-replicas:01a2e247-0ac1-7802-92bc-9ceb9c66bea9', 'true');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '95', '085f10021a490a10895020990fba449d998e672d1a7e2d461209616e6f6e796d6f75731a140805321002cfe0b605424f88421f5e912c2f0ef722060832100a185528c0843d320800010203040506072a055888186001409f969c92ae3448b2969c92ae34');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '95/running/01a2e247-0ac1-7802-92bc-9ceb9c66bea9/0', '0a120a1001a2e2470ac1780292bc9ceb9c66bea91201651a0166');
INSERT INTO public.cluster_properties VALUES ('kafka', 'unclean.elections', '3400 unclean 0 0 1');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-replicas:01a2e246-fa22-7146-abf9-e9ca9a9dc78b', 'true');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '62', '083e10051a490a10ac27d012e07b4e0fb385915ee7d1b8531209616e6f6e796d6f75731a1408053210aecab9e9e830b001976c4aa63d76ebbd22060801100a185528c0843d320800010203040506072a190801421001a2e246fa227146abf9e9ca9a9dc78b5880196001408bf59b92ae3448a9979c92ae34');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '62/pending/0', '0a1d0a140a1001a2e246fa227146abf9e9ca9a9dc78b10021201651a026566');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '62/running/01a2e246-fa22-7146-abf9-e9ca9a9dc78b/1', '0a140a1001a2e246fa227146abf9e9ca9a9dc78b10011201651a026566');
INSERT INTO public.consumer_groups VALUES ('G_in-snapshot_billing', 'in-snapshot', 'billing', 102, 1799092629853, 1799092629853);
INSERT INTO public.consumer_groups VALUES ('G_in-log_billing', 'in-log', 'billing', 102, 1799092634299, 1799092634299);
INSERT INTO public.dmq_migrations VALUES (1, 'projection', '2027-01-04 19:57:07.759684+00', true, '\x1b501d53fc514f3f2ae449d110ea301e0748152c03cf8328a92ae90e8c3ab04844c3328a24c1259c22a466a30efa3900', 63042090);
INSERT INTO public.dmq_migrations VALUES (2, 'controller', '2027-01-04 19:57:07.824249+00', true, '\xc88d76d0070d4bde077049f6fa59e8b465ed3b7f2e629e5641b7c47ad82b45a818b5ebcb5aa5db4071f9d8921883deb2', 22442227);
INSERT INTO public.dmq_migrations VALUES (3, 'eligible replicas', '2027-01-04 19:57:07.8487+00', true, '\x05e8f97f257a0b15dffddbcae7c234bd9002de644fa593cb64efaf240af867403c79157445d35d4822dcc204510d9c07', 16753566);
INSERT INTO public.dmq_migrations VALUES (4, 'events', '2027-01-04 19:57:07.865518+00', true, '\xf469aadb24e1c583e7b6d0f195904ae127c4c8ad31a050e336d5f6d07a2bc9486e0c3db0aeb6f84a9b6130c7c1854177', 15665582);
INSERT INTO public.node_meta VALUES (1, 'dmq', 1, '0000000000000000', 3, 'f5ee4e53-e96e-4856-ab11-9c62364fae42', 4, 5, 111, 9, '\x080112140801121059f43d7ec38843b9a3941381fbb89ad41214080212105edb23f5ac9d43b38590c0bc773a15ad121408031210f5ee4e53e96e4856ab119c62364fae42', 22, 9, 3610, '06b727ce310de4526460a1418df6695c', 69, '2027-01-04 19:57:17.029607+00');
INSERT INTO public.partitions VALUES ('01a2e246-e97e-764d-b9f9-4214087497b5', 1, '{101}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-e98e-70e2-85bb-92ed5fe8b76b', 0, '{102}', '{102}', 102, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-e9e2-7826-8cbc-0495004b6f9a', 0, '{102,103,101}', '{102,101}', 101, 0, 1, false, '{101,102}', '{102,103}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-e9e2-7826-8cbc-0495004b6f9a', 1, '{101,104}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-f923-7402-a3a0-6d3dc668787a', 0, '{102,101}', '{101}', 101, 0, 1, false, '{101}', '{102}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-fa22-7146-abf9-e9ca9a9dc78b', 2, '{101}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-fb29-7b26-97ce-b791acc17b67', 0, '{109,101,102}', '{101,102}', 101, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-fc70-748d-8b45-82afdd40d74b', 0, '{102,103,101}', '{102,101}', 101, 0, 1, false, '{101,102}', '{102,103}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-fc70-748d-8b45-82afdd40d74b', 1, '{101,104}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-fa22-7146-abf9-e9ca9a9dc78b', 0, '{101,102}', '{101,102}', 101, 0, 2, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e247-0ac1-7802-92bc-9ceb9c66bea9', 0, '{102,101}', '{101}', 101, 0, 1, false, '{101}', '{102}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-e944-73fd-aaea-bd2a3ed669ed', 0, '{103,102,101}', '{102,101}', 102, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-e944-73fd-aaea-bd2a3ed669ed', 2, '{102,101,103}', '{102,101}', 102, 0, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-e967-713a-931c-95bf394c8fcc', 0, '{103,101}', '{101}', 101, 1, 2, true, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-e97e-764d-b9f9-4214087497b5', 0, '{103}', '{103}', NULL, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-e9a4-793c-a8aa-8d99e3afbf52', 0, '{101,103}', '{101}', 101, 0, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-fa22-7146-abf9-e9ca9a9dc78b', 1, '{101,102}', '{101}', 101, 0, 1, false, '{101}', '{101,102}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e247-0c13-7147-9358-baaf6aabdcf5', 0, '{110,101,102}', '{101,102}', 101, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e246-e944-73fd-aaea-bd2a3ed669ed', 1, '{101,103,102}', '{101,102}', 102, 1, 2, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2e247-0c95-78bc-a3ae-46f2291fb2dd', 0, '{101}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.request_dedup VALUES ('admin', 'b6dfa61f-886d-40c4-8ca9-f77959805f40', 'dda72700929697aa00b470182db319aa', 69, 2430, '\x520408011001');
INSERT INTO public.request_dedup VALUES ('admin', '100d6ef1-529b-47ba-a451-05713cb13408', 'db84ad1a924013640af972053bac841e', 105, 3370, '\x520408011001');
INSERT INTO public.request_dedup VALUES ('anonymous', 'a-key', '2a5e23e53fe81b4865be6fc9865a570d', 109, 3440, '\x121d0a1001a2e2470c9578bca3ae46f2291fb2dd12056b6579656418012001');
INSERT INTO public.topic_configs VALUES ('01a2e246-e944-73fd-aaea-bd2a3ed669ed', 'cleanup.policy', 'compact');
INSERT INTO public.topic_configs VALUES ('01a2e246-e944-73fd-aaea-bd2a3ed669ed', 'retention.ms', '60000');
INSERT INTO public.topic_configs VALUES ('01a2e246-e967-713a-931c-95bf394c8fcc', 'unclean.leader.election.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2e246-e9e2-7826-8cbc-0495004b6f9a', 'future.in-snapshot', 'a');
INSERT INTO public.topic_configs VALUES ('01a2e246-e9e2-7826-8cbc-0495004b6f9a', 'internal.segment.bytes', '1024');
INSERT INTO public.topic_configs VALUES ('01a2e246-e9e2-7826-8cbc-0495004b6f9a', 'min.cleanable.dirty.ratio', '0.50');
INSERT INTO public.topic_configs VALUES ('01a2e246-e9e2-7826-8cbc-0495004b6f9a', 'remote.storage.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2e246-e9e2-7826-8cbc-0495004b6f9a', 'segment.ms', '600000');
INSERT INTO public.topic_configs VALUES ('01a2e246-f923-7402-a3a0-6d3dc668787a', 'follower.replication.throttled.replicas', '0:102');
INSERT INTO public.topic_configs VALUES ('01a2e246-f923-7402-a3a0-6d3dc668787a', 'min.insync.replicas', '1');
INSERT INTO public.topic_configs VALUES ('01a2e246-fc70-748d-8b45-82afdd40d74b', 'future.in-log', 'a');
INSERT INTO public.topic_configs VALUES ('01a2e246-fc70-748d-8b45-82afdd40d74b', 'internal.segment.bytes', '1024');
INSERT INTO public.topic_configs VALUES ('01a2e246-fc70-748d-8b45-82afdd40d74b', 'min.cleanable.dirty.ratio', '0.50');
INSERT INTO public.topic_configs VALUES ('01a2e246-fc70-748d-8b45-82afdd40d74b', 'remote.storage.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2e246-fc70-748d-8b45-82afdd40d74b', 'segment.ms', '600000');
INSERT INTO public.topic_configs VALUES ('01a2e247-0ac1-7802-92bc-9ceb9c66bea9', 'follower.replication.throttled.replicas', '0:102');
INSERT INTO public.topic_configs VALUES ('01a2e247-0ac1-7802-92bc-9ceb9c66bea9', 'min.insync.replicas', '1');
INSERT INTO public.topic_configs VALUES ('01a2e246-fa22-7146-abf9-e9ca9a9dc78b', 'follower.replication.throttled.replicas', '1:102');
INSERT INTO public.topic_configs VALUES ('01a2e246-fa22-7146-abf9-e9ca9a9dc78b', 'min.insync.replicas', '1');
INSERT INTO public.topics VALUES ('01a2e246-e944-73fd-aaea-bd2a3ed669ed', 'orders', 3, 3, '2027-01-04 19:57:07.78+00', 24);
INSERT INTO public.topics VALUES ('01a2e246-e967-713a-931c-95bf394c8fcc', 'unclean', 1, 2, '2027-01-04 19:57:07.815+00', 25);
INSERT INTO public.topics VALUES ('01a2e246-e97e-764d-b9f9-4214087497b5', 'offline', 2, 1, '2027-01-04 19:57:07.838+00', 27);
INSERT INTO public.topics VALUES ('01a2e246-e98e-70e2-85bb-92ed5fe8b76b', '..-A_z.9', 1, 1, '2027-01-04 19:57:07.854+00', 28);
INSERT INTO public.topics VALUES ('01a2e246-e9a4-793c-a8aa-8d99e3afbf52', 'xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx', 1, 2, '2027-01-04 19:57:07.876+00', 29);
INSERT INTO public.topics VALUES ('01a2e246-e9e2-7826-8cbc-0495004b6f9a', 'in-snapshot', 2, 2, '2027-01-04 19:57:07.938+00', 33);
INSERT INTO public.topics VALUES ('01a2e246-f923-7402-a3a0-6d3dc668787a', 'moving-in-snapshot', 1, 1, '2027-01-04 19:57:11.843+00', 57);
INSERT INTO public.topics VALUES ('01a2e246-fb29-7b26-97ce-b791acc17b67', 'led-by-109', 1, 3, '2027-01-04 19:57:12.361+00', 68);
INSERT INTO public.topics VALUES ('01a2e246-fc70-748d-8b45-82afdd40d74b', 'in-log', 2, 2, '2027-01-04 19:57:12.688+00', 75);
INSERT INTO public.topics VALUES ('01a2e247-0ac1-7802-92bc-9ceb9c66bea9', 'moving-in-log', 1, 1, '2027-01-04 19:57:16.353+00', 94);
INSERT INTO public.topics VALUES ('01a2e246-fa22-7146-abf9-e9ca9a9dc78b', 'growing', 3, 2, '2027-01-04 19:57:12.098+00', 61);
INSERT INTO public.topics VALUES ('01a2e247-0c13-7147-9358-baaf6aabdcf5', 'led-by-110', 1, 3, '2027-01-04 19:57:16.691+00', 104);
INSERT INTO public.topics VALUES ('01a2e247-0c95-78bc-a3ae-46f2291fb2dd', 'keyed', 1, 1, '2027-01-04 19:57:16.821+00', 109);
ALTER TABLE ONLY public.brokers
    ADD CONSTRAINT brokers_pkey PRIMARY KEY (broker_id);
ALTER TABLE ONLY public.cluster_events
    ADD CONSTRAINT cluster_events_pkey PRIMARY KEY (log_index, "position");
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
