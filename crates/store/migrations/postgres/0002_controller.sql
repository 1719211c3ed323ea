-- Reassignments, listeners, settings of brokers and users, feature flags, consumer groups, and more views.

-- Both lists are empty without a reassignment.
ALTER TABLE partitions
    ADD COLUMN original_replicas bigint[] NOT NULL DEFAULT '{}',
    ADD COLUMN target_replicas   bigint[] NOT NULL DEFAULT '{}';

-- Listeners and features are JSON.
ALTER TABLE brokers
    ADD COLUMN listeners      text NOT NULL DEFAULT '[]',
    ADD COLUMN features       text,
    ADD COLUMN shutdown_index bigint;

-- A sensitive value is NULL.
CREATE TABLE cluster_properties (
    scope text COLLATE "C" NOT NULL,
    name  text COLLATE "C" NOT NULL,
    value text COLLATE "C",
    PRIMARY KEY (scope, name)
);

CREATE TABLE consumer_groups (
    group_id       text COLLATE "C" PRIMARY KEY,
    topic          text COLLATE "C" NOT NULL,
    app_id         text COLLATE "C" NOT NULL,
    broker_id      bigint NOT NULL,
    created_at_ms  bigint NOT NULL,
    modified_at_ms bigint NOT NULL
);

-- Replicas that a reassignment adds do not make a partition under-replicated.
CREATE OR REPLACE VIEW partition_overview AS
SELECT t.name AS topic,
       p.partition_id,
       p.leader,
       p.leader_epoch,
       p.replicas,
       p.isr,
       p.partition_epoch,
       p.leader IS NULL AS offline,
       cardinality(p.isr) < coalesce(nullif(cardinality(p.original_replicas), 0), cardinality(p.replicas))
           AS under_replicated,
       p.recovering
FROM partitions p
JOIN topics t USING (topic_id);

CREATE OR REPLACE VIEW topic_overview AS
SELECT t.name AS topic,
       t.topic_id,
       t.partition_count,
       t.replication_factor,
       count(p.topic_id) FILTER (WHERE p.leader IS NULL) AS offline_partitions,
       count(p.topic_id) FILTER (
           WHERE cardinality(p.isr) < coalesce(nullif(cardinality(p.original_replicas), 0), cardinality(p.replicas))
       ) AS under_replicated_partitions,
       t.created_at
FROM topics t
LEFT JOIN partitions p USING (topic_id)
GROUP BY t.topic_id;

CREATE VIEW under_replicated_partitions AS
SELECT topic, partition_id, leader, replicas, isr FROM partition_overview WHERE under_replicated;

CREATE VIEW offline_partitions AS
SELECT topic, partition_id, replicas, isr FROM partition_overview WHERE offline;

CREATE VIEW under_min_isr_partitions AS
SELECT t.name AS topic, p.partition_id, p.leader, p.isr,
       CAST(coalesce(c.value, d.value, '1') AS bigint) AS min_insync_replicas
FROM partitions p
JOIN topics t USING (topic_id)
LEFT JOIN topic_configs c ON c.topic_id = p.topic_id AND c.name = 'min.insync.replicas'
LEFT JOIN cluster_properties d ON d.scope = 'brokers/default' AND d.name = 'min.insync.replicas'
WHERE cardinality(p.isr) < CAST(coalesce(c.value, d.value, '1') AS bigint);

CREATE VIEW reassignments AS
SELECT t.name AS topic, p.partition_id, p.original_replicas, p.target_replicas, p.isr
FROM partitions p
JOIN topics t USING (topic_id)
WHERE cardinality(p.target_replicas) > 0;

CREATE VIEW leaders_by_broker AS
SELECT b.broker_id, b.fenced, coalesce(l.partitions, 0) AS leaders, coalesce(f.partitions, 0) AS preferred_leaders
FROM brokers b
LEFT JOIN (SELECT leader AS broker_id, count(*) AS partitions FROM partitions GROUP BY 1) l USING (broker_id)
LEFT JOIN (SELECT p.replicas[1] AS broker_id, count(*) AS partitions FROM partitions p GROUP BY 1) f
    USING (broker_id);

COMMENT ON TABLE cluster_properties IS 'DMQ Metadata: settings of brokers and users, and feature flags';
COMMENT ON TABLE consumer_groups IS 'DMQ Metadata: consumer groups of the Java client';
COMMENT ON VIEW under_replicated_partitions IS 'DMQ Metadata: partitions with a replica that is not in sync';
COMMENT ON VIEW offline_partitions IS 'DMQ Metadata: partitions without a leader';
COMMENT ON VIEW under_min_isr_partitions IS 'DMQ Metadata: partitions that take no write with acks=all';
COMMENT ON VIEW reassignments IS 'DMQ Metadata: partitions on their way to other brokers';
COMMENT ON VIEW leaders_by_broker IS 'DMQ Metadata: how many partitions each broker leads, and should lead';
