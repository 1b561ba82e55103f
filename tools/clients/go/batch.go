package waybill

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

const (
	mostBatchRows  = 1000    // With all columns, that is half of the parameters that SQLite takes.
	mostBatchBytes = 1 << 20 // of payloads and headers, well within MySQL's max_allowed_packet
	mostRounds     = 5
)

// writer writes the rows of one call, as "Writing a batch" in tools/clients/README.md describes.
type writer struct {
	*Outbox
	tx Executor
	// holders has, for each number that is settled, the row that was written or found.
	holders map[string]*row
	// toLock is the name of the aggregate that PostgreSQL's statement lock_and_insert locks, or empty.
	toLock string
}

// writeAll settles the number of every row.
func (w *writer) writeAll(ctx context.Context, rows []row) error {
	batch, bytes := make([]*row, 0, len(rows)), 0
	for i := range rows {
		r := &rows[i]
		if _, isRepeated := w.holders[r[colNo]]; isRepeated {
			continue
		}
		w.holders[r[colNo]] = nil
		size := len(r[colPayload]) + len(r[colHeaders])
		isFull := len(batch) == mostBatchRows || bytes+size > mostBatchBytes
		if len(batch) > 0 && (isFull || r.hasID() != batch[0].hasID()) {
			if err := w.write(ctx, batch); err != nil {
				return err
			}
			batch, bytes = batch[:0], 0
		}
		batch, bytes = append(batch, r), bytes+size
	}
	return w.write(ctx, batch)
}

func (w *writer) write(ctx context.Context, left []*row) (err error) {
	if len(left) > 0 && w.dialect.isMySQL() {
		if left, err = w.settleTaken(ctx, left); err != nil {
			return err
		}
	}
	for rounds := 0; len(left) > 0; {
		tried := left
		failure := w.insert(ctx, tried)
		if failure != nil && !w.isClash(failure, tried) {
			return explainInsert(failure, tried)
		}
		left, err = w.find(ctx, "find", w.unsettled(tried))
		if err == nil && len(left) == len(tried) && w.dialect.isMySQL() {
			left, err = w.find(ctx, "find_latest", left)
		}
		switch {
		case err != nil:
			return err
		case failure != nil && len(left) == len(tried):
			return w.writeSingly(ctx, left, failure)
		case failure == nil && len(left) > 0:
			// The row that held the number was purged between two statements, or the sequence is behind the ids.
			if rounds++; rounds == mostRounds || w.isOvertaken(left[0], tried) {
				return fmt.Errorf("waybill: event %q was not inserted, yet no row has its number; run `waybill doctor`",
					left[0][colNo])
			}
		}
	}
	return nil
}

// writeSingly is for a clash that no stored number explains: an id is taken, or the table takes two spellings for one.
func (w *writer) writeSingly(ctx context.Context, rows []*row, clash error) error {
	if len(rows) == 1 {
		return clash
	}
	for i := range rows {
		if err := w.write(ctx, rows[i:i+1]); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) settleTaken(ctx context.Context, rows []*row) ([]*row, error) {
	look, numbers := w.withNumbers("look", rows)
	answer, err := look.queryOne(ctx, w.tx, 1, numbers...)
	switch {
	case err != nil:
		return nil, err
	case answer[0] == "free":
		return rows, nil
	case answer[0] == "taken":
		return w.find(ctx, "find", rows)
	}
	return nil, fmt.Errorf("%w, not %s; add charset=utf8mb4 to the DSN", ErrCharacterSet, answer[0])
}

func needsList(rows []*row) bool { return len(rows) > 1 || rows[0].hasID() }

// insert settles the rows that it writes.
func (w *writer) insert(ctx context.Context, rows []*row) error {
	if !needsList(rows) {
		name, parameters := "insert", rows[0].parameters(w.dialect)
		if w.toLock != "" {
			name, parameters = "lock_and_insert", append([]any{w.toLock}, parameters...)
		}
		isWritten, err := w.named[name].exec(ctx, w.tx, parameters...)
		if isWritten {
			w.holders[rows[0][colNo]] = rows[0]
		}
		return err
	}
	insert, parameters := w.insertList(rows)
	if w.dialect == Postgres {
		isWritten := make(map[string]bool, len(rows))
		err := insert.each(ctx, w.tx, 1, parameters, func(r *row) { isWritten[r[colNo]] = true })
		for _, r := range rows {
			if err == nil && isWritten[r[colNo]] {
				w.holders[r[colNo]] = r
			}
		}
		return err
	}
	_, err := insert.exec(ctx, w.tx, parameters...)
	for i := 0; i < len(rows) && err == nil; i++ {
		w.holders[rows[i][colNo]] = rows[i]
	}
	return err
}

// isClash reports whether a key has refused the rows, which leaves the transaction usable.
func (w *writer) isClash(err error, rows []*row) bool {
	return mysqlNumber(err) == mysqlDuplicateKey ||
		w.dialect == SQLite && needsList(rows) && strings.Contains(err.Error(), "constraint")
}

// find settles the numbers that the named statement finds, and returns the other rows.
func (w *writer) find(ctx context.Context, name string, rows []*row) ([]*row, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	find, numbers := w.withNumbers(name, rows)
	stored, err := find.query(ctx, w.tx, foundCount, numbers...)
	found := make(map[string]*row, len(stored))
	for i := len(stored) - 1; i >= 0; i-- {
		found[stored[i][colNo]] = &stored[i]
	}
	if len(rows) == 1 && len(stored) > 0 {
		// A table that Waybill did not create may ignore case, and answer with another spelling.
		found[rows[0][colNo]] = &stored[0]
	}
	for _, r := range rows {
		w.holders[r[colNo]] = found[r[colNo]]
	}
	return w.unsettled(rows), err
}

func (w *writer) unsettled(rows []*row) (left []*row) {
	for _, r := range rows {
		if w.holders[r[colNo]] == nil {
			left = append(left, r)
		}
	}
	return left
}

// isOvertaken reports whether a row that comes after r in the batch has been written.
func (w *writer) isOvertaken(r *row, batch []*row) bool {
	for i := len(batch) - 1; batch[i] != r; i-- {
		if w.holders[batch[i][colNo]] == batch[i] {
			return true
		}
	}
	return false
}

// withNumbers returns a statement that has {numbers}, and its parameters.
func (o *Outbox) withNumbers(name string, rows []*row) (statement, []any) {
	s := o.named[name]
	numbers := make([]any, len(rows)*strings.Count(s.template, "{numbers}"))
	for i := range numbers {
		numbers[i] = rows[i%len(rows)][colNo]
	}
	if len(rows) > 1 {
		s = statement{text: o.dialect.expand(s.template, len(rows))}
	}
	return s, numbers
}

// insertList binds few parameters, as they are most of a list's cost: none for a column that has its default in every
// row, and on PostgreSQL, where they have numbers, one for a value that all rows share.
func (o *Outbox) insertList(rows []*row) (statement, []any) {
	var names, values []string
	var varying []int
	var parameters []any
	for col, column := range columns {
		isShared := true
		for i := 1; i < len(rows) && isShared; i++ {
			isShared = rows[i][col] == rows[0][col]
		}
		value := orElse(o.named["value_"+column.name].template, "?")
		switch {
		case isShared && rows[0][col] == defaults[col]:
			value = literals[col]
		case isShared && o.dialect == Postgres:
			parameters = append(parameters, rows[0].parameter(col))
			value = strings.Replace(value, "?", "$"+strconv.Itoa(len(parameters)), 1)
		default:
			varying = append(varying, col)
		}
		if value != "" {
			names, values = append(names, column.name), append(values, value)
		}
	}
	text := strings.Replace(o.named["insert_list"].template, "{columns}", strings.Join(names, ", "), 1)
	text = strings.Replace(text, "{rows}", repeated("("+strings.Join(values, ",")+")", len(rows)), 1)
	text = o.dialect.withPlaceholders(text, len(parameters)+1)

	parameters = append(make([]any, 0, len(parameters)+len(rows)*len(varying)), parameters...)
	for i, r := range rows {
		for _, col := range varying {
			if i > 0 && r[col] == rows[i-1][col] { // Reusing the value saves an allocation.
				parameters = append(parameters, parameters[len(parameters)-len(varying)])
			} else {
				parameters = append(parameters, r.parameter(col))
			}
		}
	}
	return statement{text: text}, parameters
}
