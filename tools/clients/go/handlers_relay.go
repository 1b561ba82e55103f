package waybill

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"waybill/internal/program"
)

const (
	quotedErrors   = 10
	lastOutputWait = time.Second
)

// relayProcess is one process of `waybill relay --handlers`. It is safe for concurrent use.
type relayProcess struct {
	launch  *launch
	command *exec.Cmd
	alive   context.Context // ends with the process, and is the parent of the handlers' contexts
	ended   chan struct{}   // closed when the process has ended and its output is read

	// These are valid once ended is closed.
	readyAt    time.Time
	lastErrors []string

	// inputMutex also guards the calls, so that a call's "progress" never follows its "done".
	inputMutex sync.Mutex
	input      io.Writer
	calls      map[uint64]*handlerCall

	// statusMutex is never held during a write, which a relay that hangs could block.
	statusMutex sync.Mutex
	answered    chan struct{} // nil unless a question is open
	lastStatus  HandlersStatus
}

func startRelay(l *launch, onReady func(*relayProcess)) (*relayProcess, error) {
	arguments := append([]string{"relay", "--handlers", "--log-format", "json"}, l.RelayArguments...)
	command := exec.Command(l.Program, arguments...)
	command.Dir, command.Env = l.directory, l.environment
	input, outputs, err := startWithPipes(command)
	if err != nil {
		return nil, program.CannotStart(l.Program, err)
	}
	alive, interruptCalls := context.WithCancel(context.WithValue(context.Background(), launchKey{}, l))
	r := &relayProcess{
		launch: l, command: command, alive: alive, ended: make(chan struct{}),
		input: input, calls: map[uint64]*handlerCall{},
	}
	// The lock makes "start" the first message, and the caller need not wait until the relay reads it.
	r.inputMutex.Lock()
	go func() { defer r.inputMutex.Unlock(); r.write(l.start) }()
	var readers sync.WaitGroup
	readers.Add(2)
	go func() { defer readers.Done(); r.readMessages(outputs[0], onReady) }()
	go func() { defer readers.Done(); r.readLog(outputs[1]) }()
	go func() {
		_ = command.Wait() // ProcessState has the result.
		interruptCalls()
		// The child of a wrapper script may keep the pipes open.
		timer := time.AfterFunc(lastOutputWait, func() { closeAll(outputs) })
		readers.Wait()
		timer.Stop()
		closeAll(outputs)
		close(r.ended)
	}()
	return r, nil
}

// startWithPipes makes the pipes of standard output and error itself, because Wait closes those of os/exec unread.
func startWithPipes(command *exec.Cmd) (input io.Writer, outputs []*os.File, err error) {
	for _, stream := range []*io.Writer{&command.Stdout, &command.Stderr} {
		ours, theirs, err := os.Pipe()
		if err != nil {
			closeAll(outputs)
			return nil, nil, err
		}
		defer theirs.Close()
		outputs, *stream = append(outputs, ours), theirs
	}
	if input, err = command.StdinPipe(); err == nil {
		err = command.Start()
	}
	if err != nil {
		closeAll(outputs)
	}
	return input, outputs, err
}

func closeAll(files []*os.File) {
	for _, file := range files {
		file.Close()
	}
}

// write needs inputMutex. It fails only for a relay that has died, and the exit tells more about that.
func (r *relayProcess) write(line []byte) { _, _ = r.input.Write(line) }

func (r *relayProcess) send(kind string) {
	r.inputMutex.Lock()
	defer r.inputMutex.Unlock()
	r.write(lineOf(bareMessage{kind}))
}

func (r *relayProcess) readLog(pipe io.Reader) {
	for lines := bufio.NewReader(pipe); ; {
		line, _ := lines.ReadBytes('\n')
		if len(line) == 0 {
			return
		}
		var entry struct{ Level, Message string }
		if json.Unmarshal(line, &entry) != nil || entry.Message == "" {
			entry.Level, entry.Message = "error", strings.TrimSpace(string(line))
		}
		switch entry.Level {
		case "debug":
			r.launch.Logger.Debug(entry.Message)
		case "info":
			r.launch.Logger.Info(entry.Message)
		case "warning":
			r.launch.Logger.Warn(entry.Message)
		default:
			r.launch.Logger.Error(entry.Message)
			if r.lastErrors = append(r.lastErrors, entry.Message); len(r.lastErrors) > quotedErrors {
				r.lastErrors = r.lastErrors[1:]
			}
		}
	}
}

func (r *relayProcess) readMessages(pipe io.Reader, onReady func(*relayProcess)) {
	for output := bufio.NewReaderSize(pipe, 64<<10); ; {
		m, err := readMessage(output)
		if err == errProtocol {
			r.launch.Logger.Error(err.Error())
			_ = r.command.Process.Kill()
		}
		if err != nil {
			return
		}
		switch m.Kind {
		case "ready":
			r.readyAt = time.Now()
			onReady(r)
		case "call":
			r.beginCall(m)
		case "trim":
			r.answerFor(m.Call, (*handlerCall).trim)
		case "cancel":
			r.answerFor(m.Call, (*handlerCall).cancel)
		case "status":
			r.takeStatus(m)
		}
	}
}

func (r *relayProcess) beginCall(m *relayMessage) {
	ctx, interrupt := context.WithCancel(r.alive)
	call := &handlerCall{relayMessage: m, launch: r.launch, interrupt: interrupt}
	r.inputMutex.Lock()
	r.calls[m.Call] = call
	r.inputMutex.Unlock()
	go call.run(ctx, func(done callAnswer) {
		r.inputMutex.Lock()
		defer r.inputMutex.Unlock()
		delete(r.calls, m.Call)
		r.write(lineOf(done))
	})
}

// answerFor does nothing for a call that is done.
func (r *relayProcess) answerFor(number uint64, obey func(*handlerCall) callAnswer) {
	r.inputMutex.Lock()
	defer r.inputMutex.Unlock()
	if call := r.calls[number]; call != nil {
		r.write(lineOf(obey(call)))
	}
}

func (r *relayProcess) takeStatus(m *relayMessage) {
	r.statusMutex.Lock()
	defer r.statusMutex.Unlock()
	r.lastStatus = HandlersStatus{
		State: m.State, Summary: m.Summary, Delivered: m.Delivered, Retried: m.Retried, Rejected: m.Rejected,
		HasFigures: m.State != stateUnknown, Backlog: m.Backlog, Dead: m.Dead,
		Oldest: time.Duration(m.OldestSeconds * float64(time.Second)), Ready: m.Ready,
	}
	if r.answered != nil {
		close(r.answered)
		r.answered = nil
	}
}

// status lets its callers share one question, so that none pile up in front of a relay that hangs.
func (r *relayProcess) status(ctx context.Context) (status HandlersStatus) {
	r.statusMutex.Lock()
	if r.answered == nil {
		r.answered = make(chan struct{})
		go r.send("status")
	}
	answered := r.answered
	status.Delivered, status.Retried, status.Rejected = r.lastStatus.Delivered, r.lastStatus.Retried, r.lastStatus.Rejected
	r.statusMutex.Unlock()
	select {
	case <-answered:
		r.statusMutex.Lock()
		defer r.statusMutex.Unlock()
		return r.lastStatus
	case <-r.alive.Done():
		status.State, status.Summary = stateCritical, "the relay has ended"
	case <-ctx.Done():
		status.State, status.Summary = stateUnknown, "the relay did not answer in time"
	}
	return status
}

// wait returns how the process ended. It stops the process once stopping is closed.
func (r *relayProcess) wait(stopping <-chan struct{}) error {
	select {
	case <-r.ended:
	case <-stopping:
		go r.send("stop")
		timer := time.NewTimer(r.launch.StopTimeout)
		defer timer.Stop()
		select {
		case <-r.alive.Done():
		case <-timer.C:
			_ = r.command.Process.Kill()
			r.launch.Logger.Warn(fmt.Sprint("killed the relay, which did not stop in ", r.launch.StopTimeout))
		}
		<-r.ended
	}
	if (r.readyAt.IsZero() || r.launch.outcomes != nil) && r.lastErrors != nil {
		return fmt.Errorf("waybill relay ended with %v: %s", r.command.ProcessState, strings.Join(r.lastErrors, "; "))
	}
	return fmt.Errorf("waybill relay ended with %v", r.command.ProcessState)
}
