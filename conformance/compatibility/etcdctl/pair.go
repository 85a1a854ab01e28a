package etcdctl

import (
	"slices"
	"strings"
	"time"

	"conformance/harness/beside"
)

// pair is etcd and the other server, fresh, each with its state.
type pair struct {
	name           string
	sides          [2]*side
	secure, second bool
	report         *beside.Report
}

const (
	readyLimit = 5 * time.Second
	quiet      = 250 * time.Millisecond
	agreeLimit = 4 * time.Second
	// silence is how long a command that shows nothing is heard.
	silence = time.Second
	// holdLimit is how long one that is held may take until it shows something.
	holdLimit = 1500 * time.Millisecond
	pollPause = 15 * time.Millisecond
)

// compare runs a command on both sides and reports different output.
func (p *pair) compare(c command) error {
	if length, found := strings.CutPrefix(c.line, "pause "); found {
		pause, err := time.ParseDuration(length)
		time.Sleep(pause)
		return err
	}
	run := p.run
	if c.running {
		run = p.interrupt
	}
	outputs, err := run(c)
	if err != nil {
		return err
	}
	want, got := p.sides[0].comparable(c, outputs[0]), p.sides[1].comparable(c, outputs[1])
	for i, part := range parts {
		p.report.Compare(p.name+": "+c.line+" ("+part+")", want[i], got[i])
	}
	for i, side := range p.sides {
		if !side.server.Alive() {
			p.report.Wrong("%s: %s: the process of %s ended: %s", p.name, c.line, beside.Names[i], side.server.ExitReason())
		}
	}
	return nil
}

func (p *pair) run(c command) (outputs [2]output, err error) {
	err = beside.BothErr(func(i int) (err error) {
		outputs[i], err = p.sides[i].run(c)
		return err
	})
	return outputs, err
}

// interrupt starts the command on both sides, runs the concurrent actions, waits for equal output or a time-out, and interrupts
// both.
func (p *pair) interrupt(c command) (outputs [2]output, err error) {
	var running [2]*child
	var held [2][]*child
	err = beside.BothErr(func(i int) (err error) {
		running[i], held[i], err = p.sides[i].begin(c)
		return err
	})
	if err != nil {
		return outputs, err
	}
	release := func(i int) {
		// Waiting candidates go first: etcdctl does not resign if it is interrupted just as it wins.
		for _, each := range slices.Backward(held[i]) {
			each.interrupt()
		}
	}
	for _, line := range c.while {
		// Only the effect is compared, not the output.
		err := beside.BothErr(func(i int) error {
			if line == "release" {
				release(i)
				return nil
			}
			_, err := p.sides[i].run(command{line: line})
			return err
		})
		if err != nil {
			return outputs, err
		}
	}
	p.awaitAgreement(c, running)
	return beside.Both(func(i int) output {
		defer release(i)
		p.sides[i].learnLeases(running[i].output())
		return running[i].interrupt()
	}), nil
}

// awaitAgreement waits until nothing more comes and both sides have shown the same, and not
// nothing; sides that differ get more time to agree.
func (p *pair) awaitAgreement(c command, running [2]*child) {
	last, since := [2]string{}, time.Now()
	waitUntil(agreeLimit, func() bool {
		if !running[0].running() && !running[1].running() {
			return true
		}
		outputs := [2]output{running[0].output(), running[1].output()}
		if now := [2]string{outputs[0][0], outputs[1][0]}; now != last {
			last, since = now, time.Now()
			return false
		}
		if last == [2]string{} {
			return time.Since(since) >= silence
		}
		if time.Since(since) < quiet {
			return false
		}
		var shown [2]string
		for i, side := range p.sides {
			side.learnLeases(outputs[i])
			shown[i] = p.report.Mask(p.name+": "+c.line, side.comparable(c, outputs[i])[0])
		}
		return shown[0] == shown[1]
	})
}

func waitUntil(limit time.Duration, done func() bool) {
	for deadline := time.Now().Add(limit); !done() && time.Now().Before(deadline); {
		time.Sleep(pollPause)
	}
}
