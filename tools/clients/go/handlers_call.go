package waybill

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// handlerCall runs the handlers for the events of one call. Other goroutines may call only trim and cancel.
type handlerCall struct {
	*relayMessage
	launch      *launch
	interrupt   context.CancelFunc
	handled     atomic.Int64
	isTrimmed   atomic.Bool
	isCancelled atomic.Bool
}

// trim sets its flag before it reads the count, so only the event after the handled ones may still run.
func (c *handlerCall) trim() callAnswer {
	c.isTrimmed.Store(true)
	return c.answer("progress")
}

// cancel returns the progress from before the interruption, so that it names the event that was running.
func (c *handlerCall) cancel() callAnswer {
	defer c.interrupt()
	c.isCancelled.Store(true)
	return c.answer("progress")
}

func (c *handlerCall) answer(kind string) callAnswer {
	return callAnswer{Kind: kind, Call: c.Call, Handled: c.handled.Load()}
}

// run passes its result to a function, because after runtime.Goexit in a handler it cannot return.
func (c *handlerCall) run(ctx context.Context, finish func(callAnswer)) {
	var done callAnswer
	defer func() {
		// The value is nil after Goexit, and before Go 1.21 also after panic(nil).
		if value := recover(); done.Kind == "" {
			err := fmt.Errorf("panic: %v", value)
			done = c.failed("retry", err, err.Error()+"\n"+string(debug.Stack()))
		}
		c.interrupt()
		finish(done)
	}()
	err := c.handleAll(ctx)
	if err == nil {
		done = c.answer("done")
		return
	}
	failure := "retry"
	switch {
	case errors.Is(err, ErrRejected):
		failure = "reject"
	case errors.Is(err, ErrRetryLater):
		failure = "later"
	case errors.Is(err, ErrDependencyDown):
		failure = "down"
	}
	// Errors that carry a stack trace print it for %+v.
	done = c.failed(failure, err, fmt.Sprintf("%+v", err))
	var wait waitError
	if errors.As(err, &wait) {
		done.AfterMs = wait.after.Milliseconds()
	}
}

func (c *handlerCall) handleAll(ctx context.Context) error {
	begin, slice := time.Now(), time.Duration(c.SliceMs*float64(time.Millisecond))
	for i := range c.Events {
		if c.isCancelled.Load() || ctx.Err() != nil || i > 0 && (c.isTrimmed.Load() || time.Since(begin) >= slice) {
			break
		}
		if err := c.handle(ctx, &c.Events[i]); err != nil {
			return err
		}
		c.handled.Add(1)
		c.launch.outcomes.succeed(&c.Events[i].HandlerEvent)
	}
	return nil
}

func (c *handlerCall) handle(ctx context.Context, event *calledEvent) error {
	handlers := c.launch.byType[event.Type]
	if handlers == nil {
		handlers = c.launch.byType["*"]
	}
	if handlers == nil {
		return fmt.Errorf("the type '%s' has no handler", event.Type)
	}
	if c.launch.Trace != nil && event.traceParent != "" {
		ctx = c.launch.Trace(ctx, Carrier{traceParent: event.traceParent, traceState: event.Attributes()[traceState]})
	}
	var rejection error
	for _, handler := range handlers {
		err := handler(ctx, event.HandlerEvent)
		if err != nil && !errors.Is(err, ErrRejected) {
			return err
		}
		// No retry follows a rejection, so the other handlers would never get the event.
		if rejection == nil {
			rejection = err
		}
	}
	return rejection
}

func (c *handlerCall) failed(failure string, err error, details string) callAnswer {
	done := c.answer("done")
	done.Failure, done.Reason = failure, fmt.Sprintf("%.1000s", fmt.Sprint(err))
	if failure == "later" {
		return done // Nothing has gone wrong, so it is no warning.
	}
	event := &c.Events[done.Handled]
	c.launch.outcomes.fail(event.No, err)
	c.launch.Logger.Warn(fmt.Sprintf("event %q: the handler failed in attempt %d: %s", event.No, event.Attempt, details))
	return done
}
