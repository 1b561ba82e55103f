package waybill

import (
	"context"
	"encoding/json"
	"sort"
	"strings"
)

// lock locks the rows' aggregates. It returns the name of one that is left to PostgreSQL's statement lock_and_insert.
func (o *Outbox) lock(ctx context.Context, tx Executor, rows []row) (string, error) {
	if o.options.DisableLockAggregates || o.dialect == SQLite || len(rows) == 0 {
		return "", nil
	}
	names := aggregateNames(rows)
	if o.dialect.isMySQL() {
		return "", o.lockOnMySQL(ctx, tx, names)
	}
	if len(rows) == 1 && !rows[0].hasID() && o.options.NewID == nil {
		return names[0].(string), nil
	}
	array, err := json.Marshal(names)
	if err == nil {
		_, err = o.named["lock"].exec(ctx, tx, string(array))
	}
	return "", err
}

func (o *Outbox) lockOnMySQL(ctx context.Context, tx Executor, names []any) error {
	for len(names) > 0 {
		lock, count := o.named["lock"], len(names)
		if count > mostBatchRows {
			count = mostBatchRows
		}
		if count > 1 {
			values := repeated(o.named["value_name"].text, count)
			lock = statement{text: strings.Replace(lock.template, "{names}", values, 1)}
		}
		if _, err := lock.exec(ctx, tx, names[:count]...); err != nil {
			return err
		}
		names = names[count:]
	}
	return nil
}

// aggregateNames returns each name once, in the order in which every writer locks.
func aggregateNames(rows []row) (distinct []any) {
	names := make([]string, len(rows))
	for i := range rows {
		names[i] = rows[i][colAggregateType] + "/" + rows[i][colAggregateID]
	}
	sort.Strings(names)
	for i, name := range names {
		if i == 0 || name != names[i-1] {
			distinct = append(distinct, name)
		}
	}
	return distinct
}
