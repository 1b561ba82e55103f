// A receiver of signed events, which stores each one once. It prints the address at which it listens.
package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"

	_ "github.com/mattn/go-sqlite3"
	"waybill"
)

func main() {
	db, inbox := must(waybill.OpenSQLite("sqlite3", "billing.db")), waybill.NewInbox(waybill.SQLite)
	options := waybill.ReceiveOptions{Secrets: strings.Fields(string(must(os.ReadFile("webhook.secret"))))}
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	fmt.Println(listener.Addr())
	panic(http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		events, err := waybill.Receive(r.Header, must(io.ReadAll(http.MaxBytesReader(w, r.Body, 4<<20))), options)
		if refused := new(waybill.RefusedError); errors.As(err, &refused) {
			http.Error(w, refused.Error(), refused.Status())
			return
		}
		tx := must(db.Begin())
		defer tx.Rollback()
		for _, event := range must(events, err) {
			if must(inbox.ConsumeEventOnce(r.Context(), tx, "billing", event)) {
				must(tx.Exec("INSERT INTO received VALUES (?, ?, ?)", event.No, event.Type, event.Body))
			}
		}
		must(0, tx.Commit())
	})))
}

// must panics on an error. The server then closes the connection, and the relay sends the request again.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
