package etcdctl

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"conformance/harness/beside"
	"conformance/harness/process"
)

// command is a command line, its input, and the actions to take while it runs.
type command struct {
	// line is split as a shell would; a first word of etcdutl runs that instead of etcdctl.
	line  string
	env   []string
	input string
	// running tells that it does not end by itself: it is interrupted when both sides are quiet.
	running bool
	// hold are commands that run beside it from before its start, until "release" or its end.
	hold []string
	// while are commands to run once it waits.
	while []string
	// loose compares only the shape of the output, for commands that print measurements.
	loose bool
}

var formats = []string{"simple", "json", "fields", "table", "protobuf"}

// parse reads a line of a script. With "*" before it, it runs in all formats; with "~", until interrupted. These lines
// belong to it:
//
//	< text            a line of its input
//	env: NAME=value   one more variable
//	hold: command     runs beside it, until "release"
//	while: command    runs once it waits
//	loose             only the shape of the output is compared
//
// "pause 3s" is no command.
func parse(request beside.Request) ([]command, error) {
	line := strings.TrimLeft(request.Line, "~* ")
	signs := request.Line[:len(request.Line)-len(line)]
	c := command{line: line, running: strings.Contains(signs, "~")}
	for _, detail := range request.Details {
		switch word, rest, _ := strings.Cut(detail, " "); word {
		case "<":
			c.input += rest + "\n"
		case "env:":
			c.env = append(c.env, rest)
		case "hold:":
			c.hold = append(c.hold, rest)
		case "while:":
			c.while = append(c.while, rest)
		case "loose":
			c.loose = true
		default:
			return nil, fmt.Errorf("%s: unknown detail %q", line, word)
		}
	}
	if !strings.Contains(signs, "*") {
		return []command{c}, nil
	}
	var all []command
	for _, format := range formats {
		// Behind "--" the flag would be an argument.
		before, after, found := strings.Cut(line, " -- ")
		c.line = before + " -w " + format
		if found {
			c.line += " -- " + after
		}
		all = append(all, c)
	}
	return all, nil
}

// split cuts a line into words as a shell does: quotes of both kinds, no escapes.
func split(line string) (words []string) {
	var quote rune
	open := false
	for _, char := range line {
		switch {
		case char == quote:
			quote = 0
		case quote == 0 && char == ' ':
			open = false
		default:
			if !open {
				words, open = append(words, ""), true
			}
			if quote == 0 && (char == '\'' || char == '"') {
				quote = char
			} else {
				words[len(words)-1] += string(char)
			}
		}
	}
	return words
}

// output is a command's standard output, error output and exit status.
type output [3]string

var parts = output{"stdout", "stderr", "exit"}

// child is one started command. Its input stays open while it runs, if it is to be interrupted.
type child struct {
	command *exec.Cmd
	shown   [2]*os.File
	ended   chan struct{}
}

const processLimit = 150 * time.Second

// start runs a command whose output goes to files in a directory.
func start(dir string, words []string, c command) (*child, error) {
	ctx, cancel := context.WithTimeout(context.Background(), processLimit)
	p := &child{command: process.Command(ctx, words[0], words[1:]...), ended: make(chan struct{})}
	p.command.Env = append(p.command.Env, c.env...)
	p.command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	input, err := p.command.StdinPipe()
	for i := range p.shown {
		if err == nil {
			p.shown[i], err = os.CreateTemp(dir, parts[i])
		}
	}
	p.command.Stdout, p.command.Stderr = p.shown[0], p.shown[1]
	if err == nil {
		err = p.command.Start()
	}
	if err != nil {
		cancel()
		return nil, err
	}
	go func() {
		// A command that does not read its input is no error.
		_, _ = io.WriteString(input, c.input)
		if !c.running {
			input.Close()
		}
	}()
	go func() {
		defer cancel()
		// ProcessState tells how it ended.
		_ = p.command.Wait()
		close(p.ended)
	}()
	return p, nil
}

// output returns the command's output so far.
func (p *child) output() (o output) {
	for i, file := range p.shown {
		text, err := os.ReadFile(file.Name())
		if err != nil {
			return output{err.Error()}
		}
		o[i] = string(text)
	}
	if !p.running() {
		o[2] = p.command.ProcessState.String()
	}
	return o
}

func (p *child) running() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// finish waits for the process and returns its output.
func (p *child) finish() output {
	<-p.ended
	return p.output()
}

// interrupt asks the process to end, as Ctrl-C does, and makes it end if it does not.
func (p *child) interrupt() output {
	// One that has ended takes no signal.
	_ = p.command.Process.Signal(os.Interrupt)
	timer := time.AfterFunc(5*time.Second, func() { _ = p.command.Process.Kill() })
	defer timer.Stop()
	return p.finish()
}
