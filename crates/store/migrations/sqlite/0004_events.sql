-- The event history.

CREATE TABLE cluster_events (
    log_index      INTEGER NOT NULL,
    position       INTEGER NOT NULL,
    occurred_at    TEXT GENERATED ALWAYS AS (strftime('%Y-%m-%dT%H:%M:%fZ', occurred_at_ms / 1000.0, 'unixepoch')),
    occurred_at_ms INTEGER NOT NULL,
    kind           TEXT NOT NULL,
    ordinal        INTEGER NOT NULL,
    subject        TEXT NOT NULL,
    job_id         INTEGER,
    actor          TEXT NOT NULL,
    message        TEXT NOT NULL,
    evidence       TEXT NOT NULL,
    config_name    TEXT,
    old_value      TEXT,
    new_value      TEXT,
    PRIMARY KEY (log_index, position)
) STRICT, WITHOUT ROWID;
