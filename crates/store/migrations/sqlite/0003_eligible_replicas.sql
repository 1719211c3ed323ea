-- Eligible leader replicas and the last known leader of a partition, and the state of Kafka brokers.

ALTER TABLE partitions ADD COLUMN eligible_leader_replicas TEXT NOT NULL DEFAULT '[]';
ALTER TABLE partitions ADD COLUMN last_known_leader INTEGER;

-- Both columns are JSON, and NULL without Kafka brokers.
ALTER TABLE partitions ADD COLUMN log_directories TEXT;
ALTER TABLE brokers ADD COLUMN kafka TEXT;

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
JOIN topics t USING (topic_id);

DROP VIEW offline_partitions;
CREATE VIEW offline_partitions AS
SELECT topic, partition_id, replicas, isr, eligible_leader_replicas, last_known_leader
FROM partition_overview
WHERE offline;

-- The minimum is capped at the number of replicas, and an offline partition is always below it.
DROP VIEW under_min_isr_partitions;
CREATE VIEW under_min_isr_partitions AS
SELECT topic, partition_id, leader, isr, min_insync_replicas
FROM (SELECT t.name AS topic, p.partition_id, p.leader, p.isr,
             min(CAST(coalesce(c.value, d.value, '1') AS bigint), json_array_length(p.replicas)) AS min_insync_replicas
      FROM partitions p
      JOIN topics t USING (topic_id)
      LEFT JOIN topic_configs c ON c.topic_id = p.topic_id AND c.name = 'min.insync.replicas'
      LEFT JOIN cluster_properties d ON d.scope = 'brokers/default' AND d.name = 'min.insync.replicas') AS sized
WHERE leader IS NULL OR json_array_length(isr) < min_insync_replicas;

-- The name of an ACL or a quota holds fields separated by |. Within a field, | is %7C and % is %25.
CREATE VIEW acls AS
SELECT json_extract(fields, '$[0]') AS resource_type,
       json_extract(fields, '$[1]') AS pattern_type,
       replace(replace(json_extract(fields, '$[2]'), '%7C', '|'), '%25', '%') AS resource_name,
       replace(replace(json_extract(fields, '$[3]'), '%7C', '|'), '%25', '%') AS principal,
       replace(replace(json_extract(fields, '$[4]'), '%7C', '|'), '%25', '%') AS host,
       json_extract(fields, '$[5]') AS operation,
       json_extract(fields, '$[6]') AS permission
FROM (SELECT scope, value, '[' || replace(json_quote(name), '|', '","') || ']' AS fields FROM cluster_properties)
WHERE scope = 'acls';

-- A part of an entity is empty if it is absent, * for the default, and otherwise = and a name.
CREATE VIEW client_quotas AS
SELECT replace(replace(substr(nullif(json_extract(fields, '$[0]'), ''), 2), '%7C', '|'), '%25', '%') AS user_name,
       replace(replace(substr(nullif(json_extract(fields, '$[1]'), ''), 2), '%7C', '|'), '%25', '%') AS client_id,
       replace(replace(substr(nullif(json_extract(fields, '$[2]'), ''), 2), '%7C', '|'), '%25', '%') AS ip,
       json_extract(fields, '$[3]') AS name,
       CAST(value AS REAL) AS value
FROM (SELECT scope, value, '[' || replace(json_quote(name), '|', '","') || ']' AS fields FROM cluster_properties)
WHERE scope = 'client-quotas';
