package waybill

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Drain handles the events that are committed and due, one at a time, and returns those that have succeeded. A test
// calls it in place of [Handlers.Start]. It may take until the context's deadline, or 30 seconds if there is none.
//
// The error wraps the first one of a handler other than [RetryLater], or else tells why the relay has failed.
func (h *Handlers) Drain(ctx context.Context) ([]HandlerEvent, error) {
	if _, isLimited := ctx.Deadline(); !isLimited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
	}
	options, outcomes := h.options, &drainOutcomes{}
	options.Concurrency, options.RelayArguments = 1, append([]string{"--drain"}, options.RelayArguments...)
	h.mutex.Lock()
	l, err := h.prepare(options, outcomes)
	h.mutex.Unlock()
	if err != nil {
		return nil, err
	}
	relay, err := startRelay(l, func(*relayProcess) {})
	if err != nil {
		return nil, err
	}
	err = relay.wait(ctx.Done())
	outcomes.mutex.Lock()
	defer outcomes.mutex.Unlock()
	if ctx.Err() != nil {
		err = fmt.Errorf("waybill: the drain did not end in time; commit the test's transaction first, "+
			"since an open one can block the relay: %w", ctx.Err())
	} else if outcomes.failure != nil || relay.command.ProcessState.Success() {
		err = outcomes.failure
	}
	return outcomes.handled, err
}

// drainOutcomes is what a drain tells its test. It is safe for concurrent use, and a nil one records nothing.
type drainOutcomes struct {
	mutex   sync.Mutex
	handled []HandlerEvent
	failure error
}

func (o *drainOutcomes) succeed(event *HandlerEvent) {
	if o == nil {
		return
	}
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.handled = append(o.handled, *event)
}

func (o *drainOutcomes) fail(no string, err error) {
	if o == nil {
		return
	}
	o.mutex.Lock()
	defer o.mutex.Unlock()
	if o.failure == nil {
		o.failure = fmt.Errorf("waybill: event %q: %w", no, err)
	}
}
