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
CREATE TABLE public.cluster_properties (
    scope text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    value text COLLATE pg_catalog."C"
);
COMMENT ON TABLE public.cluster_properties IS 'DMQ Metadata: settings of brokers and users, and feature flags';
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
    p.recovering
   FROM (public.partitions p
     JOIN public.topics t USING (topic_id));
COMMENT ON VIEW public.partition_overview IS 'DMQ Metadata: partitions with the names of their topics';
CREATE VIEW public.offline_partitions AS
 SELECT partition_overview.topic,
    partition_overview.partition_id,
    partition_overview.replicas,
    partition_overview.isr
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
 SELECT t.name AS topic,
    p.partition_id,
    p.leader,
    p.isr,
    (COALESCE(c.value, d.value, '1'::text))::bigint AS min_insync_replicas
   FROM (((public.partitions p
     JOIN public.topics t USING (topic_id))
     LEFT JOIN public.topic_configs c ON (((c.topic_id = p.topic_id) AND (c.name = 'min.insync.replicas'::text))))
     LEFT JOIN public.cluster_properties d ON (((d.scope = 'brokers/default'::text) AND (d.name = 'min.insync.replicas'::text))))
  WHERE (cardinality(p.isr) < (COALESCE(c.value, d.value, '1'::text))::bigint);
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
INSERT INTO public.brokers VALUES (101, 5, NULL, '127.0.0.1', 9092, NULL, false, '2026-12-29 10:06:14.324+00', 5, '[]', NULL, NULL);
INSERT INTO public.brokers VALUES (102, 7, NULL, '127.0.0.1', 9092, NULL, false, '2026-12-29 10:06:14.343+00', 7, '[]', NULL, NULL);
INSERT INTO public.brokers VALUES (104, 24, '6f1c5c0e-52a4-4a0e-9f0e-3c8f8e0c7d11', 'broker-104.example', 9093, 'zone-a', true, '2026-12-29 10:06:16.419+00', 24, '[]', NULL, NULL);
INSERT INTO public.brokers VALUES (105, 28, NULL, 'in-snapshot', 9092, NULL, true, '2026-12-29 10:06:16.496+00', 28, '[{"host":"inner","name":"INTERNAL","port":9093,"securityProtocol":"SSL"}]', '{"flags":["tiered"],"supportedMax":4294967295,"supportedMin":0}', NULL);
INSERT INTO public.brokers VALUES (106, 41, NULL, 'in-log', 9092, NULL, true, '2026-12-29 10:06:19.842+00', 41, '[{"host":"inner","name":"INTERNAL","port":9093,"securityProtocol":"SSL"}]', '{"flags":["tiered"],"supportedMax":4294967295,"supportedMin":0}', NULL);
INSERT INTO public.brokers VALUES (103, 9, NULL, '127.0.0.1', 9092, NULL, true, '2026-12-29 10:06:14.361+00', 9, '[]', NULL, NULL);
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'directory.id', 'ed74d894-28e8-4df2-9c1e-b865d54ba0bc');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'supported.max', '5');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/1', 'url', 'http://127.0.0.1:26895');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'directory.id', '4b5e89fd-1fea-402c-a9fc-7bd89fb745b8');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'supported.max', '5');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/2', 'url', 'http://127.0.0.1:26896');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'directory.id', '8eb65479-70e5-477e-bd39-ddb520e73683');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'supported.max', '5');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'supported.min', '1');
INSERT INTO public.cluster_properties VALUES ('controllers/3', 'url', 'http://127.0.0.1:26897');
INSERT INTO public.cluster_properties VALUES ('brokers/default', 'log.retention.ms', '3600000');
INSERT INTO public.cluster_properties VALUES ('brokers/105', 'ssl.key.password', NULL);
INSERT INTO public.cluster_properties VALUES ('users/in-snapshot', 'controller_mutation_rate', '100');
INSERT INTO public.cluster_properties VALUES ('brokers/106', 'ssl.key.password', NULL);
INSERT INTO public.cluster_properties VALUES ('users/in-log', 'controller_mutation_rate', '100');
INSERT INTO public.consumer_groups VALUES ('G_in-snapshot_billing', 'in-snapshot', 'billing', 102, 1798538777945, 1798538777945);
INSERT INTO public.consumer_groups VALUES ('G_in-log_billing', 'in-log', 'billing', 102, 1798538781495, 1798538781495);
INSERT INTO public.dmq_migrations VALUES (1, 'projection', '2026-12-29 10:06:16.426579+00', true, '\x1b501d53fc514f3f2ae449d110ea301e0748152c03cf8328a92ae90e8c3ab04844c3328a24c1259c22a466a30efa3900', 29393024);
INSERT INTO public.dmq_migrations VALUES (2, 'controller', '2026-12-29 10:06:16.456941+00', true, '\xc88d76d0070d4bde077049f6fa59e8b465ed3b7f2e629e5641b7c47ad82b45a818b5ebcb5aa5db4071f9d8921883deb2', 18064469);
INSERT INTO public.node_meta VALUES (1, 'dmq', 1, '0000000000000000', 3, '8eb65479-70e5-477e-bd39-ddb520e73683', 2, 5, 55, 10, '\x0801121408011210ed74d89428e84df29c1eb865d54ba0bc1214080212104b5e89fd1fea402ca9fc7bd89fb745b81214080312108eb6547970e5477ebd39ddb520e73683', 14, 5, 2620, '71d905754a9989abb3e938585abb7b7e', 37, '2026-12-29 10:06:23.150316+00');
INSERT INTO public.partitions VALUES ('01a2c143-cf30-749d-ae51-67c2ad9f0b38', 1, '{101}', '{101}', 101, 0, 0, false, '{}', '{}');
INSERT INTO public.partitions VALUES ('01a2c143-cf3c-75be-b4f2-7382192172f0', 0, '{101}', '{101}', 101, 0, 0, false, '{}', '{}');
INSERT INTO public.partitions VALUES ('01a2c143-cf94-749d-bec1-a36aac0a476c', 0, '{102,103,101}', '{102,101}', 101, 0, 1, false, '{101,102}', '{102,103}');
INSERT INTO public.partitions VALUES ('01a2c143-cf94-749d-bec1-a36aac0a476c', 1, '{101,104}', '{101}', 101, 0, 0, false, '{}', '{}');
INSERT INTO public.partitions VALUES ('01a2c143-dcac-7f2b-8be4-d1f895b90ff0', 0, '{102,103,101}', '{102,101}', 101, 0, 1, false, '{101,102}', '{102,103}');
INSERT INTO public.partitions VALUES ('01a2c143-cf1c-7ec8-9a3e-2b64cbc38665', 0, '{102,103,101}', '{102,101}', 102, 0, 1, false, '{}', '{}');
INSERT INTO public.partitions VALUES ('01a2c143-cf1c-7ec8-9a3e-2b64cbc38665', 1, '{101,102,103}', '{101,102}', 102, 1, 2, false, '{}', '{}');
INSERT INTO public.partitions VALUES ('01a2c143-cf1c-7ec8-9a3e-2b64cbc38665', 2, '{103,101,102}', '{101,102}', 101, 1, 1, false, '{}', '{}');
INSERT INTO public.partitions VALUES ('01a2c143-cf29-7c31-a041-32820864e2ba', 0, '{103,101}', '{101}', 101, 1, 2, true, '{}', '{}');
INSERT INTO public.partitions VALUES ('01a2c143-cf30-749d-ae51-67c2ad9f0b38', 0, '{103}', '{103}', NULL, 1, 1, false, '{}', '{}');
INSERT INTO public.partitions VALUES ('01a2c143-cf41-74ae-bd91-0906eccd533c', 0, '{103,101}', '{101}', 101, 1, 1, false, '{}', '{}');
INSERT INTO public.partitions VALUES ('01a2c143-dcac-7f2b-8be4-d1f895b90ff0', 1, '{103,104}', '{103}', NULL, 1, 1, false, '{}', '{}');
INSERT INTO public.partitions VALUES ('01a2c143-e915-7cb7-8c44-8061dcd8014e', 0, '{101}', '{101}', 101, 0, 0, false, '{}', '{}');
INSERT INTO public.request_dedup VALUES ('anonymous', 'a-key', '2a5e23e53fe81b4865be6fc9865a570d', 53, 2530, '\x121d0a1001a2c143e9157cb78c448061dcd8014e12056b6579656418012001');
INSERT INTO public.topic_configs VALUES ('01a2c143-cf1c-7ec8-9a3e-2b64cbc38665', 'cleanup.policy', 'compact');
INSERT INTO public.topic_configs VALUES ('01a2c143-cf1c-7ec8-9a3e-2b64cbc38665', 'retention.ms', '60000');
INSERT INTO public.topic_configs VALUES ('01a2c143-cf29-7c31-a041-32820864e2ba', 'unclean.leader.election.enable', 'true');
INSERT INTO public.topic_configs VALUES ('01a2c143-cf94-749d-bec1-a36aac0a476c', 'segment.ms', '600000');
INSERT INTO public.topic_configs VALUES ('01a2c143-dcac-7f2b-8be4-d1f895b90ff0', 'segment.ms', '600000');
INSERT INTO public.topics VALUES ('01a2c143-cf1c-7ec8-9a3e-2b64cbc38665', 'orders', 3, 3, '2026-12-29 10:06:16.349+00', 17);
INSERT INTO public.topics VALUES ('01a2c143-cf29-7c31-a041-32820864e2ba', 'unclean', 1, 2, '2026-12-29 10:06:16.361+00', 18);
INSERT INTO public.topics VALUES ('01a2c143-cf30-749d-ae51-67c2ad9f0b38', 'offline', 2, 1, '2026-12-29 10:06:16.368+00', 19);
INSERT INTO public.topics VALUES ('01a2c143-cf3c-75be-b4f2-7382192172f0', '..-A_z.9', 1, 1, '2026-12-29 10:06:16.38+00', 20);
INSERT INTO public.topics VALUES ('01a2c143-cf41-74ae-bd91-0906eccd533c', 'xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx', 1, 2, '2026-12-29 10:06:16.385+00', 21);
INSERT INTO public.topics VALUES ('01a2c143-cf94-749d-bec1-a36aac0a476c', 'in-snapshot', 2, 2, '2026-12-29 10:06:16.468+00', 25);
INSERT INTO public.topics VALUES ('01a2c143-dcac-7f2b-8be4-d1f895b90ff0', 'in-log', 2, 2, '2026-12-29 10:06:19.821+00', 38);
INSERT INTO public.topics VALUES ('01a2c143-e915-7cb7-8c44-8061dcd8014e', 'keyed', 1, 1, '2026-12-29 10:06:22.997+00', 53);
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
