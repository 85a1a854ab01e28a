package postgres

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"conformance/harness/must"
)

// findPrograms finds the directory that POSTGRES_BIN names, or else that of a PostgreSQL from Debian's packages.
func findPrograms() (string, error) {
	if named := os.Getenv("POSTGRES_BIN"); named != "" {
		return named, nil
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) == 0 {
		return "", errors.New("PostgreSQL is not installed: run conformance/backends/postgres/install.sh, or set POSTGRES_BIN")
	}
	return filepath.Dir(found[len(found)-1]), nil
}

// Programs is the directory of PostgreSQL's programs.
func Programs() string { return must.Get(findPrograms()) }

// Give gives a folder to the user that PostgreSQL runs as, since it refuses root. The result is nil for the current user.
func Give(dir string) *syscall.Credential {
	owner := must.Get(findOwner())
	must.Do(owner.give(dir))
	return owner.credential
}
