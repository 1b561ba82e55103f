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
SELECT event_id FROM waybill_subscription_queue WHERE subscription = ? AND queued < ? ORDER BY event_id LIMIT ?

-- name: queue_count
SELECT COUNT(*), MIN(queued) FROM waybill_subscription_queue WHERE subscription = ?

-- name: held_count
-- By whether they are dead, and whether they have failed.
SELECT dead, attempts > 0, COUNT(*), MIN(queued) FROM waybill_subscription_held WHERE subscription = ? GROUP BY 1, 2

-- name: held_restart
-- ? ? now, ? subscription, ? never, ? ahead.
UPDATE waybill_subscription_held SET due = due - changed + ?, changed = ?
WHERE subscription = ? AND due < ? AND changed > ?

-- name: still_unowed
SELECT id FROM biz_outbox_event WHERE id IN ({list}){unowed} ORDER BY id
