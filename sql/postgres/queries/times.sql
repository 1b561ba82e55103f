-- Time zones, and times that are numbers.

-- name: server_zone
-- The zone that a session begins with, and whether its offset changes in the course of a year.
SELECT reset_val,
    (SELECT CAST(COUNT(DISTINCT (moment AT TIME ZONE reset_val) - (moment AT TIME ZONE 'UTC')) > 1 AS integer)
     FROM generate_series(now(), now() + INTERVAL '9 months', INTERVAL '3 months') AS moment)
FROM pg_settings WHERE name = 'TimeZone'

-- name: zone_offset
SELECT CAST(EXTRACT(epoch FROM (now() AT TIME ZONE zone) - (now() AT TIME ZONE 'UTC')) AS bigint) FROM (
    SELECT CASE asked WHEN '' THEN (SELECT reset_val FROM pg_settings WHERE name = 'TimeZone')
           ELSE (SELECT min(name) FROM pg_timezone_names WHERE lower(name) = asked) END AS zone
    FROM lower(?) AS asked) AS known

-- name: time_sample
SELECT max(sample) FROM (SELECT {column} AS sample FROM {source} LIMIT 100) AS few
