package waybill

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	firstRestartWait   = 100 * time.Millisecond
	longestRestartWait = 10 * time.Second
	steadyAfter        = time.Second
)

// supervisor keeps a relay running from a start to a stop. It is safe for concurrent use.
type supervisor struct {
	launch   *launch
	stop     context.CancelFunc
	ready    chan struct{} // closed when the first relay is ready
	finished chan struct{} // closed when the last relay has ended
	failure  error         // why the start failed; valid once finished is closed

	mutex    sync.Mutex
	serving  *relayProcess // nil while no relay is ready
	trouble  string        // why none is
	restarts int
}

func startSupervisor(l *launch) *supervisor {
	wanted, stop := context.WithCancel(context.Background())
	s := &supervisor{
		launch: l, stop: stop, ready: make(chan struct{}), finished: make(chan struct{}), trouble: "no relay is ready",
	}
	go func() {
		s.failure = s.run(wanted.Done())
		s.mutex.Lock()
		s.serving, s.trouble = nil, "the handlers are not running"
		s.mutex.Unlock()
		close(s.finished)
	}()
	return s
}

func (s *supervisor) run(stopping <-chan struct{}) error {
	for wait := firstRestartWait; ; wait *= 2 {
		relay, err := startRelay(s.launch, s.onReady)
		if err == nil {
			err = relay.wait(stopping)
			if !relay.readyAt.IsZero() && time.Since(relay.readyAt) >= steadyAfter {
				wait = firstRestartWait
			}
		}
		if isClosed(stopping) {
			return nil
		}
		if !isClosed(s.ready) {
			return err
		}
		if wait > longestRestartWait {
			wait = longestRestartWait
		}
		s.mutex.Lock()
		s.serving, s.trouble = nil, err.Error()
		s.restarts++
		s.mutex.Unlock()
		s.launch.Logger.Error(fmt.Sprintf("%v; starting another in %v", err, wait))
		select {
		case <-stopping:
			return nil
		case <-time.After(wait):
		}
	}
}

func (s *supervisor) onReady(relay *relayProcess) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.serving = relay
	if !isClosed(s.ready) {
		close(s.ready)
	}
}

func (s *supervisor) status(ctx context.Context) HandlersStatus {
	s.mutex.Lock()
	relay, restarts, status := s.serving, s.restarts, HandlersStatus{State: stateCritical, Summary: s.trouble}
	s.mutex.Unlock()
	if relay != nil {
		status = relay.status(ctx)
	}
	status.Restarts = restarts
	return status
}

func (s *supervisor) isRunning() bool { return s != nil && !isClosed(s.finished) }

func isClosed(channel <-chan struct{}) bool {
	select {
	case <-channel:
		return true
	default:
		return false
	}
}
