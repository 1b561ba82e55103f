package waybill

import (
	"context"
	"errors"
	"log"
	"os"
	"sort"
	"time"

	"waybill/internal/program"
)

// HandlersOptions configure [NewHandlers]. Only Store is required.
type HandlersOptions struct {
	// Store is a store URL, a driver's DSN, or the path of an SQLite file.
	Store string
	// User and Password are the login, for a URL that has none.
	User, Password string
	// Table is the table of the events. It defaults to the outbox.
	Table string
	// Match is a route's pattern. Events that it does not match are left to other relays.
	Match string
	// CreateTables lets the start create missing tables.
	CreateTables bool
	// Concurrency is the most events that are handled at once. It defaults to 4.
	Concurrency int
	// Timeout is how long a handler may take. It defaults to 30 seconds.
	Timeout time.Duration
	// StopTimeout is how long a stop waits before it kills the relay. It defaults to 30 seconds.
	StopTimeout time.Duration
	// StoreOptions are added to the store's URL.
	StoreOptions map[string]string
	// RelayArguments are further arguments of `waybill relay`.
	RelayArguments []string
	// Program is the program to run. It defaults to waybill on the PATH.
	Program string
	// Logger gets the relay's log and the handlers' failures. It defaults to the package log.
	Logger Logger
	// Trace returns the handler's context for an event that has a trace context. With OpenTelemetry, it returns
	// propagation.TraceContext{}.Extract(ctx, carrier).
	Trace func(ctx context.Context, carrier Carrier) context.Context
}

// Logger is the part of *slog.Logger that this package uses. It must be safe for concurrent use.
type Logger interface {
	Debug(message string, args ...any)
	Info(message string, args ...any)
	Warn(message string, args ...any)
	Error(message string, args ...any)
}

type standardLogger struct{}

func (standardLogger) Debug(message string, _ ...any) { log.Print("waybill: debug: ", message) }
func (standardLogger) Info(message string, _ ...any)  { log.Print("waybill: info: ", message) }
func (standardLogger) Warn(message string, _ ...any)  { log.Print("waybill: warning: ", message) }
func (standardLogger) Error(message string, _ ...any) { log.Print("waybill: error: ", message) }

// launch is all that a relay is started with. It is fixed at the first start, so that a restart finds the same store.
type launch struct {
	HandlersOptions // with the defaults filled in
	directory       string
	environment     []string
	start           []byte
	byType          map[string][]Handler
	outcomes        *drainOutcomes // nil unless the relay drains
}

// launchKey marks the context of a handler with its launch.
type launchKey struct{}

func newLaunch(o HandlersOptions, byType map[string][]Handler, inboxes []string,
	outcomes *drainOutcomes) (*launch, error) {
	if o.Store == "" {
		return nil, errors.New("waybill: Store must be a URL or a path")
	}
	if o.Concurrency < 0 || o.Timeout < 0 || o.StopTimeout < 0 {
		return nil, errors.New("waybill: Concurrency, Timeout and StopTimeout must not be negative")
	}
	store, err := program.StoreURL(o.Store, "service")
	if err != nil {
		return nil, err
	}
	start := startMessage{
		Kind: "start", Protocol: 1, Store: store, User: o.User, Password: o.Password, Table: o.Table, Match: o.Match,
		StoreOptions: o.StoreOptions, CreateTables: o.CreateTables, Concurrency: o.Concurrency, Drain: outcomes != nil,
		Inboxes: inboxes,
	}
	if o.Timeout > 0 {
		start.TimeoutMs = (o.Timeout - 1).Milliseconds() + 1 // Rounding down could give 0, which is the default.
	}
	for eventType := range byType {
		start.Types = append(start.Types, eventType)
	}
	sort.Strings(start.Types)
	o.Program = orElse(o.Program, program.Name)
	if o.StopTimeout == 0 {
		o.StopTimeout = 30 * time.Second
	}
	if o.Logger == nil {
		o.Logger = standardLogger{}
	}
	directory, _ := os.Getwd() // Without a name for the directory, the relay inherits it.
	return &launch{o, directory, program.Environment(), lineOf(start), byType, outcomes}, nil
}
