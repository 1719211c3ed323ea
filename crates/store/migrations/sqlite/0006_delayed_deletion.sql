-- Delayed deletion. The times are log times, and NULL unless a deletion is pending or was just undone.

ALTER TABLE topics ADD COLUMN deleted INTEGER NOT NULL DEFAULT 0;
ALTER TABLE topics ADD COLUMN deletion_start_ms INTEGER;
ALTER TABLE topics ADD COLUMN deletion_end_ms INTEGER;

-- The topic that an event has deleted. The column is JSON, and NULL for other events.

ALTER TABLE cluster_events ADD COLUMN topic_definition TEXT;

-- The views of topics and partitions leave out deleted topics, which would look like an outage.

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
       p.recovering,
       p.eligible_leader_replicas,
       p.last_known_leader
FROM partitions p
JOIN topics t USING (topic_id)
WHERE NOT t.deleted;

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
WHERE NOT t.deleted
GROUP BY t.topic_id;

DROP VIEW under_min_isr_partitions;
CREATE VIEW under_min_isr_partitions AS
SELECT topic, partition_id, leader, isr, min_insync_replicas
FROM (SELECT t.name AS topic, p.partition_id, p.leader, p.isr,
             min(CAST(coalesce(c.value, d.value, '1') AS bigint), json_array_length(p.replicas)) AS min_insync_replicas
      FROM partitions p
      JOIN topics t USING (topic_id)
      LEFT JOIN topic_configs c ON c.topic_id = p.topic_id AND c.name = 'min.insync.replicas'
      LEFT JOIN cluster_properties d ON d.scope = 'brokers/default' AND d.name = 'min.insync.replicas'
      WHERE NOT t.deleted) AS sized
WHERE leader IS NULL OR json_array_length(isr) < min_insync_replicas;
