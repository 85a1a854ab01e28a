package beside

import (
	"fmt"
	"io/fs"
	"path"
	"strings"
)

// Script is a sequence of requests to fresh servers, from a file NAME.txt: a line each. Lines that begin with "#" are
// comments; indented ones belong to the request above them; "!" is followed by a setting, mostly a flag for both
// servers.
type Script struct {
	Name     string
	Settings []string
	Requests []Request
}

// Request is one parsed request of a script.
type Request struct {
	Line    string
	Details []string
}

// ReadScripts parses all scripts of a folder.
func ReadScripts(files fs.FS) ([]Script, error) {
	names, err := fs.Glob(files, "scripts/*.txt")
	if err != nil {
		return nil, err
	}
	var scripts []Script
	for _, name := range names {
		text, err := fs.ReadFile(files, name)
		if err != nil {
			return nil, err
		}
		script, err := ParseScript(strings.TrimSuffix(path.Base(name), ".txt"), string(text))
		if err != nil {
			return nil, err
		}
		scripts = append(scripts, script)
	}
	return scripts, nil
}

// ParseScript reads the text of a file.
func ParseScript(name, text string) (Script, error) {
	script := Script{Name: name}
	for number, line := range strings.Split(text, "\n") {
		trimmed := strings.TrimSpace(line)
		switch {
		case trimmed == "" || line[0] == '#':
		case line[0] == '!':
			script.Settings = append(script.Settings, strings.TrimSpace(line[1:]))
		case line[0] != ' ' && line[0] != '\t':
			script.Requests = append(script.Requests, Request{Line: trimmed})
		case len(script.Requests) == 0:
			return script, fmt.Errorf("%s.txt, line %d belongs to no request", name, number+1)
		default:
			last := &script.Requests[len(script.Requests)-1]
			last.Details = append(last.Details, trimmed)
		}
	}
	return script, nil
}
