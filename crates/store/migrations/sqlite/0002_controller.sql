-- Reassignments, listeners, settings of brokers and users, feature flags, consumer groups, and more views.

-- Both lists are empty without a reassignment.
ALTER TABLE partitions ADD COLUMN original_replicas TEXT NOT NULL DEFAULT '[]';
ALTER TABLE partitions ADD COLUMN target_replicas TEXT NOT NULL DEFAULT '[]';

-- Listeners and features are JSON.
ALTER TABLE brokers ADD COLUMN listeners TEXT NOT NULL DEFAULT '[]';
ALTER TABLE brokers ADD COLUMN features TEXT;
ALTER TABLE brokers ADD COLUMN shutdown_index INTEGER;

-- A sensitive value is NULL.
CREATE TABLE cluster_properties (
    scope TEXT NOT NULL,
    name  TEXT NOT NULL,
    value TEXT,
    PRIMARY KEY (scope, name)
) STRICT, WITHOUT ROWID;

CREATE TABLE consumer_groups (
    group_id       TEXT NOT NULL PRIMARY KEY,
    topic          TEXT NOT NULL,
    app_id         TEXT NOT NULL,
    broker_id      INTEGER NOT NULL,
    created_at_ms  INTEGER NOT NULL,
    modified_at_ms INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

-- Replicas that a reassignment adds do not make a partition under-replicated.
DROP VIEW partition_overview;
CREATE VIEW partition_overview AS
SELECT t.name AS topic,
       p.partition_id,
       p.leader,
       p.leader_epoch,
       p.replicas,
       p.isr,
       p.partition_epoch,
       p.leader IS NULL AS offline,
       json_array_length(p.isr) < coalesce(nullif(json_array_length(p.original_replicas), 0), json_array_length(p.replicas))
           AS under_replicated,
       p.recovering
FROM partitions p
JOIN topics t USING (topic_id);

DROP VIEW topic_overview;
CREATE VIEW topic_overview AS
SELECT t.name AS topic,
       t.topic_id,
       t.partition_count,
       t.replication_factor,
       count(p.topic_id) FILTER (WHERE p.leader IS NULL) AS offline_partitions,
       count(p.topic_id) FILTER (
           WHERE json_array_length(p.isr) < coalesce(nullif(json_array_length(p.original_replicas), 0), json_array_length(p.replicas))
       ) AS under_replicated_partitions,
       datetime(t.created_at_ms / 1000, 'unixepoch') AS created_at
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
WHERE json_array_length(p.isr) < CAST(coalesce(c.value, d.value, '1') AS bigint);

CREATE VIEW reassignments AS
SELECT t.name AS topic, p.partition_id, p.original_replicas, p.target_replicas, p.isr
FROM partitions p
JOIN topics t USING (topic_id)
WHERE json_array_length(p.target_replicas) > 0;

CREATE VIEW leaders_by_broker AS
SELECT b.broker_id, b.fenced, coalesce(l.partitions, 0) AS leaders, coalesce(f.partitions, 0) AS preferred_leaders
FROM brokers b
LEFT JOIN (SELECT leader AS broker_id, count(*) AS partitions FROM partitions GROUP BY 1) l USING (broker_id)
LEFT JOIN (SELECT json_extract(p.replicas, '$[0]') AS broker_id, count(*) AS partitions FROM partitions p GROUP BY 1) f
    USING (broker_id);
