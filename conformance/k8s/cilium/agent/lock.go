package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	"github.com/cilium/cilium/pkg/kvstore"
)

const (
	lockPath   = kvstore.BaseKeyPrefix + "/locks/judge"
	retryPause = 100 * time.Millisecond
)

var errNotHeld = errors.New("this agent does not hold the lock")

// contender holds the lock until the judge asks for it, or until the client reports that the lock's lease has ended.
type contender struct {
	agent *agent
	// ledger gets "+NAME" when that belief begins and "-NAME" when it ends. All contenders append to it, which puts them in order.
	ledger *os.File

	mu sync.Mutex
	// endTurn ends the wait for the lock, or the hold.
	endTurn context.CancelFunc
	held    *kvstore.Lock
}

func newContender(a *agent, ledger string) *contender {
	file, err := os.OpenFile(ledger, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		log.Fatal(err)
	}
	c := &contender{agent: a, ledger: file, endTurn: func() {}}
	a.client.RegisterLockLeaseExpiredObserver(lockPath, func(string) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.endTurn()
	})
	return c
}

func (c *contender) contend(ctx context.Context) {
	for {
		if err := c.takeTurn(ctx); err != nil {
			c.agent.logger.Warn("the turn at the lock has failed", "error", err)
		}
		time.Sleep(retryPause)
	}
}

func (c *contender) takeTurn(ctx context.Context) error {
	turn, end := context.WithCancel(ctx)
	defer end()
	c.mu.Lock()
	c.endTurn = end
	c.mu.Unlock()

	lock, err := kvstore.LockPath(turn, c.agent.logger, c.agent.client, lockPath)
	if err != nil {
		return err
	}
	c.believe("+", lock)
	<-turn.Done()

	// The belief ends first, because another contender may get the lock before Unlock returns.
	c.believe("-", nil)
	return lock.Unlock(ctx)
}

func (c *contender) believe(sign string, held *kvstore.Lock) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = held
	if _, err := fmt.Fprintln(c.ledger, sign+c.agent.name); err != nil {
		log.Fatal(err)
	}
}

func (c *contender) release() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held == nil {
		return errNotHeld
	}
	c.endTurn()
	return nil
}

func (c *contender) writeGuarded(ctx context.Context, value string) error {
	c.mu.Lock()
	held := c.held
	c.mu.Unlock()
	if held == nil {
		return errNotHeld
	}
	return c.agent.client.UpdateIfLocked(ctx, guardedKey, []byte(value), false, held)
}
