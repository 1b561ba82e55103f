-- Subscriptions and their deliveries.

-- name: subscription_rows
-- ? event table.
SELECT id, name, definition FROM waybill_subscription WHERE event_table = ?

-- name: subscription_define
UPDATE waybill_subscription SET definition = ? WHERE id = ?

-- name: subscription_state
SELECT state FROM waybill_subscription WHERE id = ?

-- name: subscription_set_state
UPDATE waybill_subscription SET state = ?, catching_up = ? WHERE id = ?

-- name: subscription_erase
DELETE FROM waybill_subscription WHERE id = ?

-- name: queue_before
-- In any order, so that an index by age serves it where there is one.
SELECT event_id FROM waybill_subscription_queue WHERE subscription = ? AND queued < ? LIMIT ?

-- name: held_before
SELECT event_id, aggregate, due, dead, attempts, reason, queued, changed FROM waybill_subscription_held
WHERE subscription = ? AND queued < ? LIMIT ?

-- name: delivery_counts
-- By subscription, by whether they are dead, and by whether they have failed.
SELECT subscription, 0, 0, COUNT(*), MIN(queued) FROM waybill_subscription_queue GROUP BY 1
UNION ALL
SELECT subscription, dead, CASE WHEN attempts > 0 THEN 1 ELSE 0 END, COUNT(*), MIN(queued)
FROM waybill_subscription_held GROUP BY 1, 2, 3

-- name: scheduled_delivery_counts
-- ? ? now. By subscription.
SELECT subscription, COUNT(*) FROM waybill_subscription_queue WHERE queued > ? GROUP BY 1
UNION ALL
SELECT subscription, COUNT(*) FROM waybill_subscription_held WHERE queued > ? AND due = queued AND attempts = 0
GROUP BY 1

-- name: held_restart
-- ? ? now, ? subscription, ? never, ? ahead.
UPDATE waybill_subscription_held SET due = due - changed + ?, changed = ?
WHERE subscription = ? AND due < ? AND changed > ?

-- name: still_unowed
SELECT id FROM biz_outbox_event WHERE id IN ({list}){unowed} ORDER BY id
