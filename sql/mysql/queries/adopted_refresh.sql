-- ids… Failed events say what their rows say now. IGNORE: as in adopted_register.
UPDATE IGNORE {delivery} AS d FORCE INDEX (PRIMARY) JOIN {source} AS t{by_key} ON {link}
SET {refreshed}, d.fail_reason = COALESCE({flaw}, d.fail_reason),
    d.publish_status = CASE WHEN {flaw} IS NULL THEN 3 ELSE {flawed} END
WHERE d.id IN ({list}) AND d.publish_status = 3
