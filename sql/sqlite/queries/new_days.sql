-- ?1: days of the events with a higher id, each with its highest id and its lowest.
SELECT {day}, max(id), min(id) FROM {table} WHERE id > ?1 GROUP BY 1
