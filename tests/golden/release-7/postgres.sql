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
    isr_departures text,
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
    new_value text,
    related text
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
INSERT INTO public.brokers VALUES (101, 7, NULL, '127.0.0.1', 9092, NULL, false, '2027-01-08 21:39:47.03+00', 7, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (102, 9, NULL, '127.0.0.1', 9092, NULL, false, '2027-01-08 21:39:47.05+00', 9, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (104, 34, '6f1c5c0e-52a4-4a0e-9f0e-3c8f8e0c7d11', 'broker-104.example', 9093, 'zone-a', true, '2027-01-08 21:39:50.419+00', 34, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (105, 38, NULL, 'in-snapshot', 9092, NULL, true, '2027-01-08 21:39:50.629+00', 38, '[{"host":"inner","name":"INTERNAL","port":9093,"securityProtocol":"SSL"}]', '{"flags":["tiered"],"supportedMax":4294967295,"supportedMin":0}', NULL, NULL);
INSERT INTO public.brokers VALUES (107, 52, '00000000-0000-0001-0000-00000000006b', 'kafka.example', 9092, NULL, true, '2027-01-08 21:39:55.638+00', 52, '[{"host":"kafka.example","name":"PLAINTEXT","port":9092,"securityProtocol":"PLAINTEXT"}]', NULL, NULL, '{"cordonedLogDirectories":["00000000-0000-0002-0000-00000000006b"],"features":[{"max":1,"min":0,"name":"eligible.leader.replicas.version"},{"max":1,"min":0,"name":"group.version"},{"max":1,"min":0,"name":"kraft.version"},{"max":30,"min":0,"name":"metadata.version"},{"max":2,"min":0,"name":"transaction.version"}],"logDirectories":["00000000-0000-0002-0000-00000000006b","00000000-0000-0003-0000-00000000006b"]}');
INSERT INTO public.brokers VALUES (109, 69, NULL, 'sick-109', 9092, NULL, false, '2027-01-08 21:39:56.921+00', 69, '[]', NULL, NULL, '{"quarantine":{"automatic":false,"keepsPartitions":false,"probation":false,"reason":"disk hangs","sinceMs":1799444397073,"strikes":0}}');
INSERT INTO public.brokers VALUES (106, 82, NULL, 'in-log', 9092, NULL, true, '2027-01-08 21:39:57.504+00', 82, '[{"host":"inner","name":"INTERNAL","port":9093,"securityProtocol":"SSL"}]', '{"flags":["tiered"],"supportedMax":4294967295,"supportedMin":0}', NULL, NULL);
INSERT INTO public.brokers VALUES (108, 77, '00000000-0000-0001-0000-00000000006c', 'kafka.example', 9092, NULL, true, '2027-01-08 21:39:57.322+00', 77, '[{"host":"kafka.example","name":"PLAINTEXT","port":9092,"securityProtocol":"PLAINTEXT"}]', NULL, NULL, '{"cordonedLogDirectories":["00000000-0000-0002-0000-00000000006c"],"features":[{"max":1,"min":0,"name":"eligible.leader.replicas.version"},{"max":1,"min":0,"name":"group.version"},{"max":1,"min":0,"name":"kraft.version"},{"max":30,"min":0,"name":"metadata.version"},{"max":2,"min":0,"name":"transaction.version"}],"logDirectories":["00000000-0000-0002-0000-00000000006c","00000000-0000-0003-0000-00000000006c"]}');
INSERT INTO public.brokers VALUES (110, 106, NULL, 'sick-110', 9092, NULL, false, '2027-01-08 21:40:03.407+00', 106, '[]', NULL, NULL, '{"quarantine":{"automatic":false,"keepsPartitions":false,"probation":false,"reason":"disk hangs","sinceMs":1799444403588,"strikes":0}}');
INSERT INTO public.brokers VALUES (103, 11, NULL, '127.0.0.1', 9092, NULL, true, '2027-01-08 21:39:47.073+00', 11, '[]', NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (3, 0, DEFAULT, 1799444386844, 'FEATURE_LEVEL_RAISED', 0, 'cluster', NULL, 'controller', 'raised the feature level from 0 to 10', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (5, 0, DEFAULT, 1799444386912, 'CONTROLLER_ELECTED', 0, 'controllers/1', NULL, 'controller', 'node 1 became the controller of voters 1', 'term 2', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 0, DEFAULT, 1799444386922, 'KAFKA_ENABLED', 0, 'kafka', NULL, 'controller', 'enabled Kafka with node ID base 9000', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 1, DEFAULT, 1799444386922, 'KAFKA_VOTERS_SET', 0, 'kafka', NULL, 'controller', 'advertised Kafka voter 9001 at 127.0.0.1:28653', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 2, DEFAULT, 1799444386922, 'KAFKA_FEATURE_SET', 0, 'kafka-features', NULL, 'controller', 'set Kafka feature metadata.version=25', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 3, DEFAULT, 1799444386922, 'KAFKA_FEATURE_SET', 1, 'kafka-features', NULL, 'controller', 'set Kafka feature eligible.leader.replicas.version=1', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 4, DEFAULT, 1799444386922, 'KAFKA_FEATURE_SET', 2, 'kafka-features', NULL, 'controller', 'set Kafka feature group.version=1', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 5, DEFAULT, 1799444386922, 'KAFKA_FEATURE_SET', 3, 'kafka-features', NULL, 'controller', 'set Kafka feature transaction.version=2', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (6, 6, DEFAULT, 1799444386922, 'CONFIG_OVERRIDDEN', 0, 'brokers/default', NULL, 'controller', 'changed min.insync.replicas of all brokers from the default to "2"', '', 'min.insync.replicas', NULL, '2', NULL);
INSERT INTO public.cluster_events VALUES (7, 0, DEFAULT, 1799444387030, 'BROKER_REGISTERED', 0, 'brokers/101', NULL, 'broker/101', 'broker 101 joined at 127.0.0.1:9092 with epoch 7', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (8, 0, DEFAULT, 1799444387043, 'BROKER_UNFENCED', 0, 'brokers/101', NULL, 'controller', 'unfenced broker 101', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (9, 0, DEFAULT, 1799444387050, 'BROKER_REGISTERED', 1, 'brokers/102', NULL, 'broker/102', 'broker 102 joined at 127.0.0.1:9092 with epoch 9', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (10, 0, DEFAULT, 1799444387067, 'BROKER_UNFENCED', 1, 'brokers/102', NULL, 'controller', 'unfenced broker 102', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (11, 0, DEFAULT, 1799444387073, 'BROKER_REGISTERED', 2, 'brokers/103', NULL, 'broker/103', 'broker 103 joined at 127.0.0.1:9092 with epoch 11', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (12, 0, DEFAULT, 1799444387086, 'BROKER_UNFENCED', 2, 'brokers/103', NULL, 'controller', 'unfenced broker 103', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (15, 0, DEFAULT, 1799444388135, 'MEMBERSHIP_CHANGED', 0, 'controllers/2', NULL, 'admin', 'added node 2 with directory 6d100357-bab1-4a82-8582-6d8463fd8a65 as an observer', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (17, 0, DEFAULT, 1799444388262, 'KAFKA_VOTERS_SET', 1, 'kafka', NULL, 'controller', 'advertised 2 Kafka voters: 9001 at 127.0.0.1:28653, 9002 at 127.0.0.1:28655', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (21, 0, DEFAULT, 1799444389615, 'MEMBERSHIP_CHANGED', 1, 'controllers/3', NULL, 'admin', 'added node 3 with directory 7ea83323-9883-4d78-97cd-ccdbf777c7e4 as an observer', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (22, 0, DEFAULT, 1799444389728, 'KAFKA_VOTERS_SET', 2, 'kafka', NULL, 'controller', 'advertised 3 Kafka voters: 9001 at 127.0.0.1:28653, 9002 at 127.0.0.1:28655, 9003 at 127.0.0.1:28657', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (25, 0, DEFAULT, 1799444389904, 'MEMBERSHIP_CHANGED', 2, 'cluster', NULL, 'admin', 'changed the voters from [1] to [1, 2, 3]', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (27, 0, DEFAULT, 1799444390011, 'TOPIC_CREATED', 0, 'topics/orders', NULL, 'anonymous', 'created topic orders with 3 partitions', 'cleanup.policy="compact", retention.ms="60000"', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (28, 0, DEFAULT, 1799444390065, 'TOPIC_CREATED', 1, 'topics/unclean', NULL, 'anonymous', 'created topic unclean with 1 partition', 'unclean.leader.election.enable="true"', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (29, 0, DEFAULT, 1799444390124, 'TOPIC_CREATED', 2, 'topics/offline', NULL, 'anonymous', 'created topic offline with 2 partitions', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (30, 0, DEFAULT, 1799444390204, 'TOPIC_CREATED', 3, 'topics/..-A_z.9', NULL, 'anonymous', 'created topic ..-A_z.9 with 1 partition', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (31, 0, DEFAULT, 1799444390261, 'TOPIC_CREATED', 4, 'topics/xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx', NULL, 'anonymous', 'created topic xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx with 1 partition', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (32, 0, DEFAULT, 1799444390308, 'TOPIC_CREATED', 5, 'topics/gone', NULL, 'anonymous', 'created topic gone with 1 partition', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (33, 0, DEFAULT, 1799444390360, 'TOPIC_DELETED', 0, 'topics/gone', NULL, 'anonymous', 'deleted topic gone with 1 partition', 'topic ID 01a2f73e-61a4-748a-bc1f-76e599351a5e', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (34, 0, DEFAULT, 1799444390419, 'BROKER_REGISTERED', 3, 'brokers/104', NULL, 'broker/104', 'broker 104 joined at broker-104.example:9093 with epoch 34', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (35, 0, DEFAULT, 1799444390519, 'TOPIC_CREATED', 6, 'topics/in-snapshot', NULL, 'anonymous', 'created topic in-snapshot with 1 partition', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (36, 0, DEFAULT, 1799444390544, 'PARTITIONS_ADDED', 0, 'topics/in-snapshot', NULL, 'anonymous', 'expanded topic in-snapshot to 2 partitions', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (37, 0, DEFAULT, 1799444390587, 'REASSIGNMENT_STARTED', 0, 'topics/in-snapshot', NULL, 'anonymous', 'started the reassignment of partition in-snapshot:0 ([101,102] to [102,103])', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (38, 0, DEFAULT, 1799444390629, 'BROKER_REGISTERED', 4, 'brokers/105', NULL, 'broker/105', 'broker 105 joined at in-snapshot:9092 with epoch 38', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (40, 0, DEFAULT, 1799444390708, 'CONFIG_CHANGED', 0, 'topics/in-snapshot', NULL, 'anonymous', 'changed segment.ms of topic in-snapshot from the default to 10 min', '', 'segment.ms', NULL, '600000', NULL);
INSERT INTO public.cluster_events VALUES (41, 0, DEFAULT, 1799444390748, 'CONFIG_CHANGED', 1, 'users/in-snapshot', NULL, 'admin', 'changed controller_mutation_rate of users/in-snapshot from the default to "100"', '', 'controller_mutation_rate', NULL, '100', NULL);
INSERT INTO public.cluster_events VALUES (42, 0, DEFAULT, 1799444390796, 'CONFIG_CHANGED', 2, 'brokers/default', NULL, 'anonymous', 'changed log.retention.ms of all brokers from the default to 1 h', '', 'log.retention.ms', NULL, '3600000', NULL);
INSERT INTO public.cluster_events VALUES (45, 0, DEFAULT, 1799444393419, 'CONTROLLER_ELECTED', 1, 'controllers/2', NULL, 'controller', 'node 2 became the controller of voters 1, 2, 3', 'term 5', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (48, 0, DEFAULT, 1799444395459, 'CONTROLLER_ELECTED', 2, 'controllers/2', NULL, 'controller', 'node 2 became the controller of voters 1, 2, 3', 'term 7', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (49, 0, DEFAULT, 1799444395571, 'ACL_CREATED', 0, 'acls', NULL, 'User:ANONYMOUS', 'created ACL ALLOW READ for "User:in-snapshot" from "*" on PREFIXED TOPIC "in-snapshot"', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (50, 0, DEFAULT, 1799444395593, 'CREDENTIAL_SET', 0, 'scram-credentials', NULL, 'User:ANONYMOUS', 'set credential SCRAM-SHA-256 of "in-snapshot"', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (51, 0, DEFAULT, 1799444395613, 'QUOTA_SET', 0, 'client-quotas', NULL, 'User:ANONYMOUS', 'set client quota producer_byte_rate of user "in-snapshot" to 1000', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (52, 0, DEFAULT, 1799444395638, 'BROKER_REGISTERED', 5, 'brokers/107', NULL, 'broker/107', 'broker 107 joined at kafka.example:9092 with epoch 52', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (53, 0, DEFAULT, 1799444395690, 'BROKER_CORDONED', 0, 'brokers/107', NULL, 'anonymous', 'cordoned broker 107', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (54, 0, DEFAULT, 1799444395743, 'CONFIG_CHANGED', 3, 'brokers/default', NULL, 'anonymous', 'changed delete.topic.enable of all brokers from the default to "false"', '', 'delete.topic.enable', NULL, 'false', NULL);
INSERT INTO public.cluster_events VALUES (54, 1, DEFAULT, 1799444395743, 'CONFIG_CHANGED', 4, 'brokers/default', NULL, 'anonymous', 'changed group.consumer.max.session.timeout.ms of all brokers from the default to 2 min', '', 'group.consumer.max.session.timeout.ms', NULL, '120000', NULL);
INSERT INTO public.cluster_events VALUES (54, 2, DEFAULT, 1799444395743, 'CONFIG_CHANGED', 5, 'brokers/default', NULL, 'anonymous', 'changed remote.log.storage.system.enable of all brokers from the default to "true"', '', 'remote.log.storage.system.enable', NULL, 'true', NULL);
INSERT INTO public.cluster_events VALUES (54, 3, DEFAULT, 1799444395743, 'CONFIG_CHANGED', 6, 'brokers/default', NULL, 'anonymous', 'changed additional.group.config.names of all brokers from the default to "future.in-snapshot"', '', 'additional.group.config.names', NULL, 'future.in-snapshot', NULL);
INSERT INTO public.cluster_events VALUES (54, 4, DEFAULT, 1799444395743, 'CONFIG_CHANGED', 7, 'brokers/default', NULL, 'anonymous', 'changed additional.topic.config.names of all brokers from the default to "future.in-snapshot"', '', 'additional.topic.config.names', NULL, 'future.in-snapshot', NULL);
INSERT INTO public.cluster_events VALUES (55, 0, DEFAULT, 1799444395780, 'CONFIG_CHANGED', 8, 'topics/in-snapshot', NULL, 'anonymous', 'changed future.in-snapshot of topic in-snapshot from the default to "a"', '', 'future.in-snapshot', NULL, 'a', NULL);
INSERT INTO public.cluster_events VALUES (55, 1, DEFAULT, 1799444395780, 'CONFIG_CHANGED', 9, 'topics/in-snapshot', NULL, 'anonymous', 'changed internal.segment.bytes of topic in-snapshot from the default to 1 KiB', '', 'internal.segment.bytes', NULL, '1024', NULL);
INSERT INTO public.cluster_events VALUES (55, 2, DEFAULT, 1799444395780, 'CONFIG_CHANGED', 10, 'topics/in-snapshot', NULL, 'anonymous', 'changed min.cleanable.dirty.ratio of topic in-snapshot from the default to "0.50"', '', 'min.cleanable.dirty.ratio', NULL, '0.50', NULL);
INSERT INTO public.cluster_events VALUES (55, 3, DEFAULT, 1799444395780, 'CONFIG_CHANGED', 11, 'topics/in-snapshot', NULL, 'anonymous', 'changed remote.storage.enable of topic in-snapshot from the default to "true"', '', 'remote.storage.enable', NULL, 'true', NULL);
INSERT INTO public.cluster_events VALUES (56, 0, DEFAULT, 1799444395810, 'CONFIG_CHANGED', 12, 'groups/in-snapshot', NULL, 'anonymous', 'changed consumer.session.timeout.ms of groups/in-snapshot from the default to 1 min 30 s', '', 'consumer.session.timeout.ms', NULL, '90000', NULL);
INSERT INTO public.cluster_events VALUES (56, 1, DEFAULT, 1799444395810, 'CONFIG_CHANGED', 13, 'groups/in-snapshot', NULL, 'anonymous', 'changed future.in-snapshot of groups/in-snapshot from the default to "b"', '', 'future.in-snapshot', NULL, 'b', NULL);
INSERT INTO public.cluster_events VALUES (57, 0, DEFAULT, 1799444395833, 'CONFIG_CHANGED', 14, 'brokers/107', NULL, 'anonymous', 'changed log.cleanup.policy of broker 107 from the default to ""', '', 'log.cleanup.policy', NULL, '', NULL);
INSERT INTO public.cluster_events VALUES (57, 1, DEFAULT, 1799444395833, 'CONFIG_CHANGED', 15, 'brokers/107', NULL, 'anonymous', 'changed log.retention.bytes of broker 107 from the default to "-5"', '', 'log.retention.bytes', NULL, '-5', NULL);
INSERT INTO public.cluster_events VALUES (58, 0, DEFAULT, 1799444395925, 'KAFKA_FEATURE_SET', 4, 'kafka-features', NULL, 'User:ANONYMOUS', 'set Kafka feature metadata.version=30', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (59, 0, DEFAULT, 1799444395963, 'BROKER_UPDATED', 0, 'brokers/107', NULL, 'broker/107', 'broker 107 updated its registration at kafka.example:9092 with epoch 52', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (60, 0, DEFAULT, 1799444396002, 'TOPIC_CREATED', 7, 'topics/moving-in-snapshot', NULL, 'anonymous', 'created topic moving-in-snapshot with 1 partition', 'min.insync.replicas="3"', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (62, 0, DEFAULT, 1799444396425, 'JOB_SUBMITTED', 0, 'jobs/61', 61, 'anonymous', 'started running a reassignment plan at up to 1 MB/s (job 61)', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (63, 0, DEFAULT, 1799444396449, 'CONFIG_OVERRIDDEN', 1, 'topics/moving-in-snapshot', 61, 'controller', 'changed min.insync.replicas of topic moving-in-snapshot from "3" to "1"', '', 'min.insync.replicas', '3', '1', NULL);
INSERT INTO public.cluster_events VALUES (63, 1, DEFAULT, 1799444396449, 'REASSIGNMENT_STARTED', 1, 'topics/moving-in-snapshot', 61, 'controller', 'started the reassignment of partition moving-in-snapshot:0 ([101] to [102])', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (64, 0, DEFAULT, 1799444396568, 'TOPIC_CREATED', 8, 'topics/growing', NULL, 'anonymous', 'created topic growing with 3 partitions', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (66, 0, DEFAULT, 1799444396707, 'JOB_SUBMITTED', 1, 'jobs/65', 65, 'anonymous', 'started running a reassignment plan at up to 1 MB/s (job 65)', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (68, 0, DEFAULT, 1799444396785, 'CONFIG_OVERRIDDEN', 2, 'topics/growing', 65, 'controller', 'changed min.insync.replicas of topic growing from the default to "1"', '', 'min.insync.replicas', NULL, '1', NULL);
INSERT INTO public.cluster_events VALUES (68, 1, DEFAULT, 1799444396785, 'REASSIGNMENT_STARTED', 2, 'topics/growing', 65, 'controller', 'started the reassignment of partition growing:0 ([101] to [101,102])', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (69, 0, DEFAULT, 1799444396921, 'BROKER_REGISTERED', 6, 'brokers/109', NULL, 'broker/109', 'broker 109 joined at sick-109:9092 with epoch 69', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (70, 0, DEFAULT, 1799444396938, 'BROKER_UNFENCED', 3, 'brokers/109', NULL, 'controller', 'unfenced broker 109', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (71, 0, DEFAULT, 1799444396969, 'TOPIC_CREATED', 9, 'topics/led-by-109', NULL, 'anonymous', 'created topic led-by-109 with 1 partition', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (72, 0, DEFAULT, 1799444397073, 'BROKER_QUARANTINED', 0, 'brokers/109', NULL, 'admin', 'quarantined broker 109 (1 leader moved)', 'disk hangs', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (73, 0, DEFAULT, 1799444397125, 'TOKEN_CREATED', 0, 'delegation-tokens', NULL, 'User:in-snapshot', 'created delegation token DOGcQ8Z0RCuxkCFtSMQvxg of "User:in-snapshot", which expires in 36525 d', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (74, 0, DEFAULT, 1799444397276, 'ACL_CREATED', 1, 'acls', NULL, 'User:ANONYMOUS', 'created ACL ALLOW READ for "User:in-log" from "*" on PREFIXED TOPIC "in-log"', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (75, 0, DEFAULT, 1799444397298, 'CREDENTIAL_SET', 1, 'scram-credentials', NULL, 'User:ANONYMOUS', 'set credential SCRAM-SHA-256 of "in-log"', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (76, 0, DEFAULT, 1799444397307, 'QUOTA_SET', 1, 'client-quotas', NULL, 'User:ANONYMOUS', 'set client quota producer_byte_rate of user "in-log" to 1000', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (77, 0, DEFAULT, 1799444397322, 'BROKER_REGISTERED', 7, 'brokers/108', NULL, 'broker/108', 'broker 108 joined at kafka.example:9092 with epoch 77', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (78, 0, DEFAULT, 1799444397362, 'BROKER_CORDONED', 1, 'brokers/108', NULL, 'anonymous', 'cordoned broker 108', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (79, 0, DEFAULT, 1799444397416, 'TOPIC_CREATED', 10, 'topics/in-log', NULL, 'anonymous', 'created topic in-log with 1 partition', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (80, 0, DEFAULT, 1799444397440, 'PARTITIONS_ADDED', 1, 'topics/in-log', NULL, 'anonymous', 'expanded topic in-log to 2 partitions', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (81, 0, DEFAULT, 1799444397481, 'REASSIGNMENT_STARTED', 3, 'topics/in-log', NULL, 'anonymous', 'started the reassignment of partition in-log:0 ([101,102] to [102,103])', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (82, 0, DEFAULT, 1799444397504, 'BROKER_REGISTERED', 8, 'brokers/106', NULL, 'broker/106', 'broker 106 joined at in-log:9092 with epoch 82', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (84, 0, DEFAULT, 1799444397570, 'CONFIG_CHANGED', 16, 'topics/in-log', NULL, 'anonymous', 'changed segment.ms of topic in-log from the default to 10 min', '', 'segment.ms', NULL, '600000', NULL);
INSERT INTO public.cluster_events VALUES (85, 0, DEFAULT, 1799444397592, 'CONFIG_CHANGED', 17, 'users/in-log', NULL, 'admin', 'changed controller_mutation_rate of users/in-log from the default to "100"', '', 'controller_mutation_rate', NULL, '100', NULL);
INSERT INTO public.cluster_events VALUES (89, 0, DEFAULT, 1799444399997, 'CONTROLLER_ELECTED', 3, 'controllers/3', NULL, 'controller', 'node 3 became the controller of voters 1, 2, 3', 'term 9', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (91, 0, DEFAULT, 1799444402485, 'CONFIG_CHANGED', 18, 'brokers/default', NULL, 'anonymous', 'changed additional.group.config.names of all brokers from "future.in-snapshot" to "future.in-snapshot,future.in-log"', '', 'additional.group.config.names', 'future.in-snapshot', 'future.in-snapshot,future.in-log', NULL);
INSERT INTO public.cluster_events VALUES (91, 1, DEFAULT, 1799444402485, 'CONFIG_CHANGED', 19, 'brokers/default', NULL, 'anonymous', 'changed additional.topic.config.names of all brokers from "future.in-snapshot" to "future.in-snapshot,future.in-log"', '', 'additional.topic.config.names', 'future.in-snapshot', 'future.in-snapshot,future.in-log', NULL);
INSERT INTO public.cluster_events VALUES (92, 0, DEFAULT, 1799444402522, 'CONFIG_CHANGED', 20, 'topics/in-log', NULL, 'anonymous', 'changed future.in-log of topic in-log from the default to "a"', '', 'future.in-log', NULL, 'a', NULL);
INSERT INTO public.cluster_events VALUES (92, 1, DEFAULT, 1799444402522, 'CONFIG_CHANGED', 21, 'topics/in-log', NULL, 'anonymous', 'changed internal.segment.bytes of topic in-log from the default to 1 KiB', '', 'internal.segment.bytes', NULL, '1024', NULL);
INSERT INTO public.cluster_events VALUES (92, 2, DEFAULT, 1799444402522, 'CONFIG_CHANGED', 22, 'topics/in-log', NULL, 'anonymous', 'changed min.cleanable.dirty.ratio of topic in-log from the default to "0.50"', '', 'min.cleanable.dirty.ratio', NULL, '0.50', NULL);
INSERT INTO public.cluster_events VALUES (92, 3, DEFAULT, 1799444402522, 'CONFIG_CHANGED', 23, 'topics/in-log', NULL, 'anonymous', 'changed remote.storage.enable of topic in-log from the default to "true"', '', 'remote.storage.enable', NULL, 'true', NULL);
INSERT INTO public.cluster_events VALUES (93, 0, DEFAULT, 1799444402530, 'CONTROLLER_ELECTED', 4, 'controllers/2', NULL, 'controller', 'node 2 became the controller of voters 1, 2, 3', 'term 10', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (94, 0, DEFAULT, 1799444402582, 'CONFIG_CHANGED', 24, 'groups/in-log', NULL, 'anonymous', 'changed consumer.session.timeout.ms of groups/in-log from the default to 1 min 30 s', '', 'consumer.session.timeout.ms', NULL, '90000', NULL);
INSERT INTO public.cluster_events VALUES (94, 1, DEFAULT, 1799444402582, 'CONFIG_CHANGED', 25, 'groups/in-log', NULL, 'anonymous', 'changed future.in-log of groups/in-log from the default to "b"', '', 'future.in-log', NULL, 'b', NULL);
INSERT INTO public.cluster_events VALUES (95, 0, DEFAULT, 1799444402613, 'CONFIG_CHANGED', 26, 'brokers/108', NULL, 'anonymous', 'changed log.cleanup.policy of broker 108 from the default to ""', '', 'log.cleanup.policy', NULL, '', NULL);
INSERT INTO public.cluster_events VALUES (95, 1, DEFAULT, 1799444402613, 'CONFIG_CHANGED', 27, 'brokers/108', NULL, 'anonymous', 'changed log.retention.bytes of broker 108 from the default to "-5"', '', 'log.retention.bytes', NULL, '-5', NULL);
INSERT INTO public.cluster_events VALUES (97, 0, DEFAULT, 1799444402764, 'BROKER_UPDATED', 1, 'brokers/108', NULL, 'broker/108', 'broker 108 updated its registration at kafka.example:9092 with epoch 77', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (98, 0, DEFAULT, 1799444402814, 'TOPIC_CREATED', 11, 'topics/moving-in-log', NULL, 'anonymous', 'created topic moving-in-log with 1 partition', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (100, 0, DEFAULT, 1799444403036, 'JOB_SUBMITTED', 2, 'jobs/99', 99, 'anonymous', 'started running a reassignment plan at up to 1 MB/s (job 99)', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (101, 0, DEFAULT, 1799444403096, 'CONFIG_OVERRIDDEN', 3, 'topics/moving-in-log', 99, 'controller', 'changed min.insync.replicas of topic moving-in-log from the default to "1"', '', 'min.insync.replicas', NULL, '1', NULL);
INSERT INTO public.cluster_events VALUES (101, 1, DEFAULT, 1799444403096, 'REASSIGNMENT_STARTED', 4, 'topics/moving-in-log', 99, 'controller', 'started the reassignment of partition moving-in-log:0 ([101] to [102])', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (104, 0, DEFAULT, 1799444403279, 'CONFIG_OVERRIDDEN', 4, 'topics/growing', NULL, 'controller', 'changed min.insync.replicas of topic growing from "1" to the default', '', 'min.insync.replicas', '1', NULL, NULL);
INSERT INTO public.cluster_events VALUES (105, 0, DEFAULT, 1799444403326, 'CONFIG_OVERRIDDEN', 5, 'topics/growing', 65, 'controller', 'changed min.insync.replicas of topic growing from the default to "1"', '', 'min.insync.replicas', NULL, '1', NULL);
INSERT INTO public.cluster_events VALUES (105, 1, DEFAULT, 1799444403326, 'REASSIGNMENT_STARTED', 5, 'topics/growing', 65, 'controller', 'started the reassignment of partition growing:1 ([101] to [101,102])', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (106, 0, DEFAULT, 1799444403407, 'BROKER_REGISTERED', 9, 'brokers/110', NULL, 'broker/110', 'broker 110 joined at sick-110:9092 with epoch 106', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (107, 0, DEFAULT, 1799444403419, 'BROKER_UNFENCED', 4, 'brokers/110', NULL, 'controller', 'unfenced broker 110', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (108, 0, DEFAULT, 1799444403465, 'TOPIC_CREATED', 12, 'topics/led-by-110', NULL, 'anonymous', 'created topic led-by-110 with 1 partition', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (109, 0, DEFAULT, 1799444403588, 'BROKER_QUARANTINED', 1, 'brokers/110', NULL, 'admin', 'quarantined broker 110 (1 leader moved)', 'disk hangs', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (110, 0, DEFAULT, 1799444403652, 'TOKEN_CREATED', 1, 'delegation-tokens', NULL, 'User:in-log', 'created delegation token Mhx9UgrMScu_1eYMDy4u4A of "User:in-log", which expires in 36525 d', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (112, 0, DEFAULT, 1799444403727, 'BROKER_FENCED', 0, 'brokers/103', NULL, 'controller', 'fenced broker 103 (3 leaders moved, 1 partition went offline)', 'REQUESTED', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (112, 1, DEFAULT, 1799444403727, 'TOPIC_OFFLINE', 0, 'topics/offline', NULL, 'controller', '1 partition of topic offline went offline', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (112, 2, DEFAULT, 1799444403727, 'UNCLEAN_ELECTION', 0, 'topics/unclean', NULL, 'controller', 'unclean leader election may have lost acknowledged records of partition unclean:0 (leader 101)', 'NO_LOGS_COMPARED', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (113, 0, DEFAULT, 1799444403757, 'LEADER_ELECTED', 0, 'topics/orders', NULL, 'anonymous', 'elected the leader of partition orders:1 (leader 101)', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_events VALUES (114, 0, DEFAULT, 1799444403781, 'TOPIC_CREATED', 13, 'topics/keyed', NULL, 'anonymous', 'created topic keyed with 1 partition', '', NULL, NULL, NULL, NULL);
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'min.insync.replicas', '2');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'directory.id', '72a6e071-381b-4888-ad27-32669774616f');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'supported.max', '10');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'url', 'http://127.0.0.1:28652');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'directory.id', '6d100357-bab1-4a82-8582-6d8463fd8a65');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'supported.max', '10');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'url', 'http://127.0.0.1:28654');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'directory.id', '7ea83323-9883-4d78-97cd-ccdbf777c7e4');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'supported.max', '10');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'url', 'http://127.0.0.1:28656');
INSERT INTO public.cluster_properties VALUES ('kafka', 'node.id.base', '9000');
INSERT INTO public.cluster_properties VALUES ('kafka', 'served.directories', '00000000-0000-0000-0000-000000000000');
INSERT INTO public.cluster_properties VALUES ('kafka', 'voters', '9001 1 72a6e071-381b-4888-ad27-32669774616f CONTROLLER 127.0.0.1 28653,9002 2 6d100357-bab1-4a82-8582-6d8463fd8a65 CONTROLLER 127.0.0.1 28655,9003 3 7ea83323-9883-4d78-97cd-ccdbf777c7e4 CONTROLLER 127.0.0.1 28657');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'eligible.leader.replicas.version', '1');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'group.version', '1');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'transaction.version', '2');
INSERT INTO public.cluster_properties VALUES ('users/in-snapshot', 'controller_mutation_rate', '100');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'log.retention.ms', '3600000');
INSERT INTO public.cluster_properties VALUES ('acls', 'TOPIC|PREFIXED|in-snapshot|User:in-snapshot|*|READ|ALLOW|49', '');
INSERT INTO public.cluster_properties VALUES ('client-quotas', '=in-snapshot|||producer_byte_rate', '1000');
INSERT INTO public.cluster_properties VALUES ('scram-credentials', 'in-snapshot|SCRAM-SHA-256', NULL);
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'delete.topic.enable', 'false');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'group.consumer.max.session.timeout.ms', '120000');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'remote.log.storage.system.enable', 'true');
INSERT INTO public.cluster_properties VALUES ('groups/in-snapshot', 'consumer.session.timeout.ms', '90000');
INSERT INTO public.cluster_properties VALUES ('groups/in-snapshot', 'future.in-snapshot', 'b');
INSERT INTO public.cluster_properties VALUES ('cordons', '107', 'true');
INSERT INTO public.cluster_properties VALUES ('brokers/107', 'log.cleanup.policy', '');
INSERT INTO public.cluster_properties VALUES ('brokers/107', 'log.retention.bytes', '-5');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'metadata.version', '30');
INSERT INTO public.cluster_properties VALUES ('brokers/102', 'follower.replication.throttled.rate', '1000000');
INSERT INTO public.cluster_properties VALUES ('brokers/102', 'leader.replication.throttled.rate', '1000000');
INSERT INTO public.cluster_properties VALUES ('undo', 'min-isr:01a2f73e-77e1-7f54-95e2-b3cda7864581', '3 to 1');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-rate:102', 'true');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-replicas:01a2f73e-77e1-7f54-95e2-b3cda7864581', 'true');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '61', '083d10021a490a102ffa6ceb0a7940deb9275c6b584f43fa1209616e6f6e796d6f75731a140805321086ffdc64ae45e3418055d3a91631c9a022060832100a185528c0843d320800010203040506072a0558b02760014089f3f9b9af3448a1f3f9b9af34');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '61/running/01a2f73e-77e1-7f54-95e2-b3cda7864581/0', '0a120a1001a2f73e77e17f5495e2b3cda78645811201651a0166');
INSERT INTO public.cluster_properties VALUES ('undo', 'min-isr:01a2f73e-7a18-7289-887b-5941680cc7e2', 'default to 1');
INSERT INTO public.cluster_properties VALUES ('delegation-tokens', 'DOGcQ8Z0RCuxkCFtSMQvxg', '1799444397124|4955204397124|4955204397124|User:in-snapshot|User:in-snapshot');
INSERT INTO public.cluster_properties VALUES ('acls', 'TOPIC|PREFIXED|in-log|User:in-log|*|READ|ALLOW|74', '');
INSERT INTO public.cluster_properties VALUES ('client-quotas', '=in-log|||producer_byte_rate', '1000');
INSERT INTO public.cluster_properties VALUES ('scram-credentials', 'in-log|SCRAM-SHA-256', NULL);
INSERT INTO public.cluster_properties VALUES ('cordons', '108', 'true');
INSERT INTO public.cluster_properties VALUES ('users/in-log', 'controller_mutation_rate', '100');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'additional.group.config.names', 'future.in-snapshot,future.in-log');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'additional.topic.config.names', 'future.in-snapshot,future.in-log');
INSERT INTO public.cluster_properties VALUES ('brokers/108', 'log.cleanup.policy', '');
INSERT INTO public.cluster_properties VALUES ('brokers/108', 'log.retention.bytes', '-5');
INSERT INTO public.cluster_properties VALUES ('groups/in-log', 'consumer.session.timeout.ms', '90000');
INSERT INTO public.cluster_properties VALUES ('groups/in-log', 'future.in-log', 'b');
INSERT INTO public.cluster_properties VALUES ('undo', 'min-isr:01a2f73e-927e-70d2-94cd-b4cbed0f92d6', 'default to 1');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-replicas:01a2f73e-927e-70d2-94cd-b4cbed0f92d6', 'true');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '99', '086310021a490a10d83be97b42c046bcbf878a5738a1c45b1209616e6f6e796d6f75731a1408053210437b723f2b5b4d06a54d085d06c62ee122060832100a185528c0843d320800010203040506072a0558b036600140dca6fab9af344898a7fab9af34');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '99/running/01a2f73e-927e-70d2-94cd-b4cbed0f92d6/0', '0a120a1001a2f73e927e70d294cdb4cbed0f92d61201651a0166');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-replicas:01a2f73e-7a18-7289-887b-5941680cc7e2', 'true');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '65', '084110051a490a103ac043f846934b739d704429f264b6d61209616e6f6e796d6f75731a140805321074f960999f2c48a22ba661122f921c8222060801100a185528c0843d320800010203040506072a190801421001a2f73e7a187289887b5941680cc7e2588238600140a3f5f9b9af3448fea8fab9af34');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '65/pending/0', '0a1d0a140a1001a2f73e7a187289887b5941680cc7e210021201651a026566');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '65/running/01a2f73e-7a18-7289-887b-5941680cc7e2/1', '0a140a1001a2f73e7a187289887b5941680cc7e210011201651a026566');
INSERT INTO public.cluster_properties VALUES ('delegation-tokens', 'Mhx9UgrMScu_1eYMDy4u4A', '1799444403651|4955204403651|4955204403651|User:in-log|User:in-log');
INSERT INTO public.cluster_properties VALUES ('kafka', 'unclean.elections', '7600 unclean 0 0 1');
INSERT INTO public.consumer_groups VALUES ('G_in-snapshot_billing', 'in-snapshot', 'billing', 102, 1799444393432, 1799444393432);
INSERT INTO public.consumer_groups VALUES ('G_in-log_billing', 'in-log', 'billing', 102, 1799444399937, 1799444399937);
INSERT INTO public.dmq_migrations VALUES (1, 'projection', '2027-01-08 21:39:50.027576+00', true, '\x1b501d53fc514f3f2ae449d110ea301e0748152c03cf8328a92ae90e8c3ab04844c3328a24c1259c22a466a30efa3900', 48394756);
INSERT INTO public.dmq_migrations VALUES (2, 'controller', '2027-01-08 21:39:50.084283+00', true, '\xc88d76d0070d4bde077049f6fa59e8b465ed3b7f2e629e5641b7c47ad82b45a818b5ebcb5aa5db4071f9d8921883deb2', 40877871);
INSERT INTO public.dmq_migrations VALUES (3, 'eligible replicas', '2027-01-08 21:39:50.125914+00', true, '\x05e8f97f257a0b15dffddbcae7c234bd9002de644fa593cb64efaf240af867403c79157445d35d4822dcc204510d9c07', 26249521);
INSERT INTO public.dmq_migrations VALUES (4, 'events', '2027-01-08 21:39:50.157095+00', true, '\xf469aadb24e1c583e7b6d0f195904ae127c4c8ad31a050e336d5f6d07a2bc9486e0c3db0aeb6f84a9b6130c7c1854177', 52867464);
INSERT INTO public.dmq_migrations VALUES (5, 'ISR departures', '2027-01-08 21:39:50.224064+00', true, '\xcf9689b6c3131ea684ce0d11608f38b180377a5a7789bdabaf9eac992b122e87293e27a723de8738ef21f66e683b7c31', 22180572);
INSERT INTO public.node_meta VALUES (1, 'dmq', 1, '0000000000000000', 3, '7ea83323-9883-4d78-97cd-ccdbf777c7e4', 5, 5, 116, 10, '\x080112140801121072a6e071381b4888ad2732669774616f1214080212106d100357bab14a8285826d8463fd8a651214080312107ea8332398834d7897cdccdbf777c7e4', 26, 10, 7960, '28f84132fa087b28832ca63e6c73b595', 73, '2027-01-08 21:40:04.295218+00');
INSERT INTO public.partitions VALUES ('01a2f73e-60ec-7499-abbc-c41f651ba27f', 1, '{101}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2f73e-613c-70b6-926a-372cfdcf7f48', 0, '{102}', '{102}', 102, 0, 0, false, '{}', '{}', '{}', NULL, NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2f73e-6277-73dd-a6ea-419abc3cdad4', 1, '{101,104}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2f73e-6277-73dd-a6ea-419abc3cdad4', 0, '{102,103,101}', '{102,101}', 101, 0, 1, false, '{101,102}', '{102,103}', '{}', NULL, NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2f73e-77e1-7f54-95e2-b3cda7864581', 0, '{102,101}', '{101}', 101, 0, 1, false, '{101}', '{102}', '{}', NULL, NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2f73e-7a18-7289-887b-5941680cc7e2', 2, '{101}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2f73e-607b-745a-92d6-9c9a710aabec', 1, '{103,102,101}', '{102,101}', 101, 2, 2, false, '{}', '{}', '{}', NULL, NULL, '[{"brokerId":103,"leaderEpoch":0}]');
INSERT INTO public.partitions VALUES ('01a2f73e-7ba8-7f65-88b7-1941e7d219b4', 0, '{109,101,102}', '{101,102}', 101, 1, 1, false, '{}', '{}', '{}', NULL, NULL, '[{"brokerId":109,"leaderEpoch":0}]');
INSERT INTO public.partitions VALUES ('01a2f73e-7d66-7655-abf6-8c58ebb9305b', 0, '{102,103,101}', '{102,101}', 101, 0, 1, false, '{101,102}', '{102,103}', '{}', NULL, NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2f73e-7d66-7655-abf6-8c58ebb9305b', 1, '{102,104}', '{102}', 102, 0, 0, false, '{}', '{}', '{}', NULL, NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2f73e-7a18-7289-887b-5941680cc7e2', 0, '{101,102}', '{101,102}', 101, 0, 2, false, '{}', '{}', '{}', NULL, NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2f73e-927e-70d2-94cd-b4cbed0f92d6', 0, '{102,101}', '{101}', 101, 0, 1, false, '{101}', '{102}', '{}', NULL, NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2f73e-7a18-7289-887b-5941680cc7e2', 1, '{101,102}', '{101}', 101, 0, 1, false, '{101}', '{101,102}', '{}', NULL, NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2f73e-9508-7276-8039-ecf8b54c8b8a', 0, '{110,101,102}', '{101,102}', 101, 1, 1, false, '{}', '{}', '{}', NULL, NULL, '[{"brokerId":110,"leaderEpoch":0}]');
INSERT INTO public.partitions VALUES ('01a2f73e-607b-745a-92d6-9c9a710aabec', 0, '{102,101,103}', '{102,101}', 102, 0, 1, false, '{}', '{}', '{}', NULL, NULL, '[{"brokerId":103,"leaderEpoch":0}]');
INSERT INTO public.partitions VALUES ('01a2f73e-607b-745a-92d6-9c9a710aabec', 2, '{101,103,102}', '{101,102}', 101, 0, 1, false, '{}', '{}', '{}', NULL, NULL, '[{"brokerId":103,"leaderEpoch":0}]');
INSERT INTO public.partitions VALUES ('01a2f73e-60b0-7d81-b628-0b403ce0d39b', 0, '{103,101}', '{101}', 101, 1, 2, true, '{}', '{}', '{}', NULL, NULL, '[{"brokerId":103,"leaderEpoch":0}]');
INSERT INTO public.partitions VALUES ('01a2f73e-60ec-7499-abbc-c41f651ba27f', 0, '{103}', '{103}', NULL, 1, 1, false, '{}', '{}', '{}', NULL, NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2f73e-6175-7710-b3ca-3620e5ec0a82', 0, '{103,101}', '{101}', 101, 1, 1, false, '{}', '{}', '{}', NULL, NULL, '[{"brokerId":103,"leaderEpoch":0}]');
INSERT INTO public.partitions VALUES ('01a2f73e-9644-7e09-8fc3-897868574db2', 0, '{101}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL, NULL);
INSERT INTO public.request_dedup VALUES ('admin', 'f26d3b45-43cb-4d28-93a7-f37492893e53', 'dda72700929697aa00b470182db319aa', 72, 5670, '\x520408011001');
INSERT INTO public.request_dedup VALUES ('admin', 'aa887f16-bee2-4603-a75a-32f987380814', 'db84ad1a924013640af972053bac841e', 109, 7470, '\x520408011001');
INSERT INTO public.request_dedup VALUES ('anonymous', 'a-key', '2a5e23e53fe81b4865be6fc9865a570d', 114, 7660, '\x121d0a1001a2f73e96447e098fc3897868574db212056b6579656418012001');
INSERT INTO public.topic_configs VALUES ('01a2f73e-607b-745a-92d6-9c9a710aabec', 'cleanup.policy', 'compact');
INSERT INTO public.topic_configs VALUES ('01a2f73e-607b-745a-92d6-9c9a710aabec', 'retention.ms', '60000');
INSERT INTO public.topic_configs VALUES ('01a2f73e-60b0-7d81-b628-0b403ce0d39b', 'unclean.leader.election.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2f73e-6277-73dd-a6ea-419abc3cdad4', 'future.in-snapshot', 'a');
INSERT INTO public.topic_configs VALUES ('01a2f73e-6277-73dd-a6ea-419abc3cdad4', 'internal.segment.bytes', '1024');
INSERT INTO public.topic_configs VALUES ('01a2f73e-6277-73dd-a6ea-419abc3cdad4', 'min.cleanable.dirty.ratio', '0.50');
INSERT INTO public.topic_configs VALUES ('01a2f73e-6277-73dd-a6ea-419abc3cdad4', 'remote.storage.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2f73e-6277-73dd-a6ea-419abc3cdad4', 'segment.ms', '600000');
INSERT INTO public.topic_configs VALUES ('01a2f73e-77e1-7f54-95e2-b3cda7864581', 'follower.replication.throttled.replicas', '0:102');
INSERT INTO public.topic_configs VALUES ('01a2f73e-77e1-7f54-95e2-b3cda7864581', 'min.insync.replicas', '1');
INSERT INTO public.topic_configs VALUES ('01a2f73e-7d66-7655-abf6-8c58ebb9305b', 'future.in-log', 'a');
INSERT INTO public.topic_configs VALUES ('01a2f73e-7d66-7655-abf6-8c58ebb9305b', 'internal.segment.bytes', '1024');
INSERT INTO public.topic_configs VALUES ('01a2f73e-7d66-7655-abf6-8c58ebb9305b', 'min.cleanable.dirty.ratio', '0.50');
INSERT INTO public.topic_configs VALUES ('01a2f73e-7d66-7655-abf6-8c58ebb9305b', 'remote.storage.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2f73e-7d66-7655-abf6-8c58ebb9305b', 'segment.ms', '600000');
INSERT INTO public.topic_configs VALUES ('01a2f73e-927e-70d2-94cd-b4cbed0f92d6', 'follower.replication.throttled.replicas', '0:102');
INSERT INTO public.topic_configs VALUES ('01a2f73e-927e-70d2-94cd-b4cbed0f92d6', 'min.insync.replicas', '1');
INSERT INTO public.topic_configs VALUES ('01a2f73e-7a18-7289-887b-5941680cc7e2', 'follower.replication.throttled.replicas', '1:102');
INSERT INTO public.topic_configs VALUES ('01a2f73e-7a18-7289-887b-5941680cc7e2', 'min.insync.replicas', '1');
INSERT INTO public.topics VALUES ('01a2f73e-607b-745a-92d6-9c9a710aabec', 'orders', 3, 3, '2027-01-08 21:39:50.011+00', 27);
INSERT INTO public.topics VALUES ('01a2f73e-60b0-7d81-b628-0b403ce0d39b', 'unclean', 1, 2, '2027-01-08 21:39:50.065+00', 28);
INSERT INTO public.topics VALUES ('01a2f73e-60ec-7499-abbc-c41f651ba27f', 'offline', 2, 1, '2027-01-08 21:39:50.124+00', 29);
INSERT INTO public.topics VALUES ('01a2f73e-613c-70b6-926a-372cfdcf7f48', '..-A_z.9', 1, 1, '2027-01-08 21:39:50.204+00', 30);
INSERT INTO public.topics VALUES ('01a2f73e-6175-7710-b3ca-3620e5ec0a82', 'xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx', 1, 2, '2027-01-08 21:39:50.261+00', 31);
INSERT INTO public.topics VALUES ('01a2f73e-6277-73dd-a6ea-419abc3cdad4', 'in-snapshot', 2, 2, '2027-01-08 21:39:50.519+00', 35);
INSERT INTO public.topics VALUES ('01a2f73e-77e1-7f54-95e2-b3cda7864581', 'moving-in-snapshot', 1, 1, '2027-01-08 21:39:56.002+00', 60);
INSERT INTO public.topics VALUES ('01a2f73e-7ba8-7f65-88b7-1941e7d219b4', 'led-by-109', 1, 3, '2027-01-08 21:39:56.969+00', 71);
INSERT INTO public.topics VALUES ('01a2f73e-7d66-7655-abf6-8c58ebb9305b', 'in-log', 2, 2, '2027-01-08 21:39:57.416+00', 79);
INSERT INTO public.topics VALUES ('01a2f73e-927e-70d2-94cd-b4cbed0f92d6', 'moving-in-log', 1, 1, '2027-01-08 21:40:02.814+00', 98);
INSERT INTO public.topics VALUES ('01a2f73e-7a18-7289-887b-5941680cc7e2', 'growing', 3, 2, '2027-01-08 21:39:56.568+00', 64);
INSERT INTO public.topics VALUES ('01a2f73e-9508-7276-8039-ecf8b54c8b8a', 'led-by-110', 1, 3, '2027-01-08 21:40:03.465+00', 108);
INSERT INTO public.topics VALUES ('01a2f73e-9644-7e09-8fc3-897868574db2', 'keyed', 1, 1, '2027-01-08 21:40:03.781+00', 114);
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
