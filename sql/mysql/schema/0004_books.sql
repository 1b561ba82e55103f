-- The books (purged, dropped), small facts (the relay's routes), and the writers' locks.
CREATE TABLE IF NOT EXISTS waybill_counter (
    name VARCHAR(64) COLLATE {exact} NOT NULL PRIMARY KEY,
    value BIGINT NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE={collation};

CREATE TABLE IF NOT EXISTS waybill_note (
    name VARCHAR(64) COLLATE {exact} NOT NULL PRIMARY KEY,
    value LONGTEXT NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE={collation};

-- A row for each aggregate that a writer has locked, by a hash of its name, and the spacers of queries/locks.sql.
CREATE TABLE IF NOT EXISTS waybill_lock (
    name BINARY(16) NOT NULL PRIMARY KEY
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE={collation};
