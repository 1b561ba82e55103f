package main

import (
	"errors"
	"time"

	"waybill"
	"waybill/waybilltest"
)

type webhook struct {
	Headers    map[string]string
	Body       []byte `json:"body_base64"`
	Secrets    []string
	Now        int64
	Tolerance  int64
	Unverified bool
}

func (w *webhook) receive() (answer, error) {
	header := map[string][]string{}
	for name, value := range w.Headers {
		header[name] = []string{value}
	}
	events, err := waybill.Receive(header, w.Body, waybill.ReceiveOptions{
		Secrets: w.Secrets, Tolerance: time.Duration(w.Tolerance) * time.Second, Unverified: w.Unverified,
		Now: func() time.Time { return time.Unix(w.Now, 0) },
	})
	if refused := new(waybill.RefusedError); errors.As(err, &refused) {
		return answer{"refused": refused.Reason, "status": refused.Status(), "message": err.Error()}, nil
	}
	return list(events), err
}

type delivery struct {
	Store, Program string
	TimeoutMs      int64 `json:"timeout_ms"`
}

func (d *delivery) deliver() (answer, error) {
	options := waybilltest.Options{Program: d.Program, Timeout: time.Duration(d.TimeoutMs) * time.Millisecond}
	events, err := waybilltest.Deliver(ctx, d.Store, options)
	return list(events), err
}

func list(events []waybill.ReceivedEvent) answer {
	listed := []answer{}
	for _, e := range events {
		listed = append(listed, answer{
			"event_no": e.No, "event_type": e.Type, "event_source": e.Source, "aggregate_type": e.AggregateType,
			"aggregate_id": e.AggregateID, "topic": e.Topic, "content_type": e.ContentType,
			"body_base64": append([]byte{}, e.Body...), "attributes": e.Attributes, "origin": e.Origin,
		})
	}
	return answer{"result": listed}
}
