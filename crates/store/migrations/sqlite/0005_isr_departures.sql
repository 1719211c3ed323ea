-- The order in which replicas left the ISR. The column is JSON, and NULL if none has left.

ALTER TABLE partitions ADD COLUMN isr_departures TEXT;
