//go:build go1.21

package waybilltests

import (
	"github.com/jackc/pgx/v5"
	"waybill"
)

// From Go 1.21, Pgx must compile without type arguments. The vectors test what it does.
var _ = func(tx pgx.Tx) waybill.Executor { return waybill.Pgx(tx) }
