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

const plainInsert = "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, " +
	"publish_channel, topic, event_payload) VALUES "

func (a *agent) measure(r *request) (answer, error) {
	write := a.appendOne
	if r.What == "insert" {
		write = a.insertOne
	}
	start := time.Now()
	for done := 0; done < r.Count; {
		if err := a.begin(); err != nil {
			return nil, err
		}
		for end := done + r.PerTransaction; done < end && done < r.Count; done++ {
			paid := sample
			paid.Order = done
			if err := write(r.Prefix+strconv.Itoa(done), paid); err != nil {
				return nil, err
			}
		}
		if err := a.end(true); err != nil {
			return nil, err
		}
	}
	return answer{"seconds": time.Since(start).Seconds()}, nil
}

func (a *agent) appendOne(no string, paid payment) error {
	_, err := a.outbox.Append(ctx, a.tx.Executor, waybill.Event{
		No: no, AggregateType: "ORDER", AggregateID: paid.Order, Type: "ORDER_PAID", Source: "shop",
		Topic: "order.paid", Payload: paid,
	})
	return err
}

// insertOne prepares nothing itself for any driver, as is usual in Go. Only pgx keeps statements of its own accord.
func (a *agent) insertOne(no string, paid payment) error {
	query := plainInsert + "(?, ?, ?, ?, ?, ?, ?, ?)"
	if a.store.Dialect == waybill.Postgres {
		query = plainInsert + "($1, $2, $3, $4, $5, $6, $7, $8)"
	}
	payload, err := json.Marshal(paid)
	if err == nil {
		_, err = a.tx.Executor.ExecContext(ctx, query,
			no, "ORDER", strconv.Itoa(paid.Order), "ORDER_PAID", "shop", "MQ", "order.paid", string(payload))
	}
	return err
}
