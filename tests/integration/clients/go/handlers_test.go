package waybilltests

// These tests cover what is particular to Go's handlers. ../handlers_test.py has what all languages share.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"waybill"
	"waybilltests/store"
)

// notes collects lines from any goroutine, and is a waybill.Logger.
type notes struct {
	mutex sync.Mutex
	text  string
}

func (n *notes) Debug(string, ...any)        {}
func (n *notes) Warn(line string, _ ...any)  { n.Info(line) }
func (n *notes) Error(line string, _ ...any) { n.Info(line) }

func (n *notes) Info(line string, _ ...any) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.text += line + "\n"
}

func (n *notes) String() string {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	return n.text
}

// handling is a set of handlers with quick retries. Its program is a script that notes the relay's process id.
type handling struct {
	*waybill.Handlers
	t       *testing.T
	log     *notes
	program string
}

func newHandling(t *testing.T, s *store.Store, o waybill.HandlersOptions, events ...waybill.Event) handling {
	tx := begin(t, s)
	must(waybill.NewOutbox(s.Dialect, waybill.Options{}).AppendAll(ctx, tx.Executor, events))
	check(t, tx.Commit())
	h := handling{t: t, log: &notes{}, program: filepath.Join(t.TempDir(), "waybill")}
	h.script(fmt.Sprintf(`exec %q "$@"`, variable(t, "WAYBILL_COMMAND")))
	t.Setenv("PATH", filepath.Dir(h.program)+":"+os.Getenv("PATH"))
	o.Store, o.Logger, o.Timeout, o.RelayArguments = s.URL, h.log, time.Hour, []string{"--retry=10ms", "--poll=20ms"}
	h.Handlers = waybill.NewHandlers(o)
	t.Cleanup(func() { check(t, h.Stop(ctx)) })
	return h
}

func (h handling) script(text string) {
	check(h.t, os.WriteFile(h.program, []byte("#!/bin/sh\nprintf $$ >\"$0.pid\"\n"+text), 0o755))
}

func (h handling) signal(signal syscall.Signal) error {
	return syscall.Kill(must(strconv.Atoi(string(must(os.ReadFile(h.program+".pid"))))), signal)
}

func (h handling) until(isDone func(waybill.HandlersStatus) bool) {
	h.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !isDone(h.Status(ctx)); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			h.t.Fatalf("gave up at %+v\n%s", h.Status(ctx), h.log)
		}
	}
}

func (h handling) deliver(count int64) {
	h.t.Helper()
	check(h.t, h.Start(ctx))
	h.until(func(s waybill.HandlersStatus) bool { return s.Delivered == count })
	check(h.t, h.Stop(ctx))
}

func unrelated(numbers ...string) (events []waybill.Event) {
	for i, no := range numbers {
		events = append(events, paid(no))
		events[i].AggregateID = i
	}
	return events
}

func mentions(t *testing.T, found any, wanted string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(found), wanted) {
		t.Errorf("found %v, without %q", found, wanted)
	}
}

func firstColumn(s *store.Store, query string) (texts []string) {
	for rows := must(s.DB.Query(query)); rows.Next(); {
		texts = append(texts, "")
		must(0, rows.Scan(&texts[len(texts)-1]))
	}
	return texts
}

func succeed(context.Context, waybill.HandlerEvent) error { return nil }

func TestHandlersRunInOrderWithTheirTrace(t *testing.T) {
	type key struct{}
	events, own, others := unrelated(`é"],[\`, "E2"), &notes{}, &notes{}
	events[1].Type, events[1].Headers = "OTHER", json.RawMessage(
		`{"traceparent":"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01","tracestate":"a=1"}`)
	trace := func(ctx context.Context, c waybill.Carrier) context.Context {
		return context.WithValue(ctx, key{}, c.Get("traceparent")[:8]+" "+c.Get("tracestate"))
	}
	h := newHandling(t, newSQLite(t), waybill.HandlersOptions{Trace: trace}, events...)
	note := func(to *notes, name string) waybill.Handler {
		return func(ctx context.Context, e waybill.HandlerEvent) error {
			to.Info(fmt.Sprint(name, " ", e.No, " ", ctx.Value(key{})))
			return nil
		}
	}
	h.Handle("*", note(others, "other"))
	h.Handle("ORDER_PAID", note(own, "first"))
	h.Handle("ORDER_PAID", note(own, "second"))
	h.deliver(2)
	equal(t, own.String(), fmt.Sprintf("first %[1]s <nil>\nsecond %[1]s <nil>\n", events[0].No))
	equal(t, others.String(), "other E2 00-4bf92 a=1\n")
}

func TestHandlersMayFailInAnyWay(t *testing.T) {
	failures := map[string]func() error{
		"panic":     func() error { panic("broken \xff") },
		"nil panic": func() error { panic(nil) },
		"exit":      func() error { runtime.Goexit(); return nil },
		"nil error": func() error { return (*os.PathError)(nil) },
		"rejected":  func() error { return fmt.Errorf("billing: %w", fmt.Errorf("%w: no order", waybill.ErrRejected)) },
	}
	for no, fail := range failures {
		fail, s := fail, newSQLite(t)
		h := newHandling(t, s, waybill.HandlersOptions{}, paid(no))
		h.Handle("*", func(_ context.Context, e waybill.HandlerEvent) error {
			if e.Attempt == 1 {
				return fail()
			}
			return nil
		})
		check(t, h.Start(ctx))
		h.until(func(s waybill.HandlersStatus) bool { return s.Rejected == 1 || s.Delivered == 1 && s.Retried == 1 })
		check(t, h.Stop(ctx))
		if no == "rejected" {
			mentions(t, firstColumn(s, "SELECT fail_reason FROM biz_outbox_event WHERE publish_status <> 2"), "no order")
		} else {
			equal(t, firstColumn(s, "SELECT publish_status FROM biz_outbox_event"), []string{"2"})
			mentions(t, h.log, "goroutine ")
		}
	}
}

func TestHandlersMayStopThemselvesAndStartAgain(t *testing.T) {
	s := newSQLite(t)
	h := newHandling(t, s, waybill.HandlersOptions{}, paid("E1"))
	check(t, h.Stop(ctx))
	mentions(t, h.Start(ctx), "no handler")
	h.Handle("*", func(ctx context.Context, _ waybill.HandlerEvent) error { return h.Stop(ctx) })
	check(t, h.Run(ctx))
	equal(t, firstColumn(s, "SELECT publish_status FROM biz_outbox_event"), []string{"2"})
	equal(t, h.Status(ctx).State, "critical")

	ended, cancel := context.WithCancel(ctx)
	cancel()
	check(t, h.Run(ended))
	equal[error](t, h.signal(0), syscall.ESRCH)
	check(t, h.Start(ctx))
	mentions(t, h.Start(ctx), "running already")
}

func TestHandlersAreInterruptedWhenTheirRelayDies(t *testing.T) {
	h := newHandling(t, newSQLite(t), waybill.HandlersOptions{}, paid("E1"))
	h.Handle("*", func(ctx context.Context, _ waybill.HandlerEvent) error {
		h.script("echo broken >&2; exit 3")
		must(0, h.signal(syscall.SIGKILL))
		<-ctx.Done()
		return ctx.Err()
	})
	check(t, h.Start(ctx))
	h.until(func(s waybill.HandlersStatus) bool {
		return s.Restarts > 1 && strings.Contains(h.log.String(), "canceled")
	})
	mentions(t, h.Status(ctx), "critical waybill relay ended with exit status 3: broken")
	check(t, h.Stop(ctx))
	t.Setenv("PATH", t.TempDir())
	equal(t, errors.Is(h.Start(ctx), exec.ErrNotFound), true)
}

func TestHandlersDoNotWaitForARelayThatHangs(t *testing.T) {
	h := newHandling(t, newSQLite(t), waybill.HandlersOptions{StopTimeout: time.Millisecond})
	h.script(`echo '{"kind":"later","events":[1],"call":""}'; echo '{"kind":"ready"}'; exec sleep 600`)
	h.Handle("*", succeed)
	check(t, h.Start(ctx))
	brief, cancel := context.WithTimeout(ctx, time.Millisecond)
	defer cancel()
	equal(t, h.Status(brief).State, "unknown")
	check(t, h.Stop(ctx))
	equal[error](t, h.signal(0), syscall.ESRCH)

	h.script(`echo '{"kind":"call","bytes":0,"events":[["","","","","",null,"",1,null,2,2]]}'; exec sleep 600`)
	mentions(t, h.Start(ctx), "killed")
	mentions(t, h.log, "does not follow the protocol")
}
