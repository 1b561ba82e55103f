"""The cases that run by themselves. Each line is a value of --only."""

PARTS = {
    # tools/test: one case for each way in which Waybill has hurt its host.
    "quick": [
        "sqlite,no-status,swap,dump,removal",
        "mariadb,no-status,widen-key,swap,dump,removal",
        "postgres,no-status,widen-key,drop-enum,replica-session,dump,removal",
        "postgres,own-table,payload-to-json,row-security-for-relay",
    ],
    # CI
    "slow": [
        "sqlite,no-status-filter,rename-mapped,rebuild,truncate",
        "sqlite,own-table,swap,dump-schema",
        "mariadb,no-status,integer-to-text,rename-mapped,installer-leaves,switch-over,replicated-rows",
        "mariadb,status,widen-text-key,collate-key,rename-table",
        "mysql9,own-table,dump-by-mariadb,serializable",
        "mysql9,no-status-filter,widen-text-key,swap,dump,repeatable-read,removal",
        "postgres,no-status,payload-to-json,rename-schema,create-again,empty-search-path,switch-over,replicated-rows",
        "postgres,no-status-filter,serializable,writer-with-few-rights,dump-archive",
        "postgres,status,widen-text-key,payload-to-bytes,row-security-everywhere",
        "log,no-status,swap,rename-table,removal",
        "log,mariadb,status,rename-mapped,create-again,add-column",
        "log,postgres,status,rebuild,rename-schema,switch-over",
    ],
    # tools/versions-trial
    "versions": [
        "own-table,status,no-status-filter,add-column,swap,dump,serializable,removal",
        "no-status,widen-key,payload-to-json,relay-with-few-rights,switch-over",
    ],
}
