-- Eligible leader replicas and the last known leader of a partition, and the state of Kafka brokers.

ALTER TABLE partitions ADD COLUMN eligible_leader_replicas bigint[] NOT NULL DEFAULT '{}';
ALTER TABLE partitions ADD COLUMN last_known_leader bigint;

-- Both columns are JSON, and NULL without Kafka brokers.
ALTER TABLE partitions ADD COLUMN log_directories text;
ALTER TABLE brokers ADD COLUMN kafka text;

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
       p.recovering,
       p.eligible_leader_replicas,
       p.last_known_leader
FROM partitions p
JOIN topics t USING (topic_id);

CREATE OR REPLACE VIEW offline_partitions AS
SELECT topic, partition_id, replicas, isr, eligible_leader_replicas, last_known_leader
FROM partition_overview
WHERE offline;

-- The minimum is capped at the number of replicas, and an offline partition is always below it.
CREATE OR REPLACE VIEW under_min_isr_partitions AS
SELECT topic, partition_id, leader, isr, min_insync_replicas
FROM (SELECT t.name AS topic, p.partition_id, p.leader, p.isr,
             least(CAST(coalesce(c.value, d.value, '1') AS bigint), cardinality(p.replicas)) AS min_insync_replicas
      FROM partitions p
      JOIN topics t USING (topic_id)
      LEFT JOIN topic_configs c ON c.topic_id = p.topic_id AND c.name = 'min.insync.replicas'
      LEFT JOIN cluster_properties d ON d.scope = 'brokers/default' AND d.name = 'min.insync.replicas') AS sized
WHERE leader IS NULL OR cardinality(isr) < min_insync_replicas;

-- The name of an ACL or a quota holds fields separated by |. Within a field, | is %7C and % is %25.
CREATE VIEW acls AS
SELECT split_part(name, '|', 1) AS resource_type,
       split_part(name, '|', 2) AS pattern_type,
       replace(replace(split_part(name, '|', 3), '%7C', '|'), '%25', '%') AS resource_name,
       replace(replace(split_part(name, '|', 4), '%7C', '|'), '%25', '%') AS principal,
       replace(replace(split_part(name, '|', 5), '%7C', '|'), '%25', '%') AS host,
       split_part(name, '|', 6) AS operation,
       split_part(name, '|', 7) AS permission
FROM cluster_properties
WHERE scope = 'acls';

-- A part of an entity is empty if it is absent, * for the default, and otherwise = and a name.
CREATE VIEW client_quotas AS
SELECT replace(replace(substr(nullif(split_part(name, '|', 1), ''), 2), '%7C', '|'), '%25', '%') AS user_name,
       replace(replace(substr(nullif(split_part(name, '|', 2), ''), 2), '%7C', '|'), '%25', '%') AS client_id,
       replace(replace(substr(nullif(split_part(name, '|', 3), ''), 2), '%7C', '|'), '%25', '%') AS ip,
       split_part(name, '|', 4) AS name,
       -- A query's own conditions may be evaluated on the rows of other scopes too.
       CASE WHEN scope = 'client-quotas' THEN value::double precision END AS value
FROM cluster_properties
WHERE scope = 'client-quotas';

COMMENT ON VIEW acls IS 'DMQ Metadata: the ACLs of Kafka';
COMMENT ON VIEW client_quotas IS 'DMQ Metadata: the client quotas of Kafka';
