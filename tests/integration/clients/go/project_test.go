package waybilltests

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waybill"
)

func TestTheExampleBillsOnce(t *testing.T) {
	folder, shop, command := t.TempDir(), variable(t, "WAYBILL_GO_EXAMPLE"), variable(t, "WAYBILL_COMMAND")
	check(t, os.Symlink(shop, filepath.Join(folder, "shop")))
	run(t, folder, command, "init", "--store", "sqlite:orders.db")
	equal(t, run(t, folder, shop, "pay", "17"), "inserted")
	equal(t, run(t, folder, shop, "pay", "17"), "duplicate")

	db := open(t, "sqlite3", "sqlite:"+filepath.Join(folder, "orders.db")).DB
	for delivery := 0; delivery < 2; delivery++ {
		// A relay that dies between delivering and recording it leaves the event pending.
		must(db.Exec("UPDATE biz_outbox_event SET publish_status = 0"))
		run(t, folder, command, "relay", "--store", "sqlite:orders.db", "--to", "exec:./shop bill", "--drain")
		var status, invoices int
		check(t, db.QueryRow("SELECT publish_status FROM biz_outbox_event").Scan(&status))
		check(t, db.QueryRow("SELECT count(*) FROM invoices WHERE order_id = 17").Scan(&invoices))
		equal(t, [2]int{status, invoices}, [2]int{2, 1})
	}
}

// Go takes no file URL, so git is told to find everything of a made-up host in a local directory.
func TestInstallingFromGit(t *testing.T) {
	const address = "git.example.invalid/waybill.git"
	host, project := t.TempDir(), t.TempDir()
	repository := filepath.Join(host, "waybill.git")
	for name, value := range map[string]string{
		"GIT_CONFIG_GLOBAL": os.DevNull, "GIT_ALLOW_PROTOCOL": "https:file", "GIT_CONFIG_COUNT": "1",
		"GIT_CONFIG_KEY_0": "url.file://" + host + "/.insteadOf", "GOPRIVATE": "git.example.invalid",
		"GIT_CONFIG_VALUE_0": "https://git.example.invalid/", "GOMODCACHE": t.TempDir(),
	} {
		t.Setenv(name, value)
	}
	check(t, os.MkdirAll(filepath.Join(repository, "tools/clients"), 0o755))
	run(t, repository, "cp", "-R", variable(t, "WAYBILL_GO_PACKAGE"), "tools/clients/go")
	run(t, repository, "git", "init", "--quiet")
	run(t, repository, "git", "add", ".")
	run(t, repository, "git", "-c", "user.name=test", "-c", "user.email=test@example.invalid", "commit", "-m", "Test")
	commit := run(t, repository, "git", "rev-parse", "HEAD")

	const program = `package main
import ("fmt"; "waybill")
func main() { fmt.Println(waybill.Version, waybill.Postgres.Schema()) }`
	check(t, os.WriteFile(filepath.Join(project, "main.go"), []byte(program), 0o644))
	run(t, project, "go", "mod", "init", "shop")
	run(t, project, "go", "mod", "edit", "-require=waybill@v0.0.0",
		"-replace=waybill="+address+"/tools/clients/go@"+commit)
	run(t, project, "go", "mod", "tidy")
	output := run(t, project, "go", "run", ".")
	equal(t, strings.HasPrefix(output, waybill.Version) && strings.Contains(output, "biz_outbox_event"), true)
	equal(t, strings.Contains(run(t, project, variable(t, "WAYBILL_COMMAND"), "--version"), waybill.Version), true)
}
