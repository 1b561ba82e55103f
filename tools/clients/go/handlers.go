package waybill

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Handlers calls functions of this process for the events of one table. It runs the real relay as a child process.
// Get one from [NewHandlers]; it is safe for concurrent use.
type Handlers struct {
	options HandlersOptions

	mutex      sync.Mutex
	registered []registration
	latest     *supervisor // nil before the first start
}

type registration struct {
	eventType string
	inbox     string // empty for a handler without one
	handle    Handler
	fault     error
}

// NewHandlers returns an empty set of handlers. [Handlers.Start] reports any fault of the options.
func NewHandlers(options HandlersOptions) *Handlers { return &Handlers{options: options} }

// Handle adds a handler. The type "*" stands for all types that have no handler of their own. The handlers of one type
// run in the order in which they were added. Handle panics between the start and the stop.
func (h *Handlers) Handle(eventType string, handler Handler) {
	h.register(registration{eventType: eventType, handle: handler})
}

// HandleOnce is [Handlers.Handle] for the result of [WithInbox] or [WithPgxInbox].
func (h *Handlers) HandleOnce(eventType string, handler InboxHandler) {
	h.register(registration{eventType, handler.name, handler.handle, handler.fault})
}

func (h *Handlers) register(r registration) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	if h.latest.isRunning() {
		panic("waybill: add handlers before Start")
	}
	h.registered = append(h.registered, r)
}

// Start starts the relay, and returns when it is ready or [Handlers.Stop] has ended it. From then on, a relay that dies
// is replaced. The context limits only the start: if it ends first, the relay is told to stop.
//
// Start returns an error if the program is missing, or ends before it is ready. It may then be called again.
func (h *Handlers) Start(ctx context.Context) error {
	s, err := h.supervise()
	if err != nil {
		return err
	}
	select {
	case <-s.ready:
		return nil
	case <-s.finished:
		return s.failure
	case <-ctx.Done():
		s.stop()
		return ctx.Err()
	}
}

// Run starts the relay, and stops it when the context ends. It returns nil after a stop, or the error of the start.
func (h *Handlers) Run(ctx context.Context) error {
	s, err := h.supervise()
	if err != nil {
		return err
	}
	select {
	case <-s.finished:
	case <-ctx.Done():
		s.stop()
		<-s.finished
	}
	return s.failure
}

// Stop lets the running handlers finish, and waits until the relay has ended. It may be called at any time. If the
// context ends first, Stop returns its error, and the stop goes on. With a handler's context Stop does not wait,
// because that handler would wait for itself.
func (h *Handlers) Stop(ctx context.Context) error {
	s := h.current()
	if !s.isRunning() {
		return nil
	}
	if s.stop(); ctx.Value(launchKey{}) == s.launch {
		return nil
	}
	select {
	case <-s.finished:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// HandlersStatus tells whether events arrive, and whether this instance can work.
type HandlersStatus struct {
	// State is "ok", "warning" or "critical", as from `waybill check`. It is also "critical" while no relay runs, and
	// "unknown" if the relay cannot tell in time. Summary is one line that says why.
	State, Summary string
	// HasFigures tells whether Backlog, Dead and Oldest, the age of the oldest waiting event, are known.
	HasFigures    bool
	Backlog, Dead int64
	Oldest        time.Duration
	// These are the counts since the current relay started, as it last reported them.
	Delivered, Retried, Rejected int64
	// Restarts is the number of relays that have ended unasked since the start.
	Restarts int
	// Ready tells whether this instance's relay runs and can use its store. A probe should go by it alone, because
	// all instances share the events that State describes.
	Ready bool
}

// Status asks the relay. It waits until the context's deadline, or for 5 seconds if there is none.
func (h *Handlers) Status(ctx context.Context) HandlersStatus {
	s := h.current()
	if s == nil {
		return HandlersStatus{State: stateCritical, Summary: "the handlers have not been started"}
	}
	if _, isLimited := ctx.Deadline(); isLimited {
		return s.status(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return s.status(ctx)
}

func (h *Handlers) current() *supervisor {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	return h.latest
}

// prepare needs the mutex.
func (h *Handlers) prepare(options HandlersOptions, outcomes *drainOutcomes) (*launch, error) {
	if h.latest.isRunning() {
		return nil, errors.New("waybill: the handlers are running already")
	}
	byType, err := groupByType(h.registered)
	if err != nil {
		return nil, err
	}
	inboxes, err := inboxNames(h.registered)
	if err != nil {
		return nil, err
	}
	return newLaunch(options, byType, inboxes, outcomes)
}

func (h *Handlers) supervise() (*supervisor, error) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	l, err := h.prepare(h.options, nil)
	if err != nil {
		return nil, err
	}
	h.latest = startSupervisor(l)
	return h.latest, nil
}

func groupByType(registered []registration) (map[string][]Handler, error) {
	if len(registered) == 0 {
		return nil, errors.New("waybill: there is no handler; add one with Handle")
	}
	byType := map[string][]Handler{}
	for _, r := range registered {
		if r.fault != nil {
			return nil, fmt.Errorf("waybill: the handler of '%s': %w", r.eventType, r.fault)
		}
		if r.eventType == "" || r.handle == nil {
			return nil, errors.New("waybill: a handler needs an event type and a function")
		}
		byType[r.eventType] = append(byType[r.eventType], r.handle)
	}
	return byType, nil
}
