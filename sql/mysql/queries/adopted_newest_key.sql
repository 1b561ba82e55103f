SELECT MAX({key}) FROM {source} AS t
