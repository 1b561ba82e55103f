// The agent answers the requests of the tests in tests/integration/clients, whose README has the protocol.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"waybill"
	"waybilltests/store"
)

type request struct {
	Op, Driver, URL, Consumer, What, Prefix string
	Preset, Origin, SQL                     string
	EventNo                                 string `json:"event_no"`
	Event                                   event
	Events                                  []event
	FirstID                                 *int64 `json:"first_id,string"`
	DeclinesLock                            bool   `json:"declines_lock"`
	AggregateType                           string `json:"aggregate_type"`
	DelayMs                                 int64  `json:"delay_ms"`
	NotBeforeMs                             *int64 `json:"not_before_ms"`
	Serializable                            bool
	Count                                   int
	PerTransaction                          int `json:"per_transaction"`
	webhook
	delivery
}

type answer = map[string]any

type agent struct {
	store     *store.Store
	tx        *store.Tx
	outbox    *waybill.Outbox
	inbox     *waybill.Inbox
	toPrepare bool
	inserts   map[int]string
}

var ctx = context.Background()

func main() {
	var a agent
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	input.UseNumber()
	for {
		var r request
		if err := input.Decode(&r); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		reply, err := a.handle(&r)
		var invalid *waybill.InvalidEventError
		if errors.As(err, &invalid) {
			reply = answer{"invalid": invalid.Field, "message": err.Error()}
		} else if conflict := new(waybill.EventConflictError); errors.As(err, &conflict) {
			reply = answer{"conflict": conflict.Field, "event_no": conflict.EventNo, "message": err.Error()}
		} else if err != nil {
			reply = answer{"error": err.Error()}
		}
		if err := output.Encode(reply); err != nil {
			log.Fatal(err)
		}
	}
}

func (a *agent) handle(r *request) (answer, error) {
	writes := strings.HasPrefix(r.Op, "append") || r.Op == "consume_once" || r.Op == "cancel" || r.Op == "reschedule"
	if a.tx == nil && writes && a.store.Native != nil {
		return answer{"cannot_tell": true}, nil // waybill.Pgx does not compile with a connection.
	}
	switch r.Op {
	case "drivers":
		drivers := answer{}
		for kind, names := range store.Drivers {
			drivers[kind] = names
		}
		return drivers, nil
	case "connect":
		return answer{}, a.connect(r.Driver, r.URL)
	case "create_schema":
		if r.Preset != "" {
			return answer{}, a.store.Dialect.CreateProductionTables(ctx, a.executor())
		}
		return answer{}, a.store.Dialect.CreateTables(ctx, a.executor())
	case "begin":
		return answer{}, a.begin(r.Serializable)
	case "commit", "rollback":
		return answer{}, a.end(r.Op == "commit")
	case "append":
		return a.append(r, []event{r.Event})
	case "append_all":
		return a.append(r, r.Events)
	case "cancel", "reschedule":
		result, err := a.change(r)
		return answer{"result": result}, err
	case "sql":
		_, err := a.executor().ExecContext(ctx, r.SQL)
		return answer{}, err
	case "consume_once":
		event := waybill.ReceivedEvent{No: broken(r.EventNo), Origin: r.Origin}
		isNew, err := a.inbox.ConsumeEventOnce(ctx, a.executor(), broken(r.Consumer), event)
		return answer{"result": isNew}, err
	case "events":
		return a.events()
	case "receive":
		return r.receive()
	case "deliver":
		return r.deliver()
	case "time":
		return a.measure(r)
	}
	return nil, fmt.Errorf("unknown op %q", r.Op)
}

func (a *agent) change(r *request) (waybill.ChangeResult, error) {
	if r.Op == "cancel" {
		return a.outbox.Cancel(ctx, a.executor(), r.EventNo)
	}
	if r.NotBeforeMs != nil {
		return a.outbox.Reschedule(ctx, a.executor(), r.EventNo, time.UnixMilli(*r.NotBeforeMs))
	}
	return a.outbox.RescheduleIn(ctx, a.executor(), r.EventNo, time.Duration(r.DelayMs)*time.Millisecond)
}

func (a *agent) append(r *request, events []event) (answer, error) {
	outbox, options, natives := a.outbox, waybill.Options{}, make([]waybill.Event, len(events))
	for i := range events {
		var ok bool
		if natives[i], ok = events[i].native(); !ok {
			return answer{"cannot_tell": true}, nil
		}
		if events[i].No == nil {
			options.NewNo = waybill.UUIDv7
		}
	}
	if r.FirstID != nil {
		options.NewID = func() int64 { *r.FirstID++; return *r.FirstID - 1 }
	}
	options.DisableLockAggregates = r.DeclinesLock
	if options.NewNo != nil || options.NewID != nil || r.DeclinesLock {
		outbox = waybill.NewOutbox(a.store.Dialect, options)
	}
	if r.Op == "append" {
		result, err := outbox.Append(ctx, a.executor(), natives[0])
		return answerOf(result), err
	}
	results, err := outbox.AppendAll(ctx, a.executor(), natives)
	listed := []answer{}
	for _, result := range results {
		listed = append(listed, answerOf(result))
	}
	return answer{"result": listed}, err
}

func answerOf(r waybill.Result) answer {
	return answer{"result": r.Status, "event_no": r.No}
}

func (a *agent) connect(driver, url string) (err error) {
	if a.store != nil {
		a.store.Close()
	}
	*a = agent{toPrepare: strings.Contains(driver, "prepared"), inserts: map[int]string{}}
	opened, err := store.Open(ctx, driver, url)
	if err == nil {
		a.store, a.inbox = opened, waybill.NewInbox(opened.Dialect)
		a.outbox = waybill.NewOutbox(opened.Dialect, waybill.Options{})
	}
	return err
}

func (a *agent) begin(serializable bool) (err error) {
	// Preparing needs the tables, which may be created after the connection.
	if a.toPrepare {
		if prepared, err := a.outbox.Prepare(ctx, a.store.DB); err == nil {
			a.outbox, a.toPrepare = prepared, false
		} else if !errors.Is(err, waybill.ErrNoTables) {
			return err
		}
	}
	level := sql.LevelDefault
	if serializable {
		level = sql.LevelSerializable
	}
	a.tx, err = a.store.BeginAt(ctx, level)
	return err
}

func (a *agent) end(commit bool) error {
	tx := a.tx
	if a.tx = nil; commit {
		return tx.Commit()
	}
	return tx.Rollback()
}

func (a *agent) executor() waybill.Executor {
	if a.tx == nil {
		return a.store.DB
	}
	return a.tx.Executor
}

func (a *agent) events() (answer, error) {
	events, err := a.outbox.Events(ctx, a.executor())
	listed := []answer{}
	for _, event := range events {
		one := answer{"event_no": event.No, "event_payload": string(event.Payload), "not_before_ms": nil}
		if !event.NotBefore.IsZero() {
			one["not_before_ms"] = event.NotBefore.UnixMilli()
		}
		listed = append(listed, one)
	}
	return answer{"result": listed}, err
}
