// Package waybilltest runs the program waybill once over a test's database. tools/clients/README.md has the steps.
package waybilltest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"waybill"
	"waybill/internal/program"
)

// Options configure [Deliver].
type Options struct {
	// Program is the program to run. It defaults to waybill on the PATH.
	Program string
	// Timeout is how long the program may take. It defaults to 30 seconds.
	Timeout time.Duration
}

var structured = map[string][]string{"Content-Type": {"application/cloudevents+json"}}

// Deliver delivers the events that are committed and due, and returns them in order. A later call does not repeat
// them. The store is a store URL, or the path of an SQLite file. No configuration is read, so no event goes anywhere
// else.
//
// Deliver returns an error if the program is missing, fails, or does not end in time.
func Deliver(ctx context.Context, store string, options Options) ([]waybill.ReceivedEvent, error) {
	store, err := program.StoreURL(store, "test")
	if err != nil {
		return nil, err
	}
	if options.Timeout < 0 {
		return nil, errors.New("waybill: the timeout must not be negative")
	}
	if options.Timeout == 0 {
		options.Timeout = 30 * time.Second
	}
	if options.Program == "" {
		options.Program = program.Name
	}
	output, err := run(ctx, store, options)
	if err != nil {
		return nil, err
	}
	var events []waybill.ReceivedEvent
	for _, line := range bytes.FieldsFunc(output, func(r rune) bool { return r == '\n' }) {
		received, err := waybill.Receive(structured, line, waybill.ReceiveOptions{Unverified: true})
		if err != nil {
			return nil, err
		}
		events = append(events, received...)
	}
	return events, nil
}

func run(ctx context.Context, store string, options Options) ([]byte, error) {
	// With pipes, Wait would outlast the timeout for as long as a child of a wrapper script keeps them open.
	var files [2]*os.File
	for i := range files {
		file, err := os.CreateTemp("", "waybill-deliver.")
		if err != nil {
			return nil, err
		}
		defer os.Remove(file.Name())
		defer file.Close()
		files[i] = file
	}
	limited, cancel := context.WithTimeout(ctx, options.Timeout)
	defer cancel()
	command := exec.CommandContext(limited, options.Program,
		"relay", "--to", "stdout:", "--drain", "--quiet")
	// On the command line, ps would show a password.
	command.Env = append(program.Environment(), "WAYBILL_STORE="+store)
	command.Stdout, command.Stderr = files[0], files[1]
	err := command.Run()
	if err == nil {
		return os.ReadFile(files[0].Name())
	}
	log, _ := os.ReadFile(files[1].Name())
	said := strings.TrimRight("\n"+string(log), "\n")
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("waybill relay was stopped: %w%s", ctx.Err(), said)
	case limited.Err() != nil:
		return nil, fmt.Errorf("waybill relay did not end within %d ms; commit the test's transaction first, "+
			"since an open one can block it%s", options.Timeout.Milliseconds(), said)
	case command.Process == nil:
		return nil, program.CannotStart(options.Program, err)
	}
	return nil, fmt.Errorf("waybill relay failed with status %d%s", command.ProcessState.ExitCode(), said)
}
