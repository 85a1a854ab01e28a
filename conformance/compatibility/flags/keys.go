package flags

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.etcd.io/etcd/server/v3/embed"

	"conformance/harness/options"
	"conformance/harness/process"
)

// Fields that hold Go values, which no file can set.
var goOnly = map[string]bool{"grpc-additional-server-options": true}

// The parts of docs/reference/flags.md that determine the keys of the configuration file.
var (
	flagName    = regexp.MustCompile("`--([a-z0-9-]+)`")
	tableRow    = regexp.MustCompile(`(?m)^\| .*`)
	sectionLine = regexp.MustCompile("(?m)^\\* `([a-z.-]+)`: (.*)")
	sectionKey  = regexp.MustCompile("`([a-z-]+)`(?: \\((?:`--)?([a-z -]+)`?\\))?")
)

// documentedKeys applies the page's rule: a key is named like its flag, unless it is in a section or listed as absent.
func documentedKeys(page string) map[string]bool {
	keys := map[string]bool{}
	tables, _, _ := strings.Cut(page, "| obsolete")
	for _, match := range flagName.FindAllStringSubmatch(strings.Join(tableRow.FindAllString(tables, -1), ""), -1) {
		keys[match[1]] = true
	}
	for _, section := range sectionLine.FindAllStringSubmatch(page, -1) {
		prefix, _, _ := strings.Cut(section[1], "-")
		for _, match := range sectionKey.FindAllStringSubmatch(section[2], -1) {
			key, flag := match[1], match[2]
			if flag == "" && prefix == "client" {
				flag = key
			} else if flag == "" {
				flag = prefix + "-" + key
			}
			delete(keys, flag)
			keys[section[1]+"."+key] = true
		}
	}
	_, absent, _ := strings.Cut(page, "There is no key for")
	for _, match := range flagName.FindAllStringSubmatch(absent, -1) {
		delete(keys, match[1])
	}
	return keys
}

func (j judge) keys() error {
	page, err := os.ReadFile(filepath.Join(filepath.Dir(options.Root()), "docs", "reference", "flags.md"))
	if err != nil {
		return err
	}
	ours := documentedKeys(string(page))
	// The first table has Meridian's own flags.
	meridianOnly, _, _ := strings.Cut(string(page), "\n## Member\n")
	theirs, err := etcdKeys()
	if err != nil {
		return err
	}
	if len(theirs) < 100 {
		return fmt.Errorf("etcd has %d keys: not read", len(theirs))
	}
	for _, key := range theirs {
		if !ours[key] && !goOnly[key] {
			j.Wrong("no key %s", key)
		}
	}
	for key := range ours {
		known, err := isKey(key)
		if err != nil {
			return err
		}
		if !known && !strings.Contains(meridianOnly, "| `--"+key+"`") {
			j.Wrong("etcd has no key %s", key)
		}
	}
	return nil
}

// The unexported configuration types of etcd's package, and their keys.
var (
	private = regexp.MustCompile(`(?ms)^type (configJSON|securityConfig) struct \{$(.*?)^\}$`)
	tag     = regexp.MustCompile(`json:"([^",]+)`)
)

// etcdKeys gives the keys that etcd's types name.
func etcdKeys() ([]string, error) {
	found := tagged("", reflect.TypeOf(embed.Config{}))
	dir, err := goList("go.etcd.io/etcd/server/v3/embed")
	if err != nil {
		return nil, err
	}
	source, err := os.ReadFile(filepath.Join(dir, "config.go"))
	if err != nil {
		return nil, err
	}
	keys := map[string][]string{}
	for _, body := range private.FindAllStringSubmatch(string(source), -1) {
		for _, match := range tag.FindAllStringSubmatch(body[2], -1) {
			keys[body[1]] = append(keys[body[1]], match[1])
		}
	}
	for _, key := range keys["configJSON"] {
		if !strings.HasSuffix(key, "-transport-security") {
			found = append(found, key)
			continue
		}
		for _, inner := range keys["securityConfig"] {
			found = append(found, key+"."+inner)
		}
	}
	return slices.DeleteFunc(found, func(key string) bool {
		return key == "client-transport-security.skip-client-san-verification"
	}), nil
}

// tagged gives the keys of a type, those of its sections with their paths.
func tagged(section string, of reflect.Type) (found []string) {
	for i := range of.NumField() {
		field := of.Field(i)
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		kind := field.Type
		if kind.Kind() == reflect.Pointer {
			kind = kind.Elem()
		}
		switch {
		case key == "" || key == "-":
		case kind.Kind() == reflect.Struct:
			found = append(found, tagged(section+key+".", kind)...)
		default:
			found = append(found, section+key)
		}
	}
	return found
}

// isKey gives etcd a value of an invalid type, which fails only for keys that etcd knows.
func isKey(key string) (bool, error) {
	dir, err := os.MkdirTemp("", "flags-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "c.yml")
	text := strings.ReplaceAll(key, ".", ": {") + ": [{no: [value]}]" + strings.Repeat("}", strings.Count(key, "."))
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		return false, err
	}
	_, err = embed.ConfigFromFile(path)
	return err != nil && strings.Contains(err.Error(), "unmarshal"), nil
}

// goList asks Go where the code of etcd's pinned release is.
func goList(arguments ...string) (string, error) {
	command := process.Command(context.Background(), "go", append([]string{"list", "-f", "{{.Dir}}"}, arguments...)...)
	command.Dir = options.Root()
	out, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("go list: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}
