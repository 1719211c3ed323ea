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
INSERT INTO public.brokers VALUES (101, 6, NULL, '127.0.0.1', 9092, NULL, false, '2027-01-02 13:47:55.751+00', 6, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (102, 8, NULL, '127.0.0.1', 9092, NULL, false, '2027-01-02 13:47:55.775+00', 8, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (104, 30, '6f1c5c0e-52a4-4a0e-9f0e-3c8f8e0c7d11', 'broker-104.example', 9093, 'zone-a', true, '2027-01-02 13:47:59.13+00', 30, '[]', NULL, NULL, NULL);
INSERT INTO public.brokers VALUES (105, 34, NULL, 'in-snapshot', 9092, NULL, true, '2027-01-02 13:47:59.204+00', 34, '[{"host":"inner","name":"INTERNAL","port":9093,"securityProtocol":"SSL"}]', '{"flags":["tiered"],"supportedMax":4294967295,"supportedMin":0}', NULL, NULL);
INSERT INTO public.brokers VALUES (107, 46, '00000000-0000-0001-0000-00000000006b', 'kafka.example', 9092, NULL, true, '2027-01-02 13:48:03.138+00', 46, '[{"host":"kafka.example","name":"PLAINTEXT","port":9092,"securityProtocol":"PLAINTEXT"}]', NULL, NULL, '{"cordonedLogDirectories":["00000000-0000-0002-0000-00000000006b"],"features":[{"max":1,"min":0,"name":"eligible.leader.replicas.version"},{"max":1,"min":0,"name":"group.version"},{"max":1,"min":0,"name":"kraft.version"},{"max":30,"min":0,"name":"metadata.version"},{"max":2,"min":0,"name":"transaction.version"}],"logDirectories":["00000000-0000-0002-0000-00000000006b","00000000-0000-0003-0000-00000000006b"]}');
INSERT INTO public.brokers VALUES (109, 63, NULL, 'sick-109', 9092, NULL, false, '2027-01-02 13:48:03.966+00', 63, '[]', NULL, NULL, '{"quarantine":{"automatic":false,"keepsPartitions":false,"probation":false,"reason":"disk hangs","sinceMs":1798897684108,"strikes":0}}');
INSERT INTO public.brokers VALUES (106, 75, NULL, 'in-log', 9092, NULL, true, '2027-01-02 13:48:04.426+00', 75, '[{"host":"inner","name":"INTERNAL","port":9093,"securityProtocol":"SSL"}]', '{"flags":["tiered"],"supportedMax":4294967295,"supportedMin":0}', NULL, NULL);
INSERT INTO public.brokers VALUES (108, 70, '00000000-0000-0001-0000-00000000006c', 'kafka.example', 9092, NULL, true, '2027-01-02 13:48:04.276+00', 70, '[{"host":"kafka.example","name":"PLAINTEXT","port":9092,"securityProtocol":"PLAINTEXT"}]', NULL, NULL, '{"cordonedLogDirectories":["00000000-0000-0002-0000-00000000006c"],"features":[{"max":1,"min":0,"name":"eligible.leader.replicas.version"},{"max":1,"min":0,"name":"group.version"},{"max":1,"min":0,"name":"kraft.version"},{"max":30,"min":0,"name":"metadata.version"},{"max":2,"min":0,"name":"transaction.version"}],"logDirectories":["00000000-0000-0002-0000-00000000006c","00000000-0000-0003-0000-00000000006c"]}');
INSERT INTO public.brokers VALUES (110, 98, NULL, 'sick-110', 9092, NULL, false, '2027-01-02 13:48:09.93+00', 98, '[]', NULL, NULL, '{"quarantine":{"automatic":false,"keepsPartitions":false,"probation":false,"reason":"disk hangs","sinceMs":1798897690186,"strikes":0}}');
INSERT INTO public.brokers VALUES (103, 10, NULL, '127.0.0.1', 9092, NULL, true, '2027-01-02 13:47:55.788+00', 10, '[]', NULL, NULL, NULL);
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'min.insync.replicas', '2');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'directory.id', '9b9c5587-ca72-41f6-b8c3-1bfc483f0f83');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'supported.max', '8');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'url', 'http://127.0.0.1:18041');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'directory.id', 'd2f86a93-ef5e-4bdc-8a59-6f2aaa8df7f8');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'supported.max', '8');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'url', 'http://127.0.0.1:18043');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'directory.id', 'a68228b2-9b38-4e5c-aa8a-add50f577dad');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'supported.max', '8');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'url', 'http://127.0.0.1:18045');
INSERT INTO public.cluster_properties VALUES ('kafka', 'node.id.base', '9000');
INSERT INTO public.cluster_properties VALUES ('kafka', 'served.directories', '00000000-0000-0000-0000-000000000000');
INSERT INTO public.cluster_properties VALUES ('kafka', 'voters', '9001 1 9b9c5587-ca72-41f6-b8c3-1bfc483f0f83 CONTROLLER 127.0.0.1 18042,9002 2 d2f86a93-ef5e-4bdc-8a59-6f2aaa8df7f8 CONTROLLER 127.0.0.1 18044,9003 3 a68228b2-9b38-4e5c-aa8a-add50f577dad CONTROLLER 127.0.0.1 18046');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'eligible.leader.replicas.version', '1');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'group.version', '1');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'transaction.version', '2');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'log.retention.ms', '3600000');
INSERT INTO public.cluster_properties VALUES ('users/in-snapshot', 'controller_mutation_rate', '100');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'delete.topic.enable', 'false');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'group.consumer.max.session.timeout.ms', '120000');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'remote.log.storage.system.enable', 'true');
INSERT INTO public.cluster_properties VALUES ('acls', 'TOPIC|PREFIXED|in-snapshot|User:in-snapshot|*|READ|ALLOW|43', '');
INSERT INTO public.cluster_properties VALUES ('client-quotas', '=in-snapshot|||producer_byte_rate', '1000');
INSERT INTO public.cluster_properties VALUES ('scram-credentials', 'in-snapshot|SCRAM-SHA-256', NULL);
INSERT INTO public.cluster_properties VALUES ('cordons', '107', 'true');
INSERT INTO public.cluster_properties VALUES ('brokers/107', 'log.cleanup.policy', '');
INSERT INTO public.cluster_properties VALUES ('brokers/107', 'log.retention.bytes', '-5');
INSERT INTO public.cluster_properties VALUES ('groups/in-snapshot', 'consumer.session.timeout.ms', '90000');
INSERT INTO public.cluster_properties VALUES ('groups/in-snapshot', 'future.in-snapshot', 'b');
INSERT INTO public.cluster_properties VALUES ('kafka-features', 'metadata.version', '30');
INSERT INTO public.cluster_properties VALUES ('brokers/101', 'follower.replication.throttled.rate', '1000000');
INSERT INTO public.cluster_properties VALUES ('brokers/101', 'leader.replication.throttled.rate', '1000000');
INSERT INTO public.cluster_properties VALUES ('brokers/102', 'follower.replication.throttled.rate', '1000000');
INSERT INTO public.cluster_properties VALUES ('brokers/102', 'leader.replication.throttled.rate', '1000000');
INSERT INTO public.cluster_properties VALUES ('undo', 'min-isr:01a2d6a8-4bdf-7dc2-ad97-7447d09b027d', '3 to 1');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-rate:101', 'true');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-rate:102', 'true');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-replicas:01a2d6a8-4bdf-7dc2-ad97-7447d09b027d', 'true');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '55', '083710021a490a1051d43dcbe8b84b499e453432798150c01209616e6f6e796d6f75731a140805321083d7acbda33ab0a0030db695f8d4f02022060832100a185528c0843d320800010203040506072a0558b8216001409f99a1b5ad3448ab99a1b5ad34');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '55/running/01a2d6a8-4bdf-7dc2-ad97-7447d09b027d/0', '0a120a1001a2d6a84bdf7dc2ad977447d09b027d1201651a0166');
INSERT INTO public.cluster_properties VALUES ('undo', 'min-isr:01a2d6a8-4cde-73de-95c5-e0607f050723', 'default to 1');
INSERT INTO public.cluster_properties VALUES ('acls', 'TOPIC|PREFIXED|in-log|User:in-log|*|READ|ALLOW|67', '');
INSERT INTO public.cluster_properties VALUES ('scram-credentials', 'in-log|SCRAM-SHA-256', NULL);
INSERT INTO public.cluster_properties VALUES ('client-quotas', '=in-log|||producer_byte_rate', '1000');
INSERT INTO public.cluster_properties VALUES ('cordons', '108', 'true');
INSERT INTO public.cluster_properties VALUES ('users/in-log', 'controller_mutation_rate', '100');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'additional.group.config.names', 'future.in-snapshot,future.in-log');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'additional.topic.config.names', 'future.in-snapshot,future.in-log');
INSERT INTO public.cluster_properties VALUES ('groups/in-log', 'consumer.session.timeout.ms', '90000');
INSERT INTO public.cluster_properties VALUES ('groups/in-log', 'future.in-log', 'b');
INSERT INTO public.cluster_properties VALUES ('brokers/108', 'log.cleanup.policy', '');
INSERT INTO public.cluster_properties VALUES ('brokers/108', 'log.retention.bytes', '-5');
INSERT INTO public.cluster_properties VALUES ('undo', 'min-isr:01a2d6a8-628b-75fc-87c2-95e33d94e586', 'default to 1');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-replicas:01a2d6a8-628b-75fc-87c2-95e33d94e586', 'true');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '90', '085a10021a490a102eb0f0f14a9b47c69d6c0292825f68f51209616e6f6e796d6f75731a1408053210a100d5e60615dc827120a26a21074ad122060832100a185528c0843d320800010203040506072a0558c82e600140a4c7a1b5ad3448d5c7a1b5ad34');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '90/running/01a2d6a8-628b-75fc-87c2-95e33d94e586/0', '0a120a1001a2d6a8628b75fc87c295e33d94e5861201651a0166');
INSERT INTO public.cluster_properties VALUES ('undo', 'throttled-replicas:01a2d6a8-4cde-73de-95c5-e0607f050723', 'true');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '59', '083b10051a490a1050693d6373754e3da4713ea76584d6d11209616e6f6e796d6f75731a14080532100b8f68ab2e63a0e55d16d74436b61ea022060801100a185528c0843d320800010203040506072a190801421001a2d6a84cde73de95c5e0607f05072358cc30600140dc9aa1b5ad3448cfc9a1b5ad34');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '59/pending/0', '0a1d0a140a1001a2d6a84cde73de95c5e0607f05072310021201651a026566');
INSERT INTO public.cluster_properties VALUES ('move-jobs', '59/running/01a2d6a8-4cde-73de-95c5-e0607f050723/1', '0a140a1001a2d6a84cde73de95c5e0607f05072310011201651a026566');
INSERT INTO public.cluster_properties VALUES ('kafka', 'unclean.elections', '6690 unclean 0 0 1');
INSERT INTO public.consumer_groups VALUES ('G_in-snapshot_billing', 'in-snapshot', 'billing', 102, 1798897681145, 1798897681145);
INSERT INTO public.consumer_groups VALUES ('G_in-log_billing', 'in-log', 'billing', 102, 1798897686684, 1798897686684);
INSERT INTO public.dmq_migrations VALUES (1, 'projection', '2027-01-02 13:47:58.966488+00', true, '\x1b501d53fc514f3f2ae449d110ea301e0748152c03cf8328a92ae90e8c3ab04844c3328a24c1259c22a466a30efa3900', 71315050);
INSERT INTO public.dmq_migrations VALUES (2, 'controller', '2027-01-02 13:47:59.03852+00', true, '\xc88d76d0070d4bde077049f6fa59e8b465ed3b7f2e629e5641b7c47ad82b45a818b5ebcb5aa5db4071f9d8921883deb2', 28408347);
INSERT INTO public.dmq_migrations VALUES (3, 'eligible replicas', '2027-01-02 13:47:59.067499+00', true, '\x05e8f97f257a0b15dffddbcae7c234bd9002de644fa593cb64efaf240af867403c79157445d35d4822dcc204510d9c07', 10202043);
INSERT INTO public.node_meta VALUES (1, 'dmq', 1, '0000000000000000', 3, 'a68228b2-9b38-4e5c-aa8a-add50f577dad', 3, 5, 107, 11, '\x08011214080112109b9c5587ca7241f6b8c31bfc483f0f83121408021210d2f86a93ef5e4bdc8a596f2aaa8df7f8121408031210a68228b29b384e5caa8aadd50f577dad', 21, 8, 7170, '3e0870dfd481ec1880012049900c822d', 66, '2027-01-02 13:48:10.744467+00');
INSERT INTO public.partitions VALUES ('01a2d6a8-3a8e-78ae-9dc5-c19caeba09e5', 1, '{101}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-3aaa-7e57-9c1e-a27e8b5b88ab', 0, '{102}', '{102}', 102, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-3b40-700e-9b9d-cc4b08059a58', 0, '{102,103,101}', '{102,101}', 101, 0, 1, false, '{101,102}', '{102,103}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-4bdf-7dc2-ad97-7447d09b027d', 0, '{102,101}', '{101}', 101, 0, 1, false, '{101}', '{102}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-4cde-73de-95c5-e0607f050723', 2, '{101}', '{101}', 101, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-3a6e-79ef-8081-3cf7995f7d95', 2, '{102,101,103}', '{102,101}', 102, 0, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-4e20-7241-8106-4102aa15578c', 0, '{109,101,102}', '{101,102}', 101, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-4f8e-75c3-baa5-600d734e5a72', 0, '{102,103,101}', '{102,101}', 101, 0, 1, false, '{101,102}', '{102,103}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-4f8e-75c3-baa5-600d734e5a72', 1, '{102,104}', '{102}', 102, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-628b-75fc-87c2-95e33d94e586', 0, '{102,101}', '{101}', 101, 0, 1, false, '{101}', '{102}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-4cde-73de-95c5-e0607f050723', 0, '{101,102}', '{101,102}', 101, 0, 2, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-4cde-73de-95c5-e0607f050723', 1, '{101,102}', '{101}', 101, 0, 1, false, '{101}', '{101,102}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-6593-75a5-bd40-e3b1dc536413', 0, '{110,101,102}', '{101,102}', 101, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-3a6e-79ef-8081-3cf7995f7d95', 0, '{103,102,101}', '{102,101}', 102, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-3a7e-7214-a231-9102456e3ebc', 0, '{103,101}', '{101}', 101, 1, 2, true, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-3a8e-78ae-9dc5-c19caeba09e5', 0, '{103}', '{103}', NULL, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-3ac7-7232-b255-0f3b0a401b3b', 0, '{101,103}', '{101}', 101, 0, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-3b40-700e-9b9d-cc4b08059a58', 1, '{103,104}', '{103}', NULL, 1, 1, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-3a6e-79ef-8081-3cf7995f7d95', 1, '{101,103,102}', '{101,102}', 102, 1, 2, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.partitions VALUES ('01a2d6a8-66fd-7ef2-be18-298f5d527967', 0, '{102}', '{102}', 102, 0, 0, false, '{}', '{}', '{}', NULL, NULL);
INSERT INTO public.request_dedup VALUES ('admin', 'a5b67616-8600-4dd2-a4a8-0cb18615a304', 'dda72700929697aa00b470182db319aa', 66, 4770, '\x520408011001');
INSERT INTO public.request_dedup VALUES ('admin', 'd24ae0e1-d86a-4de2-add8-6446c75573de', 'db84ad1a924013640af972053bac841e', 101, 6630, '\x520408011001');
INSERT INTO public.request_dedup VALUES ('anonymous', 'a-key', '2a5e23e53fe81b4865be6fc9865a570d', 105, 6810, '\x121d0a1001a2d6a866fd7ef2be18298f5d52796712056b6579656418012001');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-3a6e-79ef-8081-3cf7995f7d95', 'cleanup.policy', 'compact');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-3a6e-79ef-8081-3cf7995f7d95', 'retention.ms', '60000');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-3a7e-7214-a231-9102456e3ebc', 'unclean.leader.election.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-3b40-700e-9b9d-cc4b08059a58', 'future.in-snapshot', 'a');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-3b40-700e-9b9d-cc4b08059a58', 'internal.segment.bytes', '1024');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-3b40-700e-9b9d-cc4b08059a58', 'min.cleanable.dirty.ratio', '0.50');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-3b40-700e-9b9d-cc4b08059a58', 'remote.storage.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-3b40-700e-9b9d-cc4b08059a58', 'segment.ms', '600000');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-4bdf-7dc2-ad97-7447d09b027d', 'follower.replication.throttled.replicas', '0:102');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-4bdf-7dc2-ad97-7447d09b027d', 'leader.replication.throttled.replicas', '0:101');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-4bdf-7dc2-ad97-7447d09b027d', 'min.insync.replicas', '1');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-4f8e-75c3-baa5-600d734e5a72', 'future.in-log', 'a');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-4f8e-75c3-baa5-600d734e5a72', 'internal.segment.bytes', '1024');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-4f8e-75c3-baa5-600d734e5a72', 'min.cleanable.dirty.ratio', '0.50');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-4f8e-75c3-baa5-600d734e5a72', 'remote.storage.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-4f8e-75c3-baa5-600d734e5a72', 'segment.ms', '600000');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-628b-75fc-87c2-95e33d94e586', 'follower.replication.throttled.replicas', '0:102');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-628b-75fc-87c2-95e33d94e586', 'leader.replication.throttled.replicas', '0:101');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-628b-75fc-87c2-95e33d94e586', 'min.insync.replicas', '1');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-4cde-73de-95c5-e0607f050723', 'follower.replication.throttled.replicas', '1:102');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-4cde-73de-95c5-e0607f050723', 'leader.replication.throttled.replicas', '1:101');
INSERT INTO public.topic_configs VALUES ('01a2d6a8-4cde-73de-95c5-e0607f050723', 'min.insync.replicas', '1');
INSERT INTO public.topics VALUES ('01a2d6a8-3a6e-79ef-8081-3cf7995f7d95', 'orders', 3, 3, '2027-01-02 13:47:58.959+00', 23);
INSERT INTO public.topics VALUES ('01a2d6a8-3a7e-7214-a231-9102456e3ebc', 'unclean', 1, 2, '2027-01-02 13:47:58.974+00', 24);
INSERT INTO public.topics VALUES ('01a2d6a8-3a8e-78ae-9dc5-c19caeba09e5', 'offline', 2, 1, '2027-01-02 13:47:58.99+00', 25);
INSERT INTO public.topics VALUES ('01a2d6a8-3aaa-7e57-9c1e-a27e8b5b88ab', '..-A_z.9', 1, 1, '2027-01-02 13:47:59.019+00', 26);
INSERT INTO public.topics VALUES ('01a2d6a8-3ac7-7232-b255-0f3b0a401b3b', 'xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx', 1, 2, '2027-01-02 13:47:59.047+00', 27);
INSERT INTO public.topics VALUES ('01a2d6a8-3b40-700e-9b9d-cc4b08059a58', 'in-snapshot', 2, 2, '2027-01-02 13:47:59.168+00', 31);
INSERT INTO public.topics VALUES ('01a2d6a8-4bdf-7dc2-ad97-7447d09b027d', 'moving-in-snapshot', 1, 1, '2027-01-02 13:48:03.424+00', 54);
INSERT INTO public.topics VALUES ('01a2d6a8-4e20-7241-8106-4102aa15578c', 'led-by-109', 1, 3, '2027-01-02 13:48:04+00', 65);
INSERT INTO public.topics VALUES ('01a2d6a8-4f8e-75c3-baa5-600d734e5a72', 'in-log', 2, 2, '2027-01-02 13:48:04.366+00', 72);
INSERT INTO public.topics VALUES ('01a2d6a8-628b-75fc-87c2-95e33d94e586', 'moving-in-log', 1, 1, '2027-01-02 13:48:09.227+00', 89);
INSERT INTO public.topics VALUES ('01a2d6a8-4cde-73de-95c5-e0607f050723', 'growing', 3, 2, '2027-01-02 13:48:03.678+00', 58);
INSERT INTO public.topics VALUES ('01a2d6a8-6593-75a5-bd40-e3b1dc536413', 'led-by-110', 1, 3, '2027-01-02 13:48:10.003+00', 100);
INSERT INTO public.topics VALUES ('01a2d6a8-66fd-7ef2-be18-298f5d527967', 'keyed', 1, 1, '2027-01-02 13:48:10.369+00', 105);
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
