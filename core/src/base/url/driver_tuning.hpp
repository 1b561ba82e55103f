#pragma once
// The options that only tune a driver: its pool, caches, timeouts, logs and conversions. Waybill drops them.
// None may decide which data is reached or how safely. An option that is not listed is refused, so a driver's new
// option of security is never dropped by accident. Letter case does not matter, and a final * stands for any ending.

#include <string_view>

namespace waybill {

inline constexpr std::string_view kIgnoredServerDriverOptions =
    // Prisma and Supabase
    "connection_limit|pool_timeout|socket_timeout|statement_cache_size|max_connection_lifetime|"
    "max_idle_connection_lifetime|pgbouncer|supa|workaround|"
    // libpq, and the drivers of Python, Go, Ruby, PHP and Node
    "client_encoding|sslcompression|charset|collation|encoding|use_unicode|binary_prefix|autocommit|read_timeout|"
    "write_timeout|prepared_statement_cache_size|async_fallback|pool_max_conns|pool_min_conns|default_query_exec_mode|"
    "parseTime|loc|multiStatements|pool|reconnect|serverVersion|connectionLimit|uselibpqcompat|"
    "pool_max_conn_*|pool_min_idle_conns|pool_health_check_period|statement_cache_capacity|"
    "description_cache_capacity|binary_parameters|allowAllFiles|checkConnLiveness|clientFoundRows|columnsWithAlias|"
    "compress|interpolateParams|readTimeout|writeTimeout|rejectReadOnly|timeTruncate|"
    // Variables of the application's sessions
    "sessionVariables|sql_mode|transaction_isolation|tx_isolation|transactionIsolation|"
    // Connector/J of MySQL and of MariaDB
    "allowLoadLocalInfile*|allowLocalInfile|allowMasterDownConnections|allowMultiQueries|allowNanAndInf|"
    "allowReplicaDownConnections|allowSourceDownConnections|allowUrlInLocalInfile|alwaysSendSetIsolation|"
    "autoClosePStmtStreams|autoDeserialize|autoGenerateTestcaseScript|autoReconnect*|autoSlowLog|blankTableNameMeta|"
    "blob*|cache*|callableStmtCacheSize|characterEncoding|characterSetResults|clientInfoProvider|clob*|"
    "compensateOnDuplicateKeyUpdateCounts|connectionAttributes|connectionCollation|connectionLifecycleInterceptors|"
    "connectionTimeZone|connectTimeout|continueBatchOnError|createDatabaseIfNotExist|customCharsetMapping|"
    "databaseTerm|defaultFetchSize|detectCustomCollations|disableMariaDbDriver|disablePipeline|"
    "disconnectOnExpiredPasswords|dontCheckOnDuplicateKeyUpdateInSQL|dontTrackOpenResources|dumpQueriesOnException|"
    "elideSetAutoCommits|emptyStringsConvertToZero|emulate*|enableEscapeProcessing|enablePacketDebug|"
    "enableQueryTimeouts|exceptionInterceptors|explainSlowQueries|failOverReadOnly|forceConnectionTimeZoneToSession|"
    "functionsNeverReturnBlobs|galeraAllowedState|gatherPerfMetrics|generateSimpleParameterMetadata|"
    "geometryDefaultType|getProceduresReturnsFunctions|ha.*|holdResultsOpenOverStatementClose|ignoreNonTxTables|"
    "includeInnodb*|includeThread*|initialTimeout|interactiveClient|jdbcCompliantTruncation|largeRowSizeThreshold|"
    "loadBalance*|locatorFetchBufferSize|logger*|logSlowQueries|logXaCommands|maintainTimeStats|maxAllowedPacket|"
    "maxByteArrayAsHex|maxIdleTime|maxPoolSize|maxQuerySizeToLog|maxReconnects|maxRows|metadataCacheSize|minPoolSize|"
    "netTimeoutForStreamingResults|noAccessToProcedureBodies|noDatetimeStringSync|null*|oldModeNoPrecisionTimestamp|"
    "openTelemetry|packetDebugBufferSize|padCharsWithSpace|pedantic|permitNoResults|permitRedirect|"
    "pinGlobalTxToPhysicalConnection|poolName|poolValidMinDelay|populateInsertRowWithDefaultValues|prepStmt*|"
    "preserveInstants|processEscapeCodesForPrepStmts|profilerEventHandler|profileSQL|queriesBeforeRetry*|"
    "queryInfoCacheFactory|queryInterceptors|queryTimeoutKillsConnection|readFrom*|readOnlyPropagatesToServer|"
    "reconnectAtTxEnd|registerJmxPool|reportMetricsIntervalMillis|resultSetSizeThreshold|retriesAllDown|"
    "returnMultiValuesGeneratedIds|rewriteBatched*|rollbackOnPooledClose|scrollTolerantForwardOnly|"
    "secondsBeforeRetry*|selfDestructOnPing*|sendFractionalSeconds*|serverTimezone|slowQueryThreshold*|socketTimeout|"
    "statementInterceptors|strictUpdates|tcpAbortiveClose|tcpKeep*|tcpNoDelay|tcpRcvBuf|tcpSndBuf|tcpTrafficClass|"
    "timezone|tinyInt1is*|traceProtocol|trackSessionState|transactionReplay*|transformedBitIsBoolean|treat*|"
    "useAffectedRows|useBatchMultiSend|useBulkStmts*|useCatalogTerm|useColumnNamesInFindColumn|useCompression|"
    "useCursorFetch|useHostsInPrivileges|useInformationSchema|useJDBCCompliantTimezoneShift|useLegacyDatetimeCode|"
    "useLocal*|useMysqlMetadata|useNanosForElapsedTime|useOldAliasMetadataBehavior|useOnlyServerErrorMessages|"
    "usePipelineAuth|useReadAheadInput|useResetConnection|useServerPrepStmts|useStreamLengthsInPrepStmts|useTimezone|"
    "useUnbufferedInput|useUnicode|useUsageAdvisor|uuidAsString|yearIsDateType|zeroDateTimeBehavior|"
    // pgJDBC and Testcontainers
    "adaptiveFetch*|allowEncodingChanges|assumeMinServerVersion|autosave|binaryTransfer*|cancelSignalTimeout|"
    "cleanupSavepoints|databaseMetadataCache*|defaultRowFetchSize|disableColumnSanitiser|escapeSyntaxCallMode|"
    "groupStartupParameters|gssResponseTimeout|hideUnprivilegedObjects|hostRecheckSeconds|loginTimeout|logLevel|"
    "logServerErrorDetail|logUnclosedConnections|maxResultBuffer|maxSendBufferSize|preferQueryMode|"
    "preparedStatementCache*|prepareThreshold|protocolVersion|quoteReturningIdentifiers|readOnlyMode|"
    "receiveBufferSize|sendBufferSize|sslResponseTimeout|stringtype|unknownLength|xmlFactoryFactory|TC_*";

/// Pragmas and options of JDBC, Go and Prisma. Go's drivers write them behind an underscore.
inline constexpr std::string_view kIgnoredSqliteDriverOptions =
    "analysis_limit|application_id|auto_vacuum|automatic_index|busy_timeout|cache|cache_size|cache_spill|"
    "case_sensitive_like|connection_limit|count_changes|cslike|date_*|default_cache_size|defer_*|"
    "enable_load_extension|encoding|fk|foreign_keys|full_column_names|fullfsync|fullsync|ignore_check_constraints|"
    "incremental_vacuum|jdbc.*|journal|journal_mode|journal_size_limit|legacy_*|limit_*|loc|mmap_size|mutex|optimize|"
    "page_size|pool_timeout|read_uncommitted|recursive_triggers|reverse_unordered_selects|rt|shared_cache|"
    "short_column_names|socket_timeout|sync|synchronous|temp_store*|time_format|time_integer_format|timefmt|timeout|"
    "transaction_mode|txlock|user_version|vacuum|wal_autocheckpoint";

}  // namespace waybill
