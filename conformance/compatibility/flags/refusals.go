package flags

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"strings"
	"time"

	"conformance/harness/beside"
	"conformance/harness/process"
)

//go:embed scripts
var files embed.FS

// known lists errors that have etcd's exit code but a different text.
var known = []beside.Known{
	{Request: "^--listen-client-urls=x$", Reason: "which port is missing is told by Go's URL parser"},
	{Request: "^--listen-client-urls=http://localhost.invalid:1 ", Reason: "the flag is named"},
	{Want: `parse error$|strconv\.Parse|: time: |^open /`, Got: `^invalid |^cannot read `, Reason: "the text comes from Go's standard library"},
	{Want: "configurition", Got: "sampling-rate must be from 0 to 1000000", Reason: "the flag and its range are named"},
}

func (j judge) refusals() error {
	scripts, err := beside.ReadScripts(files)
	if err != nil {
		return err
	}
	for _, request := range scripts[0].Requests {
		line := request.Line
		var codes [2]int
		var texts [2]string
		err := beside.BothErr(func(side int) (err error) {
			codes[side], texts[side], err = run(j.programs[side].Binary, strings.Fields(line))
			return err
		})
		if err != nil {
			return err
		}
		if codes[0] == 0 || codes[0] != codes[1] {
			j.Wrong("%s: exit code %d, of etcd %d", line, codes[1], codes[0])
		}
		// In a line of JSON as in plain text.
		want, got := reason(texts[0]), strings.ReplaceAll(texts[1], `\"`, `"`)
		if strings.Contains(got, want) {
			got = want
		}
		j.Compare(line, want, strings.TrimSpace(got))
	}
	return nil
}

// reason is why etcd did not start: the error in its last line of log, or the first line of text.
func reason(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for i := len(lines) - 1; i >= 0; i-- {
		var line struct{ Error string }
		if json.Unmarshal([]byte(lines[i]), &line) == nil && line.Error != "" {
			return line.Error
		}
	}
	return lines[0]
}

// run runs a command to its end: its exit code and all that it wrote.
func run(binary string, args []string) (int, string, error) {
	dir, err := os.MkdirTemp("", "flags-")
	if err != nil {
		return 0, "", err
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(context.Background(), process.Patient(time.Minute))
	defer cancel()
	command := process.Command(ctx, binary, args...)
	command.Dir = dir
	out, err := command.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		return 0, "", err
	}
	return command.ProcessState.ExitCode(), string(out), nil
}

// help checks the parts of --help and --version that scripts parse. Meridian's -h is a summary.
func (j judge) help() error {
	for arg, want := range map[string]string{"--help": "\nMember:\n", "-help": "\nMember:\n", "--version": version,
		"-version":       version,
		"--version=true": version} {
		for _, program := range j.programs {
			code, text, err := run(program.Binary, []string{arg})
			if err != nil {
				return err
			}
			if code != 0 || !strings.Contains(text, want) {
				j.Wrong("%s %s: exit code %d, %.60q", program.Binary, arg, code, text)
			}
		}
	}
	return nil
}

const version = "etcd Version: 3.7.1\nGit SHA: "
