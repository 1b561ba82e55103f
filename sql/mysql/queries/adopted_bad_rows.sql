-- ? how many unfinished rows are looked at. What is wrong with them, with how many, and one's key.
SELECT reason, COUNT(*), MIN(shown_key) FROM (
    SELECT COALESCE({never_found}, {flaw}) AS reason, {shown_key} AS shown_key
    FROM {source} AS t LEFT JOIN {delivery} AS d ON {link}
    WHERE ({open} OR {status} IS NULL) AND {not_deleted} AND {filter} AND (d.id IS NULL OR d.publish_status <> 4)
    LIMIT ?) AS unfinished
WHERE reason IS NOT NULL GROUP BY reason ORDER BY reason
