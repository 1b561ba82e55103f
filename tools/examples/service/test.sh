#!/bin/sh
# test.sh PROGRAM: runs the service in the database example_service, on the first server in WAYBILL_TEST_MYSQL.
set -eu

server=$(echo "${WAYBILL_TEST_MYSQL:?set it to mysql://USER:PASSWORD@HOST/}" | grep -o 'mysql://[^/]*' | head -n 1)
said=$("$1" "$server/example_service" <"$(dirname "$0")/orders.txt")
echo "$said"
[ "$said" = "3 orders, 3 invoices, 8000 cents billed" ]
