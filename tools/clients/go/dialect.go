package waybill

import (
	"context"
	"embed"
	"fmt"
	"strconv"
	"strings"
)

// Dialect is a kind of database. Using any value but the constants panics.
type Dialect string

// MySQL and MariaDB differ only in their schemas.
const (
	SQLite   Dialect = "sqlite"
	MySQL    Dialect = "mysql"
	MariaDB  Dialect = "mariadb"
	Postgres Dialect = "postgres"
)

//go:embed sql/*.sql sql/statements.txt
var files embed.FS

// Schema returns the statements that create Waybill's tables in a database that has none, for a migration. They have
// no semicolon at the end. The command `waybill init` upgrades the tables later.
func (d Dialect) Schema() []string {
	return strings.Split(strings.TrimRight(d.read(string(d)+".sql"), ";\n"), ";\n\n")
}

// ProductionSchema is another name for [Dialect.Schema].
func (d Dialect) ProductionSchema() []string { return d.Schema() }

// CreateTables runs the statements of [Dialect.Schema].
func (d Dialect) CreateTables(ctx context.Context, db Executor) error {
	return runAll(ctx, db, d.Schema())
}

// CreateProductionTables is another name for [Dialect.CreateTables].
func (d Dialect) CreateProductionTables(ctx context.Context, db Executor) error {
	return d.CreateTables(ctx, db)
}

func runAll(ctx context.Context, db Executor, statements []string) error {
	for _, statement := range statements {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

var tablePrefixes = [...]string{"biz_outbox_event", "biz_message_", "biz_event_", "waybill_"}

// IsTable reports whether a table of that name is Waybill's, so that a migration tool must leave it alone.
func IsTable(name string) bool {
	for _, prefix := range tablePrefixes {
		if strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}

func (d Dialect) isMySQL() bool { return d == MySQL || d == MariaDB }

func (d Dialect) read(file string) string {
	text, err := files.ReadFile("sql/" + file)
	if err != nil || d != SQLite && d != Postgres && !d.isMySQL() {
		panic(fmt.Sprintf("waybill: unknown dialect %q", string(d)))
	}
	// Git may have checked the files out with the line ends of Windows.
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

// statements returns the dialect's SQL by name.
func (d Dialect) statements() map[string]statement {
	prefix := string(d) + "."
	if d.isMySQL() {
		prefix = "mysql."
	}
	named := map[string]statement{}
	for _, line := range strings.Split(d.read("statements.txt"), "\n") {
		name, text, _ := strings.Cut(line, "=")
		if !strings.HasPrefix(name, prefix) {
			continue
		}
		named[name[len(prefix):]] = statement{template: text, text: d.expand(text, 1)}
	}
	if lock := named["lock"]; d.isMySQL() {
		lock.text = strings.Replace(lock.template, "{names}", named["value_name"].text, 1)
		named["lock"] = lock
	}
	return named
}

// expand writes a template out for that many event numbers.
func (d Dialect) expand(template string, numbers int) string {
	return d.withPlaceholders(strings.ReplaceAll(template, "{numbers}", repeated("?", numbers)), 1)
}

// withPlaceholders replaces each ? for PostgreSQL, beginning with the number first.
func (d Dialect) withPlaceholders(rest string, first int) string {
	if d != Postgres {
		return rest
	}
	text := make([]byte, 0, len(rest)+4*strings.Count(rest, "?"))
	for n := int64(first); ; n++ {
		before, after, found := strings.Cut(rest, "?")
		if text, rest = append(text, before...), after; !found {
			return string(text)
		}
		text = strconv.AppendInt(append(text, '$'), n, 10)
	}
}

func repeated(item string, count int) string { return item + strings.Repeat(","+item, count-1) }
