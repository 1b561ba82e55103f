//go:build go1.21

package waybilltests

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	"github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"waybill"
)

var secret = "whsec_" + base64.StdEncoding.EncodeToString(make([]byte, 32))

// The vectors and a real relay are in receiving_test.py. Here the sender is made of the standards' own libraries.
func TestReceivingFromTheSDKs(t *testing.T) {
	sent := event.New()
	sent.SetID("E1")
	sent.SetSource("/shop")
	sent.SetType("ORDER_PAID")
	sent.SetExtension("attempt", 3)
	check(t, sent.SetData("application/json", map[string]int64{"id": 1<<53 + 1}))
	for _, request := range []*http.Request{
		must(cehttp.NewHTTPRequestFromEvent(ctx, "/", sent)),
		must(cehttp.NewHTTPRequestFromEvent(binding.WithForceStructured(ctx), "/", sent)),
		must(cehttp.NewHTTPRequestFromEvents(ctx, "/", []event.Event{sent})),
	} {
		body, now := must(io.ReadAll(request.Body)), time.Now()
		request.Header.Set("webhook-id", "E1")
		request.Header.Set("webhook-timestamp", strconv.FormatInt(now.Unix(), 10))
		request.Header.Set("webhook-signature", must(must(standardwebhooks.NewWebhook(secret)).Sign("E1", now, body)))
		options := waybill.ReceiveOptions{Secrets: []string{secret}}

		received := must(waybill.Receive(request.Header, body, options))[0]
		var payload struct{ ID int64 }
		check(t, received.Decode(&payload))
		equal(t, []any{received.No, received.Type, received.Source, received.Attributes["attempt"], payload.ID},
			[]any{"E1", "ORDER_PAID", "/shop", "3", int64(1<<53 + 1)})

		var refused *waybill.RefusedError
		_, err := waybill.Receive(request.Header, append(body, ' '), options)
		equal(t, errors.As(err, &refused) && refused.Reason == waybill.BadSignature, true)
	}
}

// The handler makes the calls that docs/start/go.md names. That page warns of what binary mode does to the id.
func TestTheSDKsReceiveFromARelay(t *testing.T) {
	for mode, wanted := range map[string]string{"structured": "paid 1", "binary": "paid%201"} {
		s, folder, ids := newSQLite(t), t.TempDir(), make(chan string, 10)
		tx := begin(t, s)
		must(waybill.NewOutbox(s.Dialect, waybill.Options{}).Append(ctx, tx.Executor, paid("paid 1")))
		check(t, tx.Commit())
		server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body := must(io.ReadAll(r.Body))
			r.Body = io.NopCloser(bytes.NewReader(body))
			must(0, must(standardwebhooks.NewWebhook(secret)).Verify(body, r.Header))
			ids <- must(cehttp.NewEventFromHTTPRequest(r)).ID()
		}))
		check(t, os.WriteFile(filepath.Join(folder, "secret"), []byte(secret), 0o600))
		run(t, folder, variable(t, "WAYBILL_COMMAND"), "relay", "--store", s.URL, "--drain",
			"--to", server.URL+"?sign_secret_file=secret&mode="+mode)
		server.Close()
		close(ids)
		equal(t, <-ids, wanted)
	}
}
