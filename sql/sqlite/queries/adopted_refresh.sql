-- ?1 ids as JSON. Failed events say what their rows say now.
UPDATE {delivery} AS d
SET {refreshed}, fail_reason = COALESCE({flaw}, d.fail_reason),
    publish_status = CASE WHEN {flaw} IS NULL THEN 3 ELSE {flawed} END
FROM {source} AS t
WHERE {link} AND d.id IN (SELECT value FROM json_each(?1)) AND d.publish_status = 3
