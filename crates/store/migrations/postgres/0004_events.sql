-- The event history.

CREATE TABLE cluster_events (
    log_index      bigint NOT NULL,
    position       bigint NOT NULL,
    occurred_at    timestamptz GENERATED ALWAYS AS (to_timestamp(occurred_at_ms / 1000.0)) STORED,
    occurred_at_ms bigint NOT NULL,
    kind           text COLLATE "C" NOT NULL,
    ordinal        bigint NOT NULL,
    subject        text COLLATE "C" NOT NULL,
    job_id         bigint,
    actor          text COLLATE "C" NOT NULL,
    message        text NOT NULL,
    evidence       text NOT NULL,
    config_name    text COLLATE "C",
    old_value      text,
    new_value      text,
    PRIMARY KEY (log_index, position)
);

COMMENT ON TABLE cluster_events IS 'DMQ Metadata: what was changed, when and by whom';
