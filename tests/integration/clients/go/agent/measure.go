package main

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"waybill"
)

type payment struct {
	Order    int      `json:"order"`
	Cents    int      `json:"cents"`
	Customer string   `json:"customer"`
	Items    []string `json:"items"`
	Note     string   `json:"note"`
}

var sample = payment{0, 5990, "Ada Lovelace", []string{"book", "pen", "ink"}, strings.Repeat("leave at the door ", 6)}

const plainColumns = 8

func (a *agent) measure(r *request) (answer, error) {
	declining := waybill.NewOutbox(a.store.Dialect, waybill.Options{DisableLockAggregates: true})
	size := 1
	write := func(prefix string, first, count int) error {
		if r.DeclinesLock {
			return a.appendPayments(declining, r, first, count)
		}
		return a.appendPayments(a.outbox, r, first, count)
	}
	if strings.HasPrefix(r.What, "insert") {
		write = a.insertPayments
	}
	if strings.HasSuffix(r.What, "_all") {
		size = r.PerTransaction
	}
	start := time.Now()
	for done := 0; done < r.Count; {
		if err := a.begin(false); err != nil {
			return nil, err
		}
		for end := done + r.PerTransaction; done < end && done < r.Count; done += size {
			if err := write(r.Prefix, done, size); err != nil {
				return nil, err
			}
		}
		if err := a.end(true); err != nil {
			return nil, err
		}
	}
	return answer{"seconds": time.Since(start).Seconds()}, nil
}

func paymentOf(order int) payment {
	paid := sample
	paid.Order = order
	return paid
}

func (a *agent) appendPayments(outbox *waybill.Outbox, r *request, first, count int) error {
	kind := r.AggregateType
	if kind == "" {
		kind = "ORDER"
	}
	events := make([]waybill.Event, count)
	for i := range events {
		events[i] = waybill.Event{
			No: r.Prefix + strconv.Itoa(first+i), AggregateType: kind, AggregateID: first + i, Type: "ORDER_PAID",
			Source: "shop", Topic: "order.paid", Payload: paymentOf(first + i),
		}
	}
	_, err := outbox.AppendAll(ctx, a.tx.Executor, events)
	return err
}

// insertPayments prepares nothing itself, as is usual in Go. Only pgx keeps statements of its own accord.
func (a *agent) insertPayments(prefix string, first, count int) error {
	values := make([]any, 0, plainColumns*count)
	for order := first; order < first+count; order++ {
		payload, err := json.Marshal(paymentOf(order))
		if err != nil {
			return err
		}
		id := strconv.Itoa(order)
		values = append(values, prefix+id, "ORDER", id, "ORDER_PAID", "shop", "MQ", "order.paid", string(payload))
	}
	_, err := a.tx.Executor.ExecContext(ctx, a.plainInsert(count), values...)
	return err
}

// plainInsert builds each text once, so that the bare INSERT is measured at its best.
func (a *agent) plainInsert(count int) string {
	if a.inserts[count] == "" {
		rows, marks := make([]string, count), make([]string, plainColumns)
		for i := range rows {
			for j := range marks {
				if marks[j] = "?"; a.store.Dialect == waybill.Postgres {
					marks[j] = "$" + strconv.Itoa(i*plainColumns+j+1)
				}
			}
			rows[i] = "(" + strings.Join(marks, ", ") + ")"
		}
		a.inserts[count] = "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, " +
			"event_source, publish_channel, topic, event_payload) VALUES " + strings.Join(rows, ", ")
	}
	return a.inserts[count]
}
