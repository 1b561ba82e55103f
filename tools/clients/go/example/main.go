// An order service. `shop pay 17` pays an order, and `shop bill` is the consumer that the relay runs for each event.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"

	_ "github.com/mattn/go-sqlite3"
	"waybill"
)

var outbox = waybill.NewOutbox(waybill.SQLite, waybill.Options{Source: "shop"})
var inbox = waybill.NewInbox(waybill.SQLite)

func pay(ctx context.Context, tx *sql.Tx, order string) {
	must(tx.ExecContext(ctx, "INSERT OR REPLACE INTO orders (id, status) VALUES (?, 'paid')", order))
	result := must(outbox.Append(ctx, tx, waybill.Event{
		No: "paid-" + order, AggregateType: "ORDER", AggregateID: order, Type: "ORDER_PAID",
		Topic: "order.paid", Payload: map[string]int{"cents": 5990},
	}))
	fmt.Println(result.Status)
}

func bill(ctx context.Context, tx *sql.Tx, eventNo, order string) {
	if must(inbox.ConsumeOnce(ctx, tx, "billing", eventNo)) {
		must(tx.ExecContext(ctx, "INSERT INTO invoices (order_id) VALUES (?)", order))
	}
}

func main() {
	ctx := context.Background()
	db := must(waybill.OpenSQLite("sqlite3", "orders.db"))
	defer db.Close()
	tx := must(db.BeginTx(ctx, nil))
	must(tx.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, status TEXT)"))
	must(tx.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS invoices (order_id INTEGER)"))
	switch {
	case len(os.Args) == 3 && os.Args[1] == "pay":
		pay(ctx, tx, os.Args[2])
	case len(os.Args) == 2 && os.Args[1] == "bill":
		bill(ctx, tx, os.Getenv("WAYBILL_EVENT_NO"), os.Getenv("WAYBILL_AGGREGATE_ID"))
	default:
		log.Fatal("usage: shop pay ORDER | shop bill")
	}
	must(0, tx.Commit())
}

// must ends the program on an error, which rolls the transaction back. A server would return the error instead.
func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
