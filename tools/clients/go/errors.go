package waybill

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
)

var (
	// ErrNoTransaction is returned for anything that cannot commit, such as a *sql.DB. An event that is stored apart
	// from its data is what an outbox is there to prevent.
	ErrNoTransaction = errors.New("waybill: no transaction is open; begin one, write your data, and pass it here")
	// ErrUnsupportedTransaction matches, by [errors.Is], the error for a wrapped transaction that cannot run the
	// statements. None was run.
	ErrUnsupportedTransaction = errors.New("waybill: this transaction cannot be used")
	// ErrNoTables matches, by [errors.Is], the error for a missing table, or for a missing privilege on MySQL's
	// waybill_lock. That error wraps the driver's.
	ErrNoTables = errors.New(
		"waybill: the database has no waybill tables; create them with `waybill init` or Dialect.CreateTables")
	// ErrCharacterSet matches, by [errors.Is], the error for a MySQL connection that would damage text.
	ErrCharacterSet = errors.New("waybill: the connection's character set must be utf8mb4")
)

// InvalidEventError is the refusal of an event. The event was not written, and the transaction is still usable.
type InvalidEventError struct {
	// EventNo is the number of the refused event.
	EventNo string
	// Field is the name of the column at fault, such as "event_no".
	Field string
	// Reason says what is wrong, as in "event_no is 65 characters long, the limit is 64".
	Reason string

	cause error
}

func (e *InvalidEventError) Error() string { return aboutEvent(e.EventNo) + e.Reason }

// aboutEvent begins a message. The number may be what is wrong, so it is cut and kept to one line.
func aboutEvent(eventNo string) string {
	number := []rune(eventNo)
	if len(number) > 64 {
		number = append(number[:64], '.', '.', '.')
	}
	for i, c := range number {
		if c < ' ' || c == 0x7f {
			number[i] = '\ufffd'
		}
	}
	return "event '" + string(number) + "': "
}

// Unwrap returns the error of the encoder or the database that led to the refusal, if one did.
func (e *InvalidEventError) Unwrap() error { return e.cause }

func invalid(field, format string, values ...any) *InvalidEventError {
	return &InvalidEventError{Field: field, Reason: field + " " + fmt.Sprintf(format, values...)}
}

func (e *InvalidEventError) because(cause error) *InvalidEventError {
	e.cause = cause
	return e
}

func (e *InvalidEventError) of(eventNo string) error {
	e.EventNo = eventNo
	return e
}

// EventConflictError says that an event was not written, because another one has its number. The transaction is still
// usable, and holds the other events of the call.
type EventConflictError struct {
	EventNo string
	// Field is the first column in which the two events differ, such as "event_payload".
	Field string
}

func (e *EventConflictError) Error() string {
	return aboutEvent(e.EventNo) + "its number is taken by an event with another " + e.Field
}

const lockAdvice = "waybill: cannot lock the aggregate in the table waybill_lock. If the database has no waybill " +
	"tables, or lacks this one, run `waybill init`. The user needs `GRANT SELECT, INSERT, UPDATE ON waybill_lock`. " +
	"To append without the lock, set DisableLockAggregates"

type noTablesError struct {
	advice string
	cause  error
}

func (e noTablesError) Error() string        { return fmt.Sprintf("%s (%v)", e.advice, e.cause) }
func (e noTablesError) Is(target error) bool { return target == ErrNoTables }
func (e noTablesError) Unwrap() error        { return e.cause }

// Error numbers of MySQL and MariaDB.
const (
	mysqlDuplicateKey = 1062
	mysqlTableDenied  = 1142
	mysqlColumnDenied = 1143
	mysqlNoSuchTable  = 1146
	mysqlInvalidJSON  = 3140
	mysqlJSONTooDeep  = 3157
	mariaCheckFailed  = 4025
)

// mysqlNumber reads the field Number of go-sql-driver's error, whose type this package cannot import. It returns 0
// for any other error.
func mysqlNumber(err error) uint64 {
	for ; err != nil; err = errors.Unwrap(err) {
		if value := reflect.Indirect(reflect.ValueOf(err)); value.Kind() == reflect.Struct {
			if number := value.FieldByName("Number"); number.CanUint() {
				return number.Uint()
			}
		}
	}
	return 0
}

// explain recognises a missing table. Other errors stay as they are, so that the caller can retry a deadlock.
func explain(err error) error {
	if err == nil {
		return nil
	}
	var postgres interface{ SQLState() string }
	text, number, state := err.Error(), mysqlNumber(err), ""
	if errors.As(err, &postgres) {
		state = postgres.SQLState()
	}
	missing := number == mysqlNoSuchTable || state == "42P01" || strings.Contains(text, "no such table")
	denied := number == mysqlTableDenied || number == mysqlColumnDenied || state == "42501"
	if (missing || denied) && strings.Contains(text, "waybill_lock") {
		return noTablesError{lockAdvice, err}
	}
	// The missing table could also be one that a trigger of the caller's writes to.
	for _, prefix := range tablePrefixes {
		if missing && strings.Contains(text, prefix) {
			return noTablesError{ErrNoTables.Error(), err}
		}
	}
	return err
}

// explainInsert recognises JSON that is valid, but more than MySQL or MariaDB can store.
func explainInsert(err error, rows []*row) error {
	server, number := "MySQL", mysqlNumber(err)
	if number == mariaCheckFailed {
		server = "MariaDB, which limits the depth to 31 levels"
	} else if number != mysqlInvalidJSON && number != mysqlJSONTooDeep {
		return err
	}
	// The server names no row, and for a depth that is too great MySQL names no column.
	refusal, worst := err, -1
	for col, kind := range [...]string{colPayload: "valid JSON", colHeaders: "a valid JSON object"} {
		if kind == "" || number != mysqlJSONTooDeep && !strings.Contains(err.Error(), columns[col].name) {
			continue
		}
		for _, r := range rows {
			if rank := suspicion(r[col], number); rank > worst {
				fault := invalid(columns[col].name, "is not %s for %s: %v", kind, server, err)
				refusal, worst = fault.because(err).of(r[colNo]), rank
			}
		}
	}
	return refusal
}

// suspicion ranks JSON by how likely it is to be what the server has refused with that error.
func suspicion(text string, number uint64) int {
	if hasHalfAPair(text) || number == mysqlInvalidJSON && hasNumber(text, isBeyondDoubles) {
		return maxDepth + 1
	}
	return depthOf(text)
}
