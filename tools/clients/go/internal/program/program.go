// Package program prepares a run of the program waybill, by the steps of tools/clients/README.md.
package program

import (
	"fmt"
	"os"
	"runtime"
	"strings"
)

// Name is what is looked for on the PATH if the user names no program.
const Name = "waybill"

// StoreURL makes a URL of the path of an SQLite file, and refuses a database in memory. The user is "test" or
// "service", for the message.
func StoreURL(store, user string) (string, error) {
	if strings.Contains(store, ":memory:") || strings.HasPrefix(store, "memory:") ||
		strings.Contains(store, "mode=memory") {
		return "", fmt.Errorf(
			"waybill: the program cannot open a database in this process's memory; give the %s a file", user)
	}
	// What may be a connection string stays as it is, since the program hides passwords in a URL but not in a path.
	if _, err := os.Stat(store); err != nil && strings.ContainsAny(store, ":=") {
		return store, nil
	}
	return "sqlite:" + strings.NewReplacer("%", "%25", "?", "%3F", "#", "%23").Replace(store), nil
}

// Environment leaves out the variables that would make the program read a configuration or another store.
func Environment() []string {
	variables := []string{} // For os/exec, nil would mean all of them.
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "WAYBILL_") || strings.HasPrefix(variable, "WAYBILL_MYSQL_PASSWORD=") {
			variables = append(variables, variable)
		}
	}
	return variables
}

// CannotStart adds the platform and the remedy to the error of a start.
func CannotStart(program string, cause error) error {
	return fmt.Errorf("waybill: cannot start '%s' (%w) on %s %s; unpack the tarball of a release and "+
		"put waybill on the PATH, as docs/start/install.md describes", program, cause, runtime.GOOS, runtime.GOARCH)
}
