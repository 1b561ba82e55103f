// The service of tests/integration/clients/handlers.md.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"waybill"
	"waybilltests/store"
)

type object = map[string]any

var settings struct {
	Store, Inbox, Mode, Program, Table, Match string
	Types, Arguments                          []string
	Concurrency                               int
	CreateTables                              bool `json:"create_tables"`
	TimeoutMs                                 int  `json:"timeout_ms"`
	DrainMs                                   int  `json:"drain_ms"`
	Second                                    bool
}

// say makes one Write, and an os.File lets those take turns.
func say(line object) { _ = json.NewEncoder(os.Stdout).Encode(line) }

type logger struct{}

func (logger) Debug(string, ...any)           {}
func (logger) Info(message string, _ ...any)  { say(object{"log": message, "level": "info"}) }
func (logger) Warn(message string, _ ...any)  { say(object{"log": message, "level": "warning"}) }
func (logger) Error(message string, _ ...any) { say(object{"log": message, "level": "error"}) }

func nullUnless(isSet bool, value any) any {
	if isSet {
		return value
	}
	return nil
}

func obey(ctx context.Context, e waybill.HandlerEvent) error {
	if settings.Mode == "nothing" {
		return nil
	}
	if settings.Mode == "report" {
		id := trace.SpanContextFromContext(ctx).TraceID()
		say(object{"event": object{
			"no": e.No, "type": e.Type, "source": e.Source, "aggregate_type": e.AggregateType,
			"aggregate_id": e.AggregateID, "topic": nullUnless(e.Topic != "", e.Topic), "content_type": e.ContentType,
			"attempt": e.Attempt, "attributes": e.Attributes(), "body": e.Body, "trace": nullUnless(id.IsValid(), id),
		}})
	}
	var orders struct {
		SleepMs   int `json:"sleep_ms"`
		FailUntil int `json:"fail_until"`
		Crash     any
		Reject    *string
		Later     string
		Down      string
		Until     string
	}
	_ = e.Decode(&orders) // Any other payload gives no orders.
	if orders.SleepMs > 0 {
		select {
		case <-time.After(time.Duration(orders.SleepMs) * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	switch {
	case orders.Crash != nil:
		os.Exit(9)
	case e.Attempt < orders.FailUntil:
		return errors.New("not yet")
	case orders.Reject != nil:
		return fmt.Errorf("%w: %s", waybill.ErrRejected, *orders.Reject)
	case orders.Later != "" && isMissing(orders.Until):
		return fmt.Errorf("%w: still packing", waybill.RetryLater(waitOf(orders.Later)))
	case orders.Down == "0" && isMissing(orders.Until):
		return fmt.Errorf("%w: no mail server", waybill.ErrDependencyDown)
	case orders.Down != "" && isMissing(orders.Until):
		return fmt.Errorf("%w: no mail server", waybill.DependencyDown(waitOf(orders.Down)))
	}
	return nil
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return err != nil
}

func waitOf(seconds string) time.Duration {
	if seconds == "Infinity" {
		return 1<<63 - 1
	}
	wait, _ := time.ParseDuration(seconds + "s") // A Duration can't be NaN, so that becomes 0.
	return wait
}

func withInbox(ctx context.Context) (waybill.InboxHandler, error) {
	const insert = "INSERT INTO handled (event_no, aggregate_id) VALUES "
	s, err := store.Open(ctx, "", settings.Store)
	if err != nil || s.Dialect != waybill.Postgres {
		handle := func(ctx context.Context, tx *sql.Tx, e waybill.HandlerEvent) error {
			if _, err := tx.ExecContext(ctx, insert+"(?, ?)", e.No, e.AggregateID); err != nil {
				return err
			}
			return obey(ctx, e)
		}
		return waybill.WithInbox(settings.Inbox, s.Dialect, s.DB, handle), err
	}
	pool, err := pgxpool.New(ctx, settings.Store)
	return waybill.WithPgxInbox(settings.Inbox, pool, func(ctx context.Context, tx pgx.Tx, e waybill.HandlerEvent) error {
		if _, err := tx.Exec(ctx, insert+"($1, $2)", e.No, e.AggregateID); err != nil {
			return err
		}
		return obey(ctx, e)
	}), err
}

func check(err error) {
	if err != nil {
		say(object{"error": err.Error()})
		os.Exit(1)
	}
}

func answerStatus(handlers *waybill.Handlers) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		s := handlers.Status(context.Background())
		say(object{"status": object{
			"state": s.State, "summary": s.Summary, "delivered": s.Delivered, "restarts": s.Restarts, "ready": s.Ready,
			"backlog": nullUnless(s.HasFigures, s.Backlog), "dead": nullUnless(s.HasFigures, s.Dead),
		}})
	}
}

func second(_ context.Context, e waybill.HandlerEvent) error {
	say(object{"second": e.No})
	return nil
}

func drain(ctx context.Context, handlers *waybill.Handlers) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(settings.DrainMs)*time.Millisecond)
	defer cancel()
	events, err := handlers.Drain(ctx)
	check(err)
	numbers := []string{}
	for _, e := range events {
		numbers = append(numbers, e.No)
	}
	say(object{"drained": numbers})
}

func main() {
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	check(json.Unmarshal([]byte(os.Args[1]), &settings))
	handlers := waybill.NewHandlers(waybill.HandlersOptions{
		Store: settings.Store, Program: settings.Program, Table: settings.Table, Match: settings.Match,
		CreateTables: settings.CreateTables, Concurrency: settings.Concurrency, RelayArguments: settings.Arguments,
		Timeout: time.Duration(settings.TimeoutMs) * time.Millisecond, Logger: logger{},
		Trace: func(ctx context.Context, c waybill.Carrier) context.Context {
			return propagation.TraceContext{}.Extract(ctx, c)
		},
	})
	add := func(eventType string) { handlers.Handle(eventType, obey) }
	if settings.Inbox != "" {
		handler, err := withInbox(ctx)
		check(err)
		add = func(eventType string) { handlers.HandleOnce(eventType, handler) }
	}
	for _, eventType := range settings.Types {
		add(eventType)
		if settings.Second {
			handlers.Handle(eventType, second)
		}
	}
	if settings.DrainMs > 0 {
		drain(ctx, handlers)
		return
	}
	check(handlers.Start(ctx))
	say(object{"ready": true})
	go answerStatus(handlers)
	<-ctx.Done()
	check(handlers.Stop(context.Background()))
}
