package waybilltests

import (
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	"github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"waybill"
)

// The vectors and a real relay are in receiving_test.py. Here the sender is made of the standards' own libraries.
func TestReceivingFromTheSDKs(t *testing.T) {
	secret, sent := "whsec_"+base64.StdEncoding.EncodeToString(make([]byte, 32)), event.New()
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
