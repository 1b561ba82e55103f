"""What tools/race runs. Only kafka_client.py and the connections of databases.py need more than Python's library."""
