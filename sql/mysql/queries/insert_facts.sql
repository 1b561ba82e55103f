-- No session can change it.
SELECT @@max_allowed_packet
