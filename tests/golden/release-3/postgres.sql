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
INSERT INTO public.brokers VALUES (101, 6, NULL, '127.0.0.1', 9092, NULL, false, '2026-12-30 06:43:27.131+00', 6, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (102, 8, NULL, '127.0.0.1', 9092, NULL, false, '2026-12-30 06:43:27.198+00', 8, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (104, 42, '6f1c5c0e-52a4-4a0e-9f0e-3c8f8e0c7d11', 'broker-104.example', 9093, 'zone-a', true, '2026-12-30 06:43:37.882+00', 42, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (105, 46, NULL, 'in-snapshot', 9092, NULL, true, '2026-12-30 06:43:38.309+00', 46, '[{"host":"inner","name":"INTERNAL","port":9093,"securityProtocol":"SSL"}]', '{"flags":["tiered"],"supportedMax":4294967295,"supportedMin":0}', NULL, NULL);
INSERT INTO public.brokers VALUES (107, 62, '00000000-0000-0001-0000-00000000006b', 'kafka.example', 9092, NULL, true, '2026-12-30 06:43:50.482+00', 62, '[{"host":"kafka.example","name":"PLAINTEXT","port":9092,"securityProtocol":"PLAINTEXT"}]', NULL, NULL, '{"features":[{"max":1,"min":0,"name":"eligible.leader.replicas.version"},{"max":1,"min":0,"name":"group.version"},{"max":1,"min":0,"name":"kraft.version"},{"max":25,"min":0,"name":"metadata.version"},{"max":2,"min":0,"name":"transaction.version"}],"logDirectories":["00000000-0000-0002-0000-00000000006b","00000000-0000-0003-0000-00000000006b"]}');
INSERT INTO public.brokers VALUES (108, 68, '00000000-0000-0001-0000-00000000006c', 'kafka.example', 9092, NULL, true, '2026-12-30 06:43:51.865+00', 68, '[{"host":"kafka.example","name":"PLAINTEXT","port":9092,"securityProtocol":"PLAINTEXT"}]', NULL, NULL, '{"features":[{"max":1,"min":0,"name":"eligible.leader.replicas.version"},{"max":1,"min":0,"name":"group.version"},{"max":1,"min":0,"name":"kraft.version"},{"max":25,"min":0,"name":"metadata.version"},{"max":2,"min":0,"name":"transaction.version"}],"logDirectories":["00000000-0000-0002-0000-00000000006c","00000000-0000-0003-0000-00000000006c"]}');
INSERT INTO public.brokers VALUES (106, 73, NULL, 'in-log', 9092, NULL, true, '2026-12-30 06:43:52.516+00', 73, '[{"host":"inner","name":"INTERNAL","port":9093,"securityProtocol":"SSL"}]', '{"flags":["tiered"],"supportedMax":4294967295,"supportedMin":0}', NULL, NULL);
INSERT INTO public.brokers VALUES (103, 10, NULL, '127.0.0.1', 9092, NULL, true, '2026-12-30 06:43:27.242+00', 10, '[]', NULL, NULL, NULL);
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'min.insync.replicas', '2');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'directory.id', 'ab569ef2-1dfd-4354-a2ab-7600b82471f8');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'supported.max', '6');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'url', 'http://127.0.0.1:25312');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'directory.id', '5762cbd7-f9ed-4e30-ace1-06ef0dcc3dd6');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'supported.max', '6');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'url', 'http://127.0.0.1:25314');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'directory.id', 'd71b729a-7802-4616-b053-c03c9e397c2b');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'supported.max', '6');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'url', 'http://127.0.0.1:25316');
INSERT INTO public.cluster_properties VALUES ('kafka', 'node.id.base', '9000');
INSERT INTO public.cluster_properties VALUES ('kafka', 'voters', '9001 1 ab569ef2-1dfd-4354-a2ab-7600b82471f8 CONTROLLER 127.0.0.1 25313,9002 2 5762cbd7-f9ed-4e30-ace1-06ef0dcc3dd6 CONTROLLER 127.0.0.1 25315,9003 3 d71b729a-7802-4616-b053-c03c9e397c2b CONTROLLER 127.0.0.1 25317');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'eligible.leader.replicas.version', '1');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'group.version', '1');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'metadata.version', '25');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'transaction.version', '2');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'log.retention.ms', '3600000');
INSERT INTO public.cluster_properties VALUES ('users/in-snapshot', 'controller_mutation_rate', '100');
INSERT INTO public.cluster_properties VALUES ('acls', 'TOPIC|PREFIXED|in-snapshot|User:in-snapshot|*|READ|ALLOW|59', '');
INSERT INTO public.cluster_properties VALUES ('scram-credentials', 'in-snapshot|SCRAM-SHA-256', NULL);
INSERT INTO public.cluster_properties VALUES ('client-quotas', '=in-snapshot|||producer_byte_rate', '1000');
INSERT INTO public.cluster_properties VALUES ('cordons', '107', 'true');
INSERT INTO public.cluster_properties VALUES ('acls', 'TOPIC|PREFIXED|in-log|User:in-log|*|READ|ALLOW|65', '');
INSERT INTO public.cluster_properties VALUES ('client-quotas', '=in-log|||producer_byte_rate', '1000');
INSERT INTO public.cluster_properties VALUES ('scram-credentials', 'in-log|SCRAM-SHA-256', NULL);
INSERT INTO public.cluster_properties VALUES ('cordons', '108', 'true');
INSERT INTO public.cluster_properties VALUES ('users/in-log', 'controller_mutation_rate', '100');
INSERT INTO public.consumer_groups VALUES ('G_in-snapshot_billing', 'in-snapshot', 'billing', 102, 1798613022084, 1798613022084);
INSERT INTO public.consumer_groups VALUES ('G_in-log_billing', 'in-log', 'billing', 102, 1798613037583, 1798613037583);
INSERT INTO public.dmq_migrations VALUES (1, 'projection', '2026-12-30 06:43:36.729014+00', true, '\x1b501d53fc514f3f2ae449d110ea301e0748152c03cf8328a92ae90e8c3ab04844c3328a24c1259c22a466a30efa3900', 125164077);
INSERT INTO public.dmq_migrations VALUES (2, 'controller', '2026-12-30 06:43:36.866567+00', true, '\xc88d76d0070d4bde077049f6fa59e8b465ed3b7f2e629e5641b7c47ad82b45a818b5ebcb5aa5db4071f9d8921883deb2', 101226112);
INSERT INTO public.dmq_migrations VALUES (3, 'eligible replicas', '2026-12-30 06:43:36.971961+00', true, '\x05e8f97f257a0b15dffddbcae7c234bd9002de644fa593cb64efaf240af867403c79157445d35d4822dcc204510d9c07', 74064167);
INSERT INTO public.node_meta VALUES (1, 'dmq', 1, '0000000000000000', 3, 'd71b729a-7802-4616-b053-c03c9e397c2b', 3, 5, 93, 11, '\x0801121408011210ab569ef21dfd4354a2ab7600b82471f81214080212105762cbd7f9ed4e30ace106ef0dcc3dd6121408031210d71b729a78024616b053c03c9e397c2b', 34, 6, 20090, '26ebfbb7f746f97a3d489b16a0ed9491', 63, '2026-12-30 06:44:03.780868+00');
INSERT INTO public.partitions VALUES ('01a2c5b0-a1ca-7d47-8646-258de5c212b0', 1, '{101}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2c5b0-a291-7a94-a3fb-7737c6690cee', 0, '{102}', '{102}', 102, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2c5b0-a5af-7129-baed-12fee74da4f9', 0, '{102,103,101}', '{102,101}', 101, 0, 1, false, '{101,102}', '{102,103}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2c5b0-a5af-7129-baed-12fee74da4f9', 1, '{102,104}', '{102}', 102, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2c5b0-dcf1-7a06-82b8-7708140e4736', 0, '{102,103,101}', '{102,101}', 101, 0, 1, false, '{101,102}', '{102,103}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2c5b0-dcf1-7a06-82b8-7708140e4736', 1, '{102,104}', '{102}', 102, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2c5b0-a060-7a12-a2a4-fd87a4e69206', 0, '{103,101,102}', '{101,102}', 101, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2c5b0-a060-7a12-a2a4-fd87a4e69206', 2, '{101,102,103}', '{101,102}', 101, 0, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2c5b0-a146-730f-b1a9-aa3dd7bc6cac', 0, '{103,101}', '{101}', 101, 1, 2, true, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2c5b0-a1ca-7d47-8646-258de5c212b0', 0, '{103}', '{103}', NULL, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2c5b0-a390-77c9-9336-a25774112918', 0, '{103,101}', '{101}', 101, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2c5b0-a060-7a12-a2a4-fd87a4e69206', 1, '{102,103,101}', '{102,101}', 101, 1, 2, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2c5b1-0344-787d-adba-a6207f1d5acb', 0, '{102}', '{102}', 102, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.request_dedup VALUES ('anonymous', 'a-key', '2a5e23e53fe81b4865be6fc9865a570d', 88, 18360, '\x121d0a1001a2c5b10344787dadbaa6207f1d5acb12056b6579656418012001');
INSERT INTO public.topic_configs VALUES ('01a2c5b0-a060-7a12-a2a4-fd87a4e69206', 'cleanup.policy', 'compact');
INSERT INTO public.topic_configs VALUES ('01a2c5b0-a060-7a12-a2a4-fd87a4e69206', 'retention.ms', '60000');
INSERT INTO public.topic_configs VALUES ('01a2c5b0-a146-730f-b1a9-aa3dd7bc6cac', 'unclean.leader.election.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2c5b0-a5af-7129-baed-12fee74da4f9', 'segment.ms', '600000');
INSERT INTO public.topic_configs VALUES ('01a2c5b0-dcf1-7a06-82b8-7708140e4736', 'segment.ms', '600000');
INSERT INTO public.topics VALUES ('01a2c5b0-a060-7a12-a2a4-fd87a4e69206', 'orders', 3, 3, '2026-12-30 06:43:36.672+00', 35);
INSERT INTO public.topics VALUES ('01a2c5b0-a146-730f-b1a9-aa3dd7bc6cac', 'unclean', 1, 2, '2026-12-30 06:43:36.902+00', 36);
INSERT INTO public.topics VALUES ('01a2c5b0-a1ca-7d47-8646-258de5c212b0', 'offline', 2, 1, '2026-12-30 06:43:37.035+00', 37);
INSERT INTO public.topics VALUES ('01a2c5b0-a291-7a94-a3fb-7737c6690cee', '..-A_z.9', 1, 1, '2026-12-30 06:43:37.233+00', 38);
INSERT INTO public.topics VALUES ('01a2c5b0-a390-77c9-9336-a25774112918', 'xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx', 1, 2, '2026-12-30 06:43:37.503+00', 39);
INSERT INTO public.topics VALUES ('01a2c5b0-a5af-7129-baed-12fee74da4f9', 'in-snapshot', 2, 2, '2026-12-30 06:43:38.034+00', 43);
INSERT INTO public.topics VALUES ('01a2c5b0-dcf1-7a06-82b8-7708140e4736', 'in-log', 2, 2, '2026-12-30 06:43:52.185+00', 70);
INSERT INTO public.topics VALUES ('01a2c5b1-0344-787d-adba-a6207f1d5acb', 'keyed', 1, 1, '2026-12-30 06:44:02.002+00', 88);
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
